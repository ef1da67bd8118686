"""Records the latency, utilization and errors of drives, and decides which drives are slow.

Slowness is relative to the region's other drives, because avoiding a drive does not help if all are equally busy.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from statistics import median_low
from typing import Final, NamedTuple

from control.models import Store
from control.services.topology.lost_stores import down_nodes, loss_of
from control.services.topology.node_names import name_of
from dataplane.contracts.storage import StoreState

SLOW_SECONDS: Final = 0.1
"""The read latency below which no drive counts as slow."""
SLOW_FACTOR: Final = 5


class DrivePerformance(NamedTuple):
    read_latency_seconds: float
    utilization: float | None
    io_errors: int


def record(region: str, measured: Mapping[int, DrivePerformance]) -> set[int]:
    """Record the measurements of a node's stores by number, and return the numbers of the slow ones."""
    stores, slow = Store.objects.filter(region__name=region), set()
    if suspects := {number for number, each in measured.items() if each.read_latency_seconds >= SLOW_SECONDS}:
        rows = list(stores.filter(fault="").exclude(state=StoreState.REMOVED))
        for row in rows:
            if row.number in measured:
                row.read_latency_seconds = measured[row.number].read_latency_seconds
        slow = {row.number for row in rows if row.number in suspects and _is_outlier(row, rows)}
    for number, performance in sorted(measured.items()):
        stores.filter(number=number).update(is_slow=number in slow, **performance._asdict())
    return slow


def _is_outlier(store: Store, rows: Sequence[Store]) -> bool:
    others = [
        row.read_latency_seconds for row in rows if row.drive != store.drive and row.read_latency_seconds is not None
    ]
    return bool(others) and (store.read_latency_seconds or 0.0) >= SLOW_FACTOR * median_low(others)


def slow_notices(region: str) -> list[str]:
    """Return a message for each slow store that is neither lost nor removed."""
    rows = Store.objects.select_related("node").filter(region__name=region, is_slow=True)
    return [slow_message(row) for row in rows.exclude(state=StoreState.REMOVED) if not loss_of(row, down_nodes())]


def slow_message(store: Store) -> str:
    return (
        f"Drive {store.number} at {store.path} on the node {name_of(store.node)} is slow: a read "
        f"takes {1000 * (store.read_latency_seconds or 0):,.0f} ms. Reads avoid it. Check the drive and the kernel log."
    )
