"""Records the state of a version's replicas and computes the updates that a remote replica needs.

The state is stored in the JSON column `object_version.replication_state`.
"""

from __future__ import annotations

import enum
import hashlib
import json
from collections.abc import Collection, Mapping
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from typing import Any, Final

from dataplane.contracts.buckets import LockMode, Retention
from dataplane.contracts.objects import ObjectVersion

FORMAT: Final = 1
_PRECISION: Final = timedelta(seconds=1)
"""The tolerance for comparing retention dates, which different stores round differently."""


class ReplicaAttribute(enum.StrEnum):
    """A version attribute that can change after the version was written.

    Replicas are updated in the order of the members. The values are stored in the database.
    """

    LEGAL_HOLD = "legal_hold"
    RETENTION = "retention"
    ACL = "acl"
    TAGS = "tags"


@dataclass(frozen=True, slots=True)
class ReplicaAttributes:
    """The value of each `ReplicaAttribute`."""

    legal_hold: bool | None = None
    retention: Retention | None = None
    acl: str = ""
    tags: str = ""
    """A digest of the tags, or "" if there are none."""


@dataclass(frozen=True, slots=True)
class Replica:
    """The replica of a version at one destination."""

    version_ids: tuple[str, ...] = ()
    """The replica's version ids at a remote. There are several if it was sent again to restore the version order."""
    sent: ReplicaAttributes | None = None
    """The attributes that were last sent to the replica, or None if they are unknown."""
    unsettled: frozenset[ReplicaAttribute] = frozenset()
    """The attributes whose update was begun and not confirmed."""
    overtaken: bool = False
    """Whether an older version arrived after it, at a store that orders versions by arrival."""
    omitted: tuple[str, ...] = ()
    """A sentence for each thing that the replica lacks although its version is COMPLETED."""

    def is_current(self, wanted: ReplicaAttributes) -> bool:
        return self.sent == wanted and not self.unsettled and not self.overtaken


@dataclass(frozen=True, slots=True)
class ReplicaState:
    replicas: Mapping[str, Replica] = field(default_factory=dict)
    """The replicas, keyed by `ReplicationRule.destination`."""
    untracked: bool = False
    """Whether an older release copied the version without recording where to."""
    verify: bool = False
    """Whether each destination must be checked to confirm that it still has the replica."""
    undeleted: bool = False
    """Whether the version became current because a delete marker was removed, or by a restore."""
    failure: str = ""
    """Why the version is FAILED. The text does not contain the key."""


def attributes_of(version: ObjectVersion, acl: str) -> ReplicaAttributes:
    retention = None if version.retain_until is None else Retention(LockMode(version.lock_mode), version.retain_until)
    tags = json.dumps(sorted(version.tags.items())).encode()
    return ReplicaAttributes(
        version.legal_hold, retention, acl, hashlib.sha256(tags).hexdigest()[:24] if version.tags else ""
    )


def assumed_sent(wanted: ReplicaAttributes, seen: ReplicaAttributes) -> ReplicaAttributes:
    """Estimate which attributes were sent to a replica for which they were not recorded.

    `wanted` are the source's attributes, and `seen` those at the remote. Such replicas were written without an ACL.
    """
    return ReplicaAttributes(seen.legal_hold if wanted.legal_hold is not None else None, None, "", seen.tags)


@dataclass(frozen=True, slots=True)
class ReplicaUpdate:
    attribute: ReplicaAttribute
    retention: Retention | None = None
    bypass_governance: bool = False


def plan_updates(
    wanted: ReplicaAttributes,
    sent: ReplicaAttributes,
    seen: ReplicaAttributes | None,
    unsettled: Collection[ReplicaAttribute],
    now: datetime,
) -> list[ReplicaUpdate]:
    """Return the updates that a replica at a remote needs. `seen` is None if the remote does not show its attributes.

    A legal hold is lifted only if replication had set it. A retention is never shortened.
    """
    found = []
    hold_unsettled = ReplicaAttribute.LEGAL_HOLD in unsettled
    if wanted.legal_hold:
        is_held = sent.legal_hold and not hold_unsettled if seen is None else seen.legal_hold
        if not is_held:
            found.append(ReplicaUpdate(ReplicaAttribute.LEGAL_HOLD))
    elif wanted.legal_hold is not None and (sent.legal_hold or hold_unsettled):
        found.append(ReplicaUpdate(ReplicaAttribute.LEGAL_HOLD))
    present = _in_force((sent if seen is None else seen).retention, now)
    if (retention := _in_force(wanted.retention, now)) is not None:
        if present is not None and abs(present.until - retention.until) < _PRECISION:
            present = Retention(present.mode, retention.until)
        if (stronger := strongest_retention(retention, present)) != present:
            hardens = present is not None and present.mode is not stronger.mode
            found.append(ReplicaUpdate(ReplicaAttribute.RETENTION, stronger, bypass_governance=hardens))
    if wanted.acl != sent.acl or ReplicaAttribute.ACL in unsettled:
        found.append(ReplicaUpdate(ReplicaAttribute.ACL))
    if wanted.tags != sent.tags or ReplicaAttribute.TAGS in unsettled:
        found.append(ReplicaUpdate(ReplicaAttribute.TAGS))
    return found


def strongest_retention(wanted: Retention, present: Retention | None) -> Retention:
    """Return the retention that protects a replica at least as well as both do."""
    if present is None:
        return wanted
    mode = LockMode.COMPLIANCE if LockMode.COMPLIANCE in (wanted.mode, present.mode) else LockMode.GOVERNANCE
    return Retention(mode, max(wanted.until, present.until))


def _in_force(retention: Retention | None, now: datetime) -> Retention | None:
    return retention if retention is not None and retention.until > now else None


def write_state(state: ReplicaState) -> dict[str, Any] | None:
    """Return the stored form, without the fields that have their default. None stands for an empty state."""
    stored = _drop_empty(
        replicas={name: _write_replica(replica) for name, replica in state.replicas.items()},
        untracked=state.untracked,
        verify=state.verify,
        undeleted=state.undeleted,
        failure=state.failure,
        omitted=sorted({text for replica in state.replicas.values() for text in replica.omitted}),  # for queries
    )
    return {"format": FORMAT, **stored} if stored else None


def read_state(stored: Mapping[str, Any] | None, *, was_completed: bool) -> ReplicaState:
    """Parse the stored replication state of a version.

    `was_completed` says whether its status is COMPLETED, or has returned from COMPLETED to PENDING.
    """
    stored = stored or {}
    if stored.get("format", FORMAT) != FORMAT:
        raise ValueError(f"The replication state has format {stored['format']}. Upgrade this node.")
    replicas = {name: _read_replica(replica) for name, replica in stored.get("replicas", {}).items()}
    return ReplicaState(
        replicas,
        stored.get("untracked", False) or (was_completed and not replicas),
        stored.get("verify", False),
        stored.get("undeleted", False),
        stored.get("failure", ""),
    )


def _write_replica(replica: Replica) -> dict[str, Any]:
    stored = _drop_empty(
        ids=list(replica.version_ids),
        unsettled=sorted(replica.unsettled),
        overtaken=replica.overtaken,
        omitted=list(replica.omitted),
    )
    if (sent := replica.sent) is not None:
        retention = sent.retention and [sent.retention.mode.value, sent.retention.until.isoformat()]
        stored["sent"] = _drop_empty(retention=retention, acl=sent.acl, tags=sent.tags)
        if sent.legal_hold is not None:
            stored["sent"]["legal_hold"] = sent.legal_hold
    return stored


def _read_replica(stored: Mapping[str, Any]) -> Replica:
    sent = None
    if (raw := stored.get("sent")) is not None:
        mode, until = raw.get("retention", (None, None))
        retention = None if mode is None else Retention(LockMode(mode), datetime.fromisoformat(until))
        sent = ReplicaAttributes(raw.get("legal_hold"), retention, raw.get("acl", ""), raw.get("tags", ""))
    return Replica(
        tuple(stored.get("ids", ())),
        sent,
        frozenset(map(ReplicaAttribute, stored.get("unsettled", ()))),
        stored.get("overtaken", False),
        tuple(stored.get("omitted", ())),
    )


def _drop_empty(**fields: object) -> dict[str, Any]:
    return {name: value for name, value in fields.items() if value}
