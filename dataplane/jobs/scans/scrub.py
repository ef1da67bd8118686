"""The scrub, which reads every shard file on a store at a limited rate and verifies each frame.

It detects bit rot while the object can still be repaired, and reports corrupt shards to the repair queue. Files without
a row are left to `orphans.py`, and missing files to `losses.py`.

Files are evicted from the page cache before reading, so that the drive itself is tested, and afterwards, so that they
do not displace data that requests need.
"""

from __future__ import annotations

import logging
from collections.abc import Sequence
from uuid import UUID

from dataplane.contracts.storage import BlobRecord
from dataplane.jobs.scans.findings import REPAIR_REASONS, BlobRows, DamageReporter, KnownBlob
from dataplane.jobs.scans.pass_names import scrub_name
from dataplane.jobs.scans.passes import PassInterrupted, PassProgress, PassRunner, PassState, store_pass_job
from dataplane.jobs.throttle import FILE_COST_BYTES, Throttle
from dataplane.shards.maintenance.inspect import ShardFinding, ShardState, inspect_source
from dataplane.shards.store.files import ShardFile, StoreDirectory
from dataplane.shards.store.walk import FoundShard, StoreWalk, batched, parse_shard
from dataplane.tasks.registry import PeriodicJob
from dataplane.telemetry import metrics
from dataplane.transport.background_executor import BackgroundExecutor
from dataplane.transport.base import Extent, StoreFailed

logger = logging.getLogger("dataplane.jobs.scans.scrub")

NAMES_PER_BATCH = 256
"""The number of files whose rows are fetched in one query."""


class StoreScrub:
    """The job that scrubs one of this node's stores."""

    def __init__(
        self,
        store: StoreDirectory,
        lane: BackgroundExecutor,
        rows: BlobRows,
        *,
        reports: DamageReporter,
        passes: PassRunner,
        throttle: Throttle,
        interval_seconds: float,
    ) -> None:
        self._store = store
        self._walk = StoreWalk(store.path)
        self._executor = lane
        self._rows = rows
        self._reports = reports
        self._passes = passes
        self._throttle = throttle
        self._interval_seconds = interval_seconds
        label = str(store.number)
        self._file_counters = {state: metrics.SCRUB_SHARDS.labels(label, state.value) for state in ShardState}
        self._bytes_read = metrics.SCRUB_READ_BYTES.labels(label)
        self._progress_gauge = metrics.SCRUB_PROGRESS.labels(label)
        self._damage_gauge = metrics.SCRUB_DAMAGED_SHARDS.labels(label)
        self._label = label

    def periodic_job(self) -> PeriodicJob:
        return store_pass_job(scrub_name(self._store.number), self.run, self._interval_seconds)

    async def run(self) -> None:
        """Start a pass if one is due, or resume the current one."""
        state = await self._passes.run(
            scrub_name(self._store.number),
            self._work,
            due=lambda state: state.due(self._passes.now(), self._interval_seconds),
        )
        self._update_metrics(state)

    async def _work(self, progress: PassProgress) -> float | None:
        self._update_metrics(progress.state)
        leaves = await self._leaves()
        for number, leaf in enumerate(leaves):
            if leaf >= _leaf_of(progress.state.place):
                await self._scrub_leaf(progress, leaf)
            self._progress_gauge.set((number + 1) / len(leaves))
        # Check the store again: a drive that was unmounted during the pass looks empty, and nothing was verified.
        await self._leaves()
        return None

    def _update_metrics(self, state: PassState) -> None:
        """Update the metrics that derive from the saved state, which remain valid between passes and after restarts."""
        if state.last is not None:
            metrics.SCRUB_LAST_END.labels(self._label).set(state.last.ended)
        self._damage_gauge.set(sum(state.latest_counts.get(bad.value, 0) for bad in REPAIR_REASONS))
        if state.began is None:
            self._progress_gauge.set(int(state.last is not None))

    async def _leaves(self) -> list[str]:
        def list_leaves() -> list[str]:
            self._store.verify_identity()
            return self._walk.leaves()

        try:
            return await self._executor.run(list_leaves)
        except (StoreFailed, OSError) as error:
            raise PassInterrupted(str(error)) from error

    async def _scrub_leaf(self, progress: PassProgress, leaf: str) -> None:
        place = progress.state.place
        after = place.removeprefix(f"{leaf}/") if _leaf_of(place) == leaf else ""
        while names := await self._names(progress, leaf, after):
            for batch in batched(names, NAMES_PER_BATCH):
                await self._scrub_batch(progress, leaf, batch)
            after = names[-1]
        await progress.reached(f"{leaf}/{after}")

    async def _scrub_batch(self, progress: PassProgress, leaf: str, names: Sequence[str]) -> None:
        shards = [shard for name in names if (shard := parse_shard(leaf, name)) is not None]
        known = await self._rows.blobs([shard.blob_id for shard in shards])
        for shard in shards:
            row = known.get(shard.blob_id)
            if row is not None and self._belongs(row, shard):
                await self._scrub_shard(progress, shard, row.blob)
                await progress.reached(f"{leaf}/{shard.name}")

    async def _names(self, progress: PassProgress, leaf: str, after: str) -> list[str]:
        try:
            return await self._executor.run(lambda: self._walk.names(leaf, after))
        except OSError as error:
            # The loss sweep will detect that the shards in this directory are unreachable.
            logger.error(
                "Cannot read a shard directory",
                extra={"store": self._store.number, "directory": leaf, "reason": str(error)},
            )
            progress.count("unreadable_directories")
            return []

    def _belongs(self, row: KnownBlob, shard: FoundShard) -> bool:
        return row.refs > 0 and row.names(self._store.number, shard.index)

    async def _scrub_shard(self, progress: PassProgress, shard: FoundShard, blob: BlobRecord) -> None:
        await self._throttle.pace(FILE_COST_BYTES)
        source = _LocalShard(self._store, self._executor, blob.shards_id, shard.index)
        try:
            finding = await inspect_source(source, blob, shard.index, full=True, pace=self._throttle.pace)
        finally:
            await source.close()
        if finding.state is ShardState.UNREACHABLE:
            raise PassInterrupted(finding.detail)
        if finding.state in REPAIR_REASONS and not await self._still_belongs(shard):
            return  # It was deleted or moved during the check.
        progress.count(finding.state.value)
        progress.count("bytes", finding.bytes_read)
        self._file_counters[finding.state].inc()
        self._bytes_read.inc(finding.bytes_read)
        if finding.state in REPAIR_REASONS:
            self._update_metrics(progress.state)
            self._report(shard, blob, finding)

    async def _still_belongs(self, shard: FoundShard) -> bool:
        row = (await self._rows.blobs([shard.blob_id])).get(shard.blob_id)
        return row is not None and self._belongs(row, shard)

    def _report(self, shard: FoundShard, blob: BlobRecord, finding: ShardFinding) -> None:
        logger.warning(
            "Scrub found a corrupt shard",
            extra={
                "store": self._store.number,
                "blob": str(blob.id),
                "shard": shard.index,
                "state": finding.state.value,
                "reason": finding.detail,
            },
        )
        self._reports.report(blob.id, shard.index, REPAIR_REASONS[finding.state], parity=blob.profile.m)


def _leaf_of(place: str) -> str:
    return place.rpartition("/")[0]


class _LocalShard:
    """A reader of a local shard file that bypasses the request I/O threads and the page cache."""

    def __init__(self, store: StoreDirectory, lane: BackgroundExecutor, blob_id: UUID, index: int) -> None:
        self._store = store
        self._executor = lane
        self._blob_id = blob_id
        self._index = index
        self._file: ShardFile | None = None

    async def length(self) -> int:
        def open_file() -> int:
            length = self._store.length(self._blob_id, self._index)
            self._file = self._store.open(self._blob_id, self._index)
            self._file.forget()
            return length

        return await self._executor.run(open_file)

    async def read(self, extents: Sequence[Extent]) -> list[bytes]:
        file = self._file
        assert file is not None, "its length is asked for first"

        def read_and_evict() -> list[bytes]:
            try:
                return file.read(extents)
            finally:
                for offset, length in extents:
                    file.forget(offset, length)

        return await self._executor.run(read_and_evict)

    async def close(self) -> None:
        """Close the file after all submitted operations, including those whose callers were cancelled."""

        def close_file() -> None:
            if self._file is not None:
                self._file.close()

        await self._executor.run(close_file)
