"""Rebuilds the lost shards of small blobs in batches, as after the failure of a drive.

A repair task for a small blob takes other queued repairs of the same urgency along. A batch handles only shards that
are missing or unreachable, and deletes no files. Everything else returns to the queue for `repair_blob.py`.
"""

from __future__ import annotations

import logging
from collections.abc import Callable, Mapping, Sequence
from uuid import UUID

from dataplane.contracts.storage import BlobRecord, StoreCondition
from dataplane.erasure.stripes import StripeLayout
from dataplane.jobs.redundancy.repair_plan import plan_repair
from dataplane.jobs.redundancy.repair_throttle import MAX_BATCH_BYTES, RepairThrottle
from dataplane.metadata.redundancy.repair_batch_rows import RepairBatchRows
from dataplane.metadata.tasks.kinds import TaskKind
from dataplane.runtime.failpoints import hit
from dataplane.shards.maintenance.batch_rebuild import SmallRebuild, rebuild_batch
from dataplane.shards.maintenance.inspect import ShardState, length_state
from dataplane.telemetry import metrics
from dataplane.transport.base import BatchTransport

logger = logging.getLogger("dataplane.jobs.redundancy.repair_batch")


class BatchRepair:
    def __init__(
        self,
        rows: RepairBatchRows,
        transport: BatchTransport,
        conditions: Callable[[], Mapping[int, StoreCondition]],
        throttle: RepairThrottle,
    ) -> None:
        self._rows = rows
        self._transport = transport
        self._conditions = conditions
        self._throttle = throttle

    async def run_beside(self, blob: BlobRecord, *, is_urgent: bool = False) -> None:
        """Repair a batch of other blobs if `blob` is small and enough of them are waiting."""
        if blob.size > blob.segment_bytes:
            return
        max_bytes = self._throttle.batch_bytes(is_urgent=is_urgent)
        if not (claimed := await self._rows.claim_beside(blob.id, max_bytes)):
            return
        rebuilds, complete = await self._plan([blob for _, blob in claimed])
        rebuilt = await rebuild_batch(self._transport, rebuilds)
        hit("jobs.repair_published")
        failed = {each.blob.id for each in rebuilds} - await self._record(rebuilt)
        done = [task for task, blob in claimed if blob.id in complete and blob.id not in failed]
        metrics.TASK_RUNS.labels(TaskKind.REPAIR_BLOB.value, "done").inc(
            await self._rows.finish([task for task, _ in claimed], done)
        )
        # Waiting afterwards keeps the tasks' leases short.
        accesses = [(len(each.sources) + 2 * len(each.targets), each.shard_bytes) for each in rebuilds]
        await self._throttle.pace(
            sum(files * size for files, size in accesses),
            files=sum(files for files, _ in accesses),
            is_urgent=is_urgent,
        )

    async def _plan(self, blobs: Sequence[BlobRecord]) -> tuple[list[SmallRebuild], set[UUID]]:
        """Return the rebuilds, and the blobs that will need nothing else."""
        names = [(blob.shards_id, index, store) for blob in blobs for index, store in enumerate(blob.stores)]
        lengths = iter(await self._transport.lengths(names))
        sizes = [StripeLayout.of(blob).shard_bytes for blob in blobs]
        writable, conditions = await self._transport.writable(max(sizes), fresh=True), self._conditions()
        rebuilds, complete, budget = [], set(), MAX_BATCH_BYTES
        for blob, size in zip(blobs, sizes, strict=True):
            states = {index: length_state(next(lengths), size) for index in range(len(blob.stores))}
            plan = plan_repair(blob, states, conditions, writable, self._transport.policy)
            targets, good = plan.targets(blob), [index for index, state in states.items() if state is ShardState.GOOD]
            are_lost = all(states[index] in (ShardState.MISSING, ShardState.UNREACHABLE) for index in targets)
            if not are_lost or len(good) < blob.profile.k or size * len(targets) > budget:
                continue
            budget -= size * len(targets)
            if targets:
                rebuilds.append(SmallRebuild(blob, good[: blob.profile.k], targets))
            if not plan.unmet:
                complete.add(blob.id)
        return rebuilds, complete

    async def _record(self, rebuilt: Sequence[SmallRebuild]) -> set[UUID]:
        """Update the rows of moved shards, and return the blobs whose rows refer to all their new files."""
        placed = [(each.blob, each.blob.stores_after(each.targets)) for each in rebuilt]
        recorded = await self._rows.move_shards([(blob, stores) for blob, stores in placed if stores != blob.stores])
        recorded |= {blob.id for blob, stores in placed if stores == blob.stores}
        in_place = [
            store == each.blob.stores[index]
            for each in rebuilt
            if each.blob.id in recorded
            for index, store in each.targets.items()
        ]
        metrics.REPAIR_SHARDS_REPAIRED.inc(in_place.count(True))
        metrics.REPAIR_SHARDS_MOVED.inc(in_place.count(False))
        metrics.REPAIR_READ_BYTES.inc(sum(each.shard_bytes * len(each.sources) for each in rebuilt))
        metrics.REPAIR_WRITTEN_BYTES.inc(sum(each.shard_bytes * len(each.targets) for each in rebuilt))
        if in_place:
            logger.info("Shards rebuilt", extra={"shards": len(in_place)})
        return recorded
