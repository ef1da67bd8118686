"""Decides what to do with the other region's state of a version, in a standby and in a merge."""

from __future__ import annotations

import enum
from datetime import UTC, datetime
from typing import Any, Final, NamedTuple

from dataplane.contracts.buckets import LockMode, Versioning
from dataplane.metadata.standby.items import VERSION_METADATA, State

_TIMES: Final = frozenset(("created", "retain_until", "restored_until", "arrived"))
_IDENTITY: Final = ("created", "etag", "size", "delete_marker")
_SET_BY_CLIENTS: Final = ("tags", "acl", "retain_until", "lock_mode", "legal_hold")
_NO_ACL: Final[State] = {"acl": None}


class Step(enum.Enum):
    KEEP = enum.auto()
    UPDATE = enum.auto()
    WRITE = enum.auto()
    """Add the version, or replace the one that has its ID."""
    WRITE_BESIDE = enum.auto()
    """Add it under a new ID, because another version has its own."""
    REMOVE = enum.auto()


class MergeOutcome(enum.StrEnum):
    """What the operator is told of a returning region's change. The values are stored."""

    ADDED = "added to the history"
    ADDED_BESIDE = "added under this new ID, because another version had its own"
    ADDED_PRIVATELY = "added to the history without its ACL, because it may have been deleted here"
    LOCKED = "added again without its ACL: it was deleted here, but is locked"
    SETTINGS = "its stricter settings for versioning and Object Lock were applied"
    UPDATED = "tags, ACL or lock applied"
    COMBINED = "changed in both regions: it has the stricter lock, this region's tags, and no ACL if the two differed"
    NOT_DELETED = "its deletion was not repeated"
    STAYS_DELETED = "not added, because it was deleted here meanwhile"


class Plan(NamedTuple):
    step: Step
    changes: State | None = None
    """The columns to update, or those in which a written version differs from the other region's."""
    outcome: MergeOutcome | None = None


def follow(theirs: State | None, ours: State | None) -> Plan:
    """Make a standby's version equal to the bucket's."""
    if theirs is None:
        return Plan(Step.KEEP if ours is None else Step.REMOVE)
    if ours is None or _differences(theirs, ours, _IDENTITY):
        return Plan(Step.WRITE)
    changes = _differences(theirs, ours, VERSION_METADATA)
    return Plan(Step.UPDATE, changes) if changes else Plan(Step.KEEP)


def merge(theirs: State | None, ours: State | None, *, is_null: bool, is_changed: bool, is_outdated: bool) -> Plan:
    """Take in a returning region's version without losing one. `is_changed` means that clients have changed ours."""
    if theirs is None:
        return Plan(Step.KEEP, outcome=None if ours is None else MergeOutcome.NOT_DELETED)
    if ours is None and not (is_changed and is_null):  # A deleted null version may have been another object.
        return _add(theirs, was_deleted=is_changed, is_outdated=is_outdated)
    if ours is None or _differences(theirs, ours, _IDENTITY):
        return Plan(Step.WRITE_BESIDE, _NO_ACL if is_outdated else None, MergeOutcome.ADDED_BESIDE)
    if not (differences := _differences(theirs, ours, _SET_BY_CLIENTS)):
        return Plan(Step.KEEP)
    combined = ours | _stricter_lock(theirs, ours)
    if is_changed or is_outdated:
        combined["acl"] = None if "acl" in differences else ours["acl"]
        outcome = MergeOutcome.COMBINED
    else:
        combined |= {name: theirs[name] for name in ("tags", "acl", "legal_hold")}
        outcome = MergeOutcome.UPDATED
    changes = _differences(combined, ours, _SET_BY_CLIENTS)
    return Plan(Step.UPDATE if changes else Step.KEEP, changes, outcome if changes else MergeOutcome.COMBINED)


def stricter_settings(theirs: State, ours: State) -> State:
    """Return this region's versioning and Object Lock settings, unless the other's protect new versions better."""

    def strictness(settings: State) -> tuple[bool, int, bool, bool]:
        days = (settings["default_lock_days"] or 0) + 365 * (settings["default_lock_years"] or 0)
        is_compliance = settings["default_lock_mode"] == LockMode.COMPLIANCE
        return settings["object_lock"], days, is_compliance, settings["versioning"] != Versioning.UNVERSIONED

    return max(ours, theirs, key=strictness)


def _add(theirs: State, *, was_deleted: bool, is_outdated: bool) -> Plan:
    if was_deleted and (theirs["legal_hold"] or _is_retained(theirs)):
        return Plan(Step.WRITE, _NO_ACL, MergeOutcome.LOCKED)
    if was_deleted:
        return Plan(Step.KEEP, outcome=MergeOutcome.STAYS_DELETED)
    if is_outdated and theirs["acl"] is not None:
        return Plan(Step.WRITE, _NO_ACL, MergeOutcome.ADDED_PRIVATELY)
    return Plan(Step.WRITE, outcome=MergeOutcome.ADDED)


def _is_retained(state: State) -> bool:
    return bool(state["retain_until"] and _value(state, "retain_until") > datetime.now(UTC))


def _stricter_lock(theirs: State, ours: State) -> State:
    lock: State = {"legal_hold": True} if theirs["legal_hold"] else {}
    if retained := [each for each in (ours, theirs) if _is_retained(each)]:
        longest = max(retained, key=lambda each: _value(each, "retain_until"))
        is_compliance = any(each["lock_mode"] == LockMode.COMPLIANCE for each in retained)
        lock["retain_until"] = longest["retain_until"]
        lock["lock_mode"] = LockMode.COMPLIANCE.value if is_compliance else longest["lock_mode"]
    return lock


def _differences(wanted: State, present: State, names: tuple[str, ...]) -> State:
    return {name: wanted[name] for name in names if _value(wanted, name) != _value(present, name)}


def _value(state: State, name: str) -> Any:
    """Return a column's value. The databases may write the same time in different zones."""
    return datetime.fromisoformat(state[name]) if name in _TIMES and state[name] else state[name]
