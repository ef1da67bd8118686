"""Returns the space of deleted objects by moving the remaining ones into new packs."""

from __future__ import annotations

import logging
import time
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from functools import partial
from itertools import groupby

from dataplane.jobs.packing.leases import by_lease
from dataplane.jobs.packing.pack_writer import PackWriter, SizedRow
from dataplane.jobs.packing.packer import PackSettings
from dataplane.metadata.packs.garbage import GarbageRows, Pack
from dataplane.runtime.failpoints import hit
from dataplane.tasks.lease_state import HeldLease
from dataplane.tasks.leased import LeaseLostError, LeaseManager
from dataplane.tasks.registry import PeriodicJob
from dataplane.telemetry import metrics

logger = logging.getLogger("dataplane.jobs.packing.compaction")

NAME = "compaction"
MAX_GRACE_SECONDS = 60.0
"""The time for which a retired blob can still be shared by a copy that looked it up before it was packed."""
OVERLAP_SECONDS = 120.0
"""How far a search for small packs overlaps the previous one, which may have missed an uncommitted pack."""

SnapshotPeriod = Callable[[], Awaitable[tuple[float, float]]]
"""Returns two Unix times that enclose the instants of all metadata snapshots that are kept or being written."""


class Compactor:
    def __init__(
        self,
        garbage: GarbageRows,
        writer: PackWriter,
        keeper: LeaseManager,
        snapshot_period: SnapshotPeriod,
        settings: PackSettings,
    ) -> None:
        self._garbage = garbage
        self._writer = writer.using_headroom()
        self._snapshot_period = snapshot_period
        self._settings = settings
        self._keeper = keeper
        self._released = 0
        self._finished_at: float | None = None
        """When this process last found nothing to compact. Older small packs need not be read again."""

    def periodic_jobs(self) -> list[PeriodicJob]:
        every_seconds = self._settings.rest_seconds
        return [
            PeriodicJob(NAME, self.run, every_seconds),
            PeriodicJob("retired-blobs", self.release_retired, every_seconds),
        ]

    async def run(self) -> None:
        """Give the buckets turns until no pack is worth compacting. The leases only avoid duplicate work."""
        released = None
        while released != self._released:
            released = self._released
            with suppress(LeaseLostError):  # The new holder continues.
                if await self._garbage.has_uncounted():
                    await self._keeper.run(NAME, lambda _lease: self._garbage.count())
                for lease, bucket_ids in by_lease(NAME, await self._due_buckets(), int):
                    await self._keeper.run(lease, partial(self._compact_buckets, bucket_ids))

    async def _due_buckets(self) -> list[int]:
        now = time.time()  # Unlike a monotonic clock, this also covers a suspension or a step of the clock.
        recent_seconds = None if self._finished_at is None else abs(now - self._finished_at) + OVERLAP_SECONDS
        bucket_ids = await self._garbage.buckets_to_compact(self._settings.after_seconds, recent_seconds)
        if not bucket_ids:
            self._finished_at = now
        return bucket_ids

    async def _compact_buckets(self, bucket_ids: Sequence[int], _lease: HeldLease) -> None:
        for bucket_id in bucket_ids:
            packs = await self._garbage.worth_compacting(bucket_id, self._settings.after_seconds)
            for _, group in groupby(packs, lambda pack: pack.storage_class):
                self._released += await self._compact(list(group))

    async def release_retired(self) -> None:
        """Release the previous locations of moved bodies, unless a recovery from a snapshot would need them."""
        metrics.PACK_RETIRED_BYTES.set(size := await self._garbage.retired_bytes())
        grace_seconds = min(self._settings.after_seconds, MAX_GRACE_SECONDS)
        while size and await self._garbage.release_retired(*await self._snapshot_period(), grace_seconds):
            pass

    async def _compact(self, packs: Sequence[Pack]) -> int:
        """Compact packs of one bucket and storage class, and return how many were released."""
        sources: list[Pack] = []
        rows: list[SizedRow] = []
        released = 0
        for pack in packs:
            sources.append(pack)
            rows += await self._garbage.versions_in(pack.id)
            if pack is packs[-1] or not rows or sum(size for _, size in rows) >= self._settings.pack_bytes:
                released += await self._merge(sources, rows)
                sources, rows = [], []
        return released

    async def _merge(self, sources: Sequence[Pack], rows: Sequence[SizedRow]) -> int:
        bucket_id, storage_class, retry_seconds = sources[0].bucket_id, sources[0].storage_class, 0.0
        needed_bytes = sum(size for _, size in rows) + await self._garbage.retired_bytes() if rows else 0
        if rows and await self._writer.has_room(bucket_id, storage_class, needed_bytes):
            outcome = await self._writer.write(bucket_id, storage_class, rows)
            retry_seconds = self._settings.retry_seconds if outcome.unreadable else 0.0
        elif rows:
            logger.warning("Compaction waits because too few stores have room", extra={"bytes": needed_bytes})
        in_use = [pack.id for pack in sources if not await self._garbage.release(pack.id)]
        hit("packs.released")
        await self._garbage.postpone(in_use, retry_seconds)
        return len(sources) - len(in_use)
