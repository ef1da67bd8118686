"""Keeps released data while a metadata snapshot refers to it, so that a recovery finds all objects of the snapshot.

Deleted and overwritten content is given up early on a store that is short of space. Data whose task has the field
`in_use` never is: it is the previous location of an object that still exists, or a file of an Iceberg table.
"""

from __future__ import annotations

import logging
import time
from collections.abc import Callable, Mapping, Sequence
from typing import Final
from uuid import UUID

from dataplane.contracts.storage import BlobRecord, StoreCondition
from dataplane.jobs.packing.compaction import SnapshotPeriod
from dataplane.metadata.redundancy.held_blobs import HeldBlobRows
from dataplane.metadata.redundancy.recode_rows import HELD_PRIORITY
from dataplane.tasks.registry import PeriodicJob, TaskPostponed
from dataplane.transport.base import usable_bytes

logger = logging.getLogger("dataplane.jobs.cleanup.snapshot_holds")

NAME: Final = "snapshot-holds"
NEARLY_FULL_SHARE: Final = 0.05
"""The share of a store's size below which its free space counts as short, however little is held."""
MAX_WAIT_SECONDS: Final = 3600.0
MAX_INTERVAL_SECONDS: Final = 30.0
REST_FACTOR: Final = 20
"""The ratio between the pause after a search through the held blobs and the duration of that search."""

Lifetime = tuple[float, float]
"""The Unix times at which data came to a location, and at which it was released there."""


def is_in_snapshots(period: tuple[float, float], lifetime: Lifetime, margin_seconds: float) -> bool:
    """Return whether a snapshot from `period` can refer to the data. The margin covers the commit of the release."""
    (start, end), (created, released) = period, lifetime
    # Data that seems to have been created after its release dates from a time when the clock was ahead.
    return start <= released + margin_seconds and (created <= end or (released < created and start <= end))


def short_stores(conditions: Mapping[int, StoreCondition], held_bytes: Mapping[int, int]) -> set[int]:
    """Return the stores that are nearly full, or on which held data takes more space than is left."""
    return {
        number
        for number, store in conditions.items()
        if store.free_bytes >= 0
        and store.total_bytes
        and usable_bytes(store, keep_headroom=True)
        < max(NEARLY_FULL_SHARE * store.total_bytes, held_bytes.get(number, 0))
    }


class SnapshotHolds:
    """Each steward has one instance."""

    def __init__(
        self,
        rows: HeldBlobRows,
        period: SnapshotPeriod,
        conditions: Callable[[], Mapping[int, StoreCondition]],
        *,
        grace_seconds: float,
        interval_seconds: float,
    ) -> None:
        """Create the holds. `interval_seconds` is the interval of snapshots, or 0 if they are switched off."""
        self._rows = rows
        self._period = period
        self._conditions = conditions
        self._grace_seconds = grace_seconds
        self._interval_seconds = interval_seconds
        self._held_bytes: Mapping[int, int] = {}
        self._short: set[int] = set()
        self._next_search_at: float | None = None

    def periodic_job(self) -> PeriodicJob:
        return PeriodicJob(NAME, self.run, min(MAX_INTERVAL_SECONDS, max(1.0, self._grace_seconds / 4)))

    async def postponements(
        self, blobs: Sequence[BlobRecord], required: Mapping[UUID, Lifetime]
    ) -> dict[UUID, TaskPostponed]:
        """Return the postponements of the released `blobs` and of the `required` data that a snapshot refers to."""
        start, end = period = await self._period()
        if start > end:
            return {}
        short = short_stores(self._conditions(), self._held_bytes)
        wanted = [blob.id for blob in blobs if blob.size and short.isdisjoint(blob.stores)]
        lifetimes = await self._rows.lifetimes(wanted) if wanted else {}
        # Two more snapshots take at least one interval. While one is being written, the period is only an estimate.
        min_seconds = 1.0 if end == float("inf") else max(1.0, self._interval_seconds / 2)
        return {
            blob_id: _postponement(lifetime, shortest_seconds)
            for group, shortest_seconds in ((lifetimes, min_seconds), (required, 1.0))
            for blob_id, lifetime in group.items()
            if is_in_snapshots(period, lifetime, self._grace_seconds)
        }

    async def run(self) -> None:
        """Wake the deletions that waited under a longer interval of snapshots, or that free space on a short store."""
        began = time.monotonic()
        if self._next_search_at is None:
            await self._rows.wake_later_than(self._interval_seconds)
        elif began < self._next_search_at or not self._interval_seconds:
            return
        conditions = self._conditions()
        # Held data can exceed the free space only on a store that is more than half full.
        can_be_short = short_stores(conditions, {number: each.total_bytes // 2 for number, each in conditions.items()})
        self._held_bytes = await self._rows.bytes_by_store() if can_be_short else {}
        short = short_stores(conditions, self._held_bytes)
        if with_held_data := short & self._held_bytes.keys():
            await self._rows.wake_on_stores(with_held_data)
        if added := short - self._short:
            message = "Stores are short of space, so deleted content on them is not kept for the metadata snapshots"
            logger.info(message, extra={"stores": sorted(added)})
        self._short = short
        self._next_search_at = began + REST_FACTOR * (time.monotonic() - began)


def _postponement(lifetime: Lifetime, min_seconds: float) -> TaskPostponed:
    # The delay grows with the wait, because the snapshots of a large region are hours apart.
    seconds = min(MAX_WAIT_SECONDS, max(min_seconds, (time.time() - lifetime[1]) / 4))
    return TaskPostponed("a metadata snapshot still refers to the data", seconds, priority=HELD_PRIORITY)
