"""Describes the progress of a server key rotation, and tells the operator what to do next."""

from __future__ import annotations

from datetime import UTC, datetime
from typing import Any, Final

from django.db import connections, router

from anvil_durability.server_keys.rewrap_state import RewrapPhase, RewrapState
from anvil_durability.server_keys.wrapped_columns import WRAPPED_TABLES
from anvil_durability.snapshots import catalog
from control.models import Region
from dataplane.metadata.models import LeaseRow

_ADVICE: Final = {
    RewrapPhase.IDLE: "No node has a previous server key.",
    RewrapPhase.WAITING_FOR_NODES: "Keep all keys. Rewrapping waits until every node has started with the same "
    "current key. Restart, upgrade or remove the nodes that differ.",
    RewrapPhase.WAITING_FOR_RESTORE: "Keep the previous keys. Rewrapping starts again when the running restore ends.",
    RewrapPhase.REWRAPPING: "Keep the previous keys. Rewrapping is in progress.",
    RewrapPhase.WAITING_TO_VERIFY: "Keep the previous keys until the next pass has verified that nothing needs them.",
    RewrapPhase.BLOCKED: "Keep the previous keys. Some values cannot be decrypted. Add the missing keys to "
    "ANVIL_SECRET_ENCRYPTION_PREVIOUS_KEYS on every node, or delete the damaged objects or secrets.",
    RewrapPhase.COMPLETE: "No row needs a previous key, so you can remove the previous keys from the nodes. That ends "
    "temporary credentials that were issued under them.",
}


def status_fields(state: RewrapState) -> dict[str, Any]:
    progress, agreed = state.progress, state.keys.agreed
    is_waiting = state.phase in (RewrapPhase.WAITING_TO_VERIFY, RewrapPhase.BLOCKED)
    return {
        "state": state.phase.value,
        "current_key": agreed.current_id if agreed else None,
        "previous_keys": state.keys.previous_ids,
        "pass": progress.pass_number,
        "scanned_rows": progress.scanned,
        "estimated_rows": max(_estimate_rows(), progress.scanned),
        "rewrapped": progress.rewrapped,
        "unreadable": sum(progress.unreadable.values()),
        "next_pass_at": datetime.fromtimestamp(progress.not_before, UTC) if is_waiting else None,
        "snapshot_keys": _snapshot_key_ids(),
    }


def advice(state: RewrapState) -> list[str]:
    lines, progress = [_ADVICE[state.phase]], state.progress
    if state.phase is RewrapPhase.WAITING_FOR_NODES:
        lines += [f"Node {node_id}: {keys.current or 'unknown key'}" for node_id, keys in state.keys.nodes.items()]
    if state.keys.removed_ids and not state.keys.previous_ids and state.phase is not RewrapPhase.IDLE:
        lines.append(
            f"No pass has confirmed that nothing needs the removed keys ({', '.join(state.keys.removed_ids)}). If they "
            "were removed before rewrapping was complete, add them again on every node."
        )
    if progress.unreadable:
        key_ids = ", ".join(sorted(progress.unreadable))
        lines.append(f"The unreadable values need these keys: {key_ids}. One is in the row {progress.unreadable_row}.")
    if state.phase is RewrapPhase.COMPLETE and Region.objects.count() > 1:
        lines.append("This result covers only this region. First check that every other region is complete too.")
    if state.phase in (RewrapPhase.COMPLETE, RewrapPhase.IDLE):
        lines.append("Keep a copy of every key that is listed under snapshot_keys or by `anvil backup list`.")
    return lines


def _estimate_rows() -> int:
    total = 0
    for table in WRAPPED_TABLES:
        with connections[router.db_for_write(table.model)].cursor() as cursor:
            cursor.execute("SELECT greatest(reltuples, 0) FROM pg_class WHERE oid = %s::regclass", [table.name])
            total += int(cursor.fetchone()[0])
    return total


def _snapshot_key_ids() -> list[str]:
    """Return the IDs of the keys that the retained metadata snapshots need. Version 0.1 did not record them."""
    saved = LeaseRow.objects.filter(name=catalog.LEASE_NAME).values_list("cursor", flat=True).first()
    snapshots = catalog.SnapshotCatalog.from_cursor(saved)
    return sorted({key_id for each in snapshots.kept for key_id in snapshots.key_ids.get(each.prefix, ["(unknown)"])})
