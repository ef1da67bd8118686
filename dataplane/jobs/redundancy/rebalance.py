"""Gives existing blobs the placement and profile that they would get if written now.

A resumable pass over all blob rows starts when the writable stores or the bucket profiles change. Blobs for which a
better profile is available are re-encoded (`recode.py`). For the others, misplaced shards are moved so that stores fill
evenly. In a cluster, the node that runs the pass shares its batches with the others.

A moved shard is copied, made durable and verified before the row is updated, and the old file is deleted last. Blobs
without parity are not moved, because reads in progress would fail without the old file.
"""

from __future__ import annotations

import asyncio
import hashlib
import logging
from collections import Counter
from collections.abc import AsyncIterator, Callable, Mapping, Sequence
from contextlib import aclosing
from dataclasses import replace
from typing import Protocol
from uuid import UUID

from dataplane.contracts.storage import BlobRecord, StoreCondition, StoreRecord, StoreState
from dataplane.erasure.stripes import StripeLayout
from dataplane.jobs.redundancy.bucket_profiles import BucketProfileTracker
from dataplane.jobs.redundancy.recode import BlobRecoder
from dataplane.jobs.redundancy.repair_throttle import RepairThrottle
from dataplane.jobs.scans.pass_names import REBALANCE
from dataplane.jobs.scans.passes import PassInterrupted, PassProgress, PassRunner, PassState
from dataplane.jobs.store_metrics import FULL_BYTES
from dataplane.metadata.tasks.shared_batch_rows import SharedBatchRows
from dataplane.placement.balance import RebalancePlanner
from dataplane.runtime.failpoints import hit
from dataplane.shards.maintenance.inspect import ShardState, inspect_shard
from dataplane.shards.maintenance.shard_copy import copy_shard
from dataplane.tasks.lease_state import HeldLease
from dataplane.tasks.leased import LeaseLostError
from dataplane.tasks.registry import PeriodicJob, TaskDefinition, TaskPayload
from dataplane.tasks.shared_batches import Counts, SharedBatchHandler, run_batches, split_batches
from dataplane.telemetry import metrics
from dataplane.transport.base import ShardFailure, ShardTransport

logger = logging.getLogger("dataplane.jobs.redundancy.rebalance")

PROFILE = "profile"
"""The key in the pass state that records the best profile for the current stores."""
CAPS = "caps"
"""The key that records the caps of a wide stripe."""

POLL_SECONDS = 5.0
REST_SECONDS = 15.0
"""The job's `PeriodicJob.rest_seconds`.

It must keep polling, because no database change marks the end of the settling period.
"""
SETTLE_SECONDS = 60.0
"""The time for which the stores must be unchanged before a pass starts, so that a restart moves nothing."""
PAGE_SIZE = 500
CONCURRENCY = 4
"""The number of blobs that a node moves concurrently. The throttle limits the bandwidth."""
REPEAT_SECONDS = 3600.0
"""The delay before repeating a pass that left some blobs unfinished."""
OUTAGE_REPEAT_FACTOR = 5.0
"""The shorter delay if stores were unavailable meanwhile, as a multiple of the pass's duration."""
INTERVAL_SECONDS = 30 * 86400.0
"""The interval between passes while the stores are unchanged."""
OUTAGE_INTERVAL_SECONDS = 600.0
"""The minimum interval between passes triggered by brief store outages, during which writes used fewer stores."""


class KnownBlob(Protocol):
    @property
    def blob(self) -> BlobRecord: ...

    @property
    def refs(self) -> int: ...


class BlobPages(Protocol):
    """The paginated listing of blobs, implemented by `dataplane.metadata.redundancy.sweep_rows`."""

    async def page(self, after: UUID | None, limit: int) -> Sequence[KnownBlob]: ...

    async def blobs(self, shards_ids: Sequence[UUID]) -> Mapping[UUID, KnownBlob]: ...


class ShardLocations(Protocol):
    """The storage of shard locations, implemented by `dataplane.metadata.redundancy.repair_rows`."""

    async def move_shards(self, blob: BlobRecord, stores: Sequence[int]) -> bool:
        """Record new stores for a blob's shards. Return False if the row no longer matches `blob`."""
        ...


class RebalanceJob:
    """The rebalancing job. Each process has an instance, but only one runs the pass at a time.

    `wanted` enables the job and can be changed at any time. Without `recode`, blobs keep their profiles.
    """

    def __init__(
        self,
        pages: BlobPages,
        places: ShardLocations,
        transport: ShardTransport,
        conditions: Callable[[], Mapping[int, StoreCondition]],
        throttle: RepairThrottle,
        *,
        passes: PassRunner,
        recode: BlobRecoder | None = None,
        bucket_profiles: BucketProfileTracker | None = None,
        shared: SharedBatchRows | None = None,
        wanted: bool = True,
        settle_seconds: float = SETTLE_SECONDS,
    ) -> None:
        self._pages = pages
        self._locations = places
        self._transport = transport
        self._conditions = conditions
        self._throttle = throttle
        self._passes = passes
        self._recode = recode
        self._bucket_profiles = bucket_profiles
        self._shared = shared
        self._is_coordinating = False
        self.wanted = wanted
        self._settle_seconds = settle_seconds
        self._seen: dict[str, str] = {}
        self._seen_since = 0.0
        self._last_outage_at = passes.now()
        """The last time, in Unix seconds, that a store expected to be writable was not. A start counts as such."""
        self._last_full_at = float("-inf")
        """The last time that such a store was full."""

    def periodic_job(self) -> PeriodicJob:
        return PeriodicJob(REBALANCE, self.run, POLL_SECONDS, REST_SECONDS)

    def task_kind(self) -> TaskDefinition:
        """Return the kind of task through which this node works for another node's pass."""
        assert self._shared is not None
        handler = SharedBatchHandler(self._shared, self._run_shared)
        return handler.task_kind(lambda: self.wanted and not self._is_coordinating)

    async def _run_shared(self, batch: TaskPayload) -> Counts:
        planner = self._planner()
        if batch["stores"] != self._fingerprint(planner):
            raise PassInterrupted("this node sees other stores than the node that runs the pass")
        counts: Counter[str] = Counter()
        await self._improve_batch(batch, planner, None, lambda name, number: counts.update({name: number}))
        return counts

    async def run(self) -> None:
        """Start a pass if the stores have changed, or resume the current one."""
        planner = self._planner()
        stores = planner.available.stores
        await self._check_outages(stores)
        if len(stores) < 2:
            self._seen = {}
            return
        topology = self._topology(planner)
        if self._bucket_profiles is not None:
            topology |= await self._bucket_profiles.now()
        if topology != self._seen:
            self._seen, self._seen_since = topology, self._passes.monotonic()
        if self._passes.monotonic() - self._seen_since < self._settle_seconds or not self.wanted:
            return

        def due(state: PassState) -> bool:
            return state.about != topology or state.due(self._passes.now(), INTERVAL_SECONDS) or self._had_outage(state)

        async def work(progress: PassProgress) -> float | None:
            if progress.state.about != topology:
                if self._bucket_profiles is not None:
                    await self._bucket_profiles.carry(progress.lease, progress.state.about, topology)
                progress.state.place, progress.state.counts, progress.state.about = "", {}, topology
            self._is_coordinating = True
            try:
                return await self._work(progress, planner)
            finally:
                self._is_coordinating = False

        await self._passes.run(REBALANCE, work, due=due)

    def _topology(self, planner: RebalancePlanner) -> dict[str, str]:
        topology = {str(store.number): f"{store.node_id}/{store.weight:.2g}" for store in planner.available.stores}
        if self._recode is not None:
            topology[PROFILE] = ",".join(str(stripe.profile) for stripe in planner.candidates()[:1])
            topology |= {str(number): StoreState.LEAVING.value for number in planner.leaving}
        if planner.policy.is_wide and (target := planner.policy.target) is not None:
            topology[CAPS] = f"{target.node_cap}/{target.cell_cap}"
        for storage_class, _ in planner.policy.class_drives:
            topology[f"class/{storage_class}"] = str(sorted(planner.for_class(storage_class).numbers))
        return topology

    def _fingerprint(self, planner: RebalancePlanner) -> str:
        return hashlib.sha256(repr(sorted(self._topology(planner).items())).encode()).hexdigest()

    async def _check_outages(self, stores: Sequence[StoreRecord]) -> None:
        impaired = self._transport.impaired_nodes
        live = {store.number for store in await self._transport.writable(0) if store.node_id not in impaired}
        if not live.issuperset(store.number for store in stores):
            self._last_outage_at = self._passes.now()
        with_space = {store.number for store in await self._transport.writable(FULL_BYTES, keep_headroom=True)}
        if not with_space.issuperset(store.number for store in stores):
            self._last_full_at = self._passes.now()

    def _had_outage(self, state: PassState) -> bool:
        """Return whether blobs written since the last pass may have missed stores that now work and have space."""
        now, last = self._passes.now(), state.last
        if self._recode is None or last is None or now - last.ended < OUTAGE_INTERVAL_SECONDS:
            return False
        return any(last.began <= at <= now - self._settle_seconds for at in (self._last_outage_at, self._last_full_at))

    def _planner(self) -> RebalancePlanner:
        return RebalancePlanner(self._transport.policy, self._conditions())

    async def _work(self, progress: PassProgress, planner: RebalancePlanner) -> float | None:
        cursor, began = progress.state.place, progress.state.began or self._passes.now()

        async def run_here(batch: TaskPayload) -> Counts:
            await self._improve_batch(batch, planner, progress.lease, progress.count)
            return {}

        batches = self._batches(UUID(cursor) if cursor else None, self._fingerprint(planner))
        shared = self._shared if len({store.node_id for store in planner.available.stores}) > 1 else None
        async with aclosing(run_batches(batches, run_here, shared, progress.lease)) as results:
            async for batch, counts in results:
                await self._check_outages(planner.available.stores)
                for name, number in {**counts, "shards": batch["shards"], "blobs": len(batch["ids"])}.items():
                    progress.count(name, number)
                await progress.reached(batch["last"])
                if _placement(self._planner()) != _placement(planner):
                    raise PassInterrupted("the stores have changed; rebalancing restarts once they are stable")
        if not progress.state.counts.get("left"):
            return None
        if self._last_outage_at < began:
            return REPEAT_SECONDS
        return min(REPEAT_SECONDS, max(SETTLE_SECONDS, OUTAGE_REPEAT_FACTOR * (self._passes.now() - began)))

    async def _batches(self, after: UUID | None, fingerprint: str) -> AsyncIterator[TaskPayload]:
        while page := await self._pages.page(after, PAGE_SIZE):
            for batch in split_batches(page, lambda known: known.blob.size):
                after = batch[-1].blob.id
                yield {
                    "ids": [str(known.blob.shards_id) for known in batch if known.refs > 0],
                    "shards": sum(len(known.blob.stores) for known in batch),
                    "last": str(after),
                    "stores": fingerprint,
                }
            if len(page) < PAGE_SIZE:
                return  # Under continuous writes, no page would ever be empty.

    async def _improve_batch(
        self, batch: TaskPayload, region: RebalancePlanner, lease: HeldLease | None, count: Callable[[str, int], None]
    ) -> None:
        found = await self._pages.blobs([UUID(each) for each in batch["ids"]])
        waiting = (known.blob for known in found.values() if known.refs > 0 and not known.blob.is_remote)
        is_interrupted = False

        async def work() -> None:
            nonlocal is_interrupted
            for blob in waiting:
                if not self.wanted:
                    is_interrupted = True
                    return
                planner = region.for_class(blob.storage_class)
                if self._recode is not None and (stripes := planner.better_stripes(blob)):
                    done = await self._recode.run(lease, blob, stripes, planner.numbers)
                    count("recoded" if done else "left", 1)
                elif blob.profile.m and (better := planner.moves(blob)):
                    moved = await self._move(blob, better, planner)
                    count("moved", moved)
                    count("left", len(better) - moved)

        try:
            async with asyncio.TaskGroup() as group:
                for _ in range(CONCURRENCY):
                    group.create_task(work())
        except ExceptionGroup as errors:
            if errors.subgroup(LeaseLostError) is not None:
                raise LeaseLostError(f"the lease {REBALANCE!r} was lost") from errors
            raise
        if is_interrupted or not self.wanted:
            raise PassInterrupted("rebalancing is paused, or REBALANCE is off")

    async def _move(self, blob: BlobRecord, better: Mapping[int, int], planner: RebalancePlanner) -> int:
        """Move shards to better stores and return how many moved. Shards that cannot be moved stay in place."""
        writable = {store.number for store in await self._transport.writable(StripeLayout.of(blob).shard_bytes)}
        moved = {}
        for index, number in better.items():
            if number not in writable:
                continue
            try:
                written = await copy_shard(self._transport, blob, index, number, pace=self._throttle.pace)
            except ShardFailure as failure:
                logger.warning(
                    "Rebalancing a shard failed",
                    extra={"blob": str(blob.id), "shard": index, "store": number, "reason": str(failure)},
                )
                continue
            metrics.REBALANCE_WRITTEN_BYTES.inc(written)
            hit("jobs.repair_published")
            placed = replace(blob, stores=blob.stores_after({index: number}))
            finding = await inspect_shard(self._transport, placed, index, full=True, pace=self._throttle.pace)
            if finding.state is ShardState.GOOD:
                moved[index] = number
        # If the row is not updated, the new files are orphans, which the sweep removes.
        stores = blob.stores_after(moved)
        if not (moved and planner.is_as_safe(blob, stores) and await self._locations.move_shards(blob, stores)):
            return 0
        hit("jobs.repair_row_changed")
        metrics.REBALANCE_MOVED_SHARDS.inc(len(moved))
        await self._transport.delete(blob.shards_id, {index: blob.stores[index] for index in moved})
        return len(moved)


def _placement(planner: RebalancePlanner) -> object:
    """Return a value that changes when a running pass would move shards to the wrong stores."""
    return {store.number: store.drive_type for store in planner.available.stores}, planner.policy.target
