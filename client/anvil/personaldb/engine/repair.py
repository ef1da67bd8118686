"""Uploads missing or damaged payload objects of a group again, from a device's base copy."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from anvil.personaldb.engine.base_copy import BaseCopy
from anvil.personaldb.engine.conflicts import MergeConflict
from anvil.personaldb.engine.errors import DamagedPayloadError
from anvil.personaldb.engine.rebase import open_rebase
from anvil.personaldb.engine.remote import ReceivedEntry, RemoteGroup
from anvil.personaldb.format.entries import EntryKind, sha256


@dataclass
class PayloadRepairResult:
    """The outcome of a repair, as entry numbers."""

    checked: int = 0
    repaired: list[int] = field(default_factory=list)
    unavailable: list[int] = field(default_factory=list)
    """Damaged entries of which this device has no copy."""
    damaged_snapshot: int | None = None
    """The newest snapshot, if it is damaged and this device has no copy. A new snapshot replaces it."""
    conflicts: list[MergeConflict] = field(default_factory=list)
    """The conflicts of the sync that precedes a new snapshot."""


def repair_payloads(base_copy: BaseCopy, group: RemoteGroup) -> PayloadRepairResult:
    """Check every payload object that devices need. Only the newest snapshot is needed."""
    result, newest_snapshot = PayloadRepairResult(), group.head().snapshot
    for statement in group.object_statements():
        if statement.kind is EntryKind.SNAPSHOT and statement.index != newest_snapshot:
            continue
        result.checked += 1
        try:
            group.payload(statement)
        except DamagedPayloadError:
            payload = base_copy.payload(statement.index)
            if sha256(payload) == statement.payload_hash:
                group.upload(statement.kind, payload)
                result.repaired.append(statement.index)
            elif statement.kind is EntryKind.SNAPSHOT:
                result.damaged_snapshot = statement.index
            else:
                result.unavailable.append(statement.index)
    return result


def find_skipped_schema(path: Path, base_copy: BaseCopy, batches: Iterable[Sequence[ReceivedEntry]]) -> int | None:
    """Return the group's last schema entry if nobody can apply it. `batches` are the entries that this device lacks."""
    with open_rebase(path, base_copy) as rebase:
        for batch in batches:
            rebase.theirs.append(batch)
        return rebase.theirs.skipped_entry
