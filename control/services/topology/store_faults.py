"""Records the drive faults that nodes detect in the store rows, so that any node can report them."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from django.db import transaction
from django.db.models.functions import Now

from control.models import Store
from control.services.topology.lost_stores import LostStore, recorded_loss
from dataplane.contracts.storage import StoreRecord, StoreState
from dataplane.shards.store.store_health import FaultReason, StoreFault

_DETACHED = StoreFault(FaultReason.DETACHED, "no path in its node's STORAGE_PATH holds it")


def record(node_id: str, probed: Sequence[StoreRecord], faults: Mapping[int, StoreFault]) -> None:
    """Record the path and the fault, or its absence, for each store of the node.

    A store that is registered to the node but is missing from `probed` is recorded as detached.
    """
    paths = {store.number: store.path for store in probed}
    with transaction.atomic():
        rows = Store.objects.select_for_update(of=("self",), no_key=True).filter(node__node_id=node_id)
        for row in rows.order_by("pk"):
            fault = faults.get(row.number) if row.number in paths else _DETACHED
            values: dict[str, object] = {
                "path": escape_text(paths.get(row.number, row.path)),
                "fault": fault.reason.value if fault else "",
                "fault_detail": escape_text(fault.detail) if fault else "",
                "fault_reported_at": Now() if fault else None,
            }
            if fault is None and row.last_seen_at is not None:
                values["last_seen_at"] = Now()
            Store.objects.filter(pk=row.pk).update(**values)


def list_faults(region: str) -> list[LostStore]:
    """Return the stores of the region for which their nodes report a fault."""
    rows = Store.objects.select_related("node").filter(region__name=region).exclude(fault="")
    return [lost for row in rows.exclude(state=StoreState.REMOVED) if (lost := recorded_loss(row)) is not None]


def escape_text(value: str) -> str:
    """Escape NUL and non-UTF-8 path bytes, which PostgreSQL and metric labels do not accept."""
    return value.encode(errors="backslashreplace").decode().replace("\0", "\\x00")
