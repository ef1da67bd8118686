"""Returns the space of deleted objects by moving the remaining ones into new packs."""

from __future__ import annotations

import logging
from collections.abc import Awaitable, Callable, Sequence
from itertools import groupby

from dataplane.jobs.packing.pack_writer import PackWriter, SizedRow
from dataplane.jobs.packing.packer import PackSettings
from dataplane.metadata.packs.garbage import GarbageRows, Pack
from dataplane.runtime.failpoints import hit
from dataplane.tasks.lease_state import HeldLease
from dataplane.tasks.leased import LeaseManager
from dataplane.tasks.registry import PeriodicJob
from dataplane.telemetry import metrics

logger = logging.getLogger("dataplane.jobs.packing.compaction")

NAME = "compaction"
MAX_GRACE_SECONDS = 60.0
"""The time for which a retired blob can still be shared by a copy that looked it up before it was packed."""

SnapshotPeriod = Callable[[], Awaitable[tuple[float, float]]]
"""Returns two Unix times that enclose the instants of all metadata snapshots that are kept or being written."""


class Compactor:
    def __init__(
        self, garbage: GarbageRows, writer: PackWriter, snapshot_period: SnapshotPeriod, settings: PackSettings
    ) -> None:
        self._garbage = garbage
        self._writer = writer.using_headroom()
        self._snapshot_period = snapshot_period
        self._settings = settings

    def periodic_jobs(self, keeper: LeaseManager) -> list[PeriodicJob]:
        every_seconds = self._settings.rest_seconds
        return [
            keeper.periodic(NAME, self.run, every_seconds, is_due=self._is_due),
            PeriodicJob("retired-blobs", self.release_retired, every_seconds),
        ]

    async def _is_due(self) -> bool:
        garbage = self._garbage
        return await garbage.has_uncounted() or bool(await garbage.worth_compacting(self._settings.after_seconds))

    async def run(self, _lease: HeldLease | None = None) -> None:
        """Compact until no pack is worth it. The lease only avoids duplicate work."""
        while True:
            await self._garbage.count()
            packs = await self._garbage.worth_compacting(self._settings.after_seconds)
            groups = groupby(packs, lambda pack: (pack.bucket_id, pack.storage_class))
            if not sum([await self._compact(list(group)) for _, group in groups]):
                return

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
