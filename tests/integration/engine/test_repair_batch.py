"""Small blobs are repaired in batches across nodes, and unusual ones are left for an individual repair."""

from __future__ import annotations

import random
from collections.abc import AsyncIterator
from dataclasses import dataclass, replace
from pathlib import Path

import pytest

from dataplane.contracts.storage import BlobRecord, RepairReason
from dataplane.jobs.redundancy.repair_batch import BatchRepair
from dataplane.jobs.redundancy.repair_blob import KIND, RepairHandler
from dataplane.jobs.redundancy.repair_queue import RepairRequest
from dataplane.jobs.redundancy.repair_throttle import RepairThrottle
from dataplane.metadata.database.pool import MetadataPool
from dataplane.metadata.redundancy.repair_batch_rows import RepairBatchRows
from dataplane.metadata.redundancy.repair_rows import RepairRows
from dataplane.metadata.store import MetadataStore
from dataplane.metadata.tasks.task_rows import TaskRows
from dataplane.placement.policy import StripePolicy
from dataplane.shards.store.layout import shard_path
from dataplane.shards.writing.writer import ShardWriter
from tests.support.crashes.damage import flip
from tests.support.peers import PeerNode, Region, running_region
from tests.support.postgres import Databases

LOST, SPARE = 5, 13
"""Two stores of the second node. The spare one is empty."""


@dataclass
class Cluster:
    region: Region
    pool: MetadataPool
    blobs: list[BlobRecord]

    def file(self, blob: BlobRecord, store: int) -> Path:
        return Path(shard_path(self.region.conditions()[store].record.path, blob.id, blob.stores.index(store)))

    async def report(
        self, blob: BlobRecord, store: int = LOST, reason: RepairReason = RepairReason.MISSING, priority: int = 3
    ) -> None:
        await RepairRows(self.pool).request_repairs(
            [RepairRequest(blob.id, {blob.stores.index(store): reason}, priority)]
        )

    async def lose_store(self) -> dict[Path, bytes]:
        """Delete and report the shards of one store, and return the contents that all files had."""
        before = self.contents()
        for blob in self.blobs:
            self.file(blob, LOST).unlink()
            await self.report(blob)
        return before

    def contents(self) -> dict[Path, bytes]:
        return {path: path.read_bytes() for path in self.region.shard_files()}

    async def repair(self, *, away: int = 0) -> int:
        """Empty the queue, and return the number of tasks that had to run on their own."""
        conditions = {number: replace(each, away=number == away) for number, each in self.region.conditions().items()}
        shared = self.region.transport, lambda: conditions, RepairThrottle(1 << 40)
        batches = BatchRepair(RepairBatchRows(self.pool, "test"), *shared)
        handler = RepairHandler(RepairRows(self.pool), *shared, bytes_per_second=1 << 40, batches=batches)
        tasks, runs = TaskRows(self.pool, "test"), 0
        while claimed := await tasks.claim(KIND, 1, 600):
            await handler.run(claimed[0].payload)
            assert await tasks.complete(claimed[0])
            runs += 1
        assert not await tasks.counts()
        return runs


@pytest.fixture
async def cluster(databases: Databases, tmp_path: Path) -> AsyncIterator[Cluster]:
    stores = {"a": [1, 2, 3, 4], "b": [5, 6, 7, 8, SPARE], "c": [9, 10, 11, 12]}
    metadata = MetadataStore(databases.regional_url, pool_size=2)
    await metadata.open()
    try:
        async with running_region(
            [PeerNode(tmp_path / name, name, numbers) for name, numbers in stores.items()]
        ) as region:
            conditions, blobs = region.conditions(), []
            region.transport.policy = StripePolicy(tuple(each.record for each in conditions.values()))
            region.transport.apply_store_states(
                {number: each for number, each in conditions.items() if number != SPARE}
            )
            for size in range(1, 100_000, 4001):
                writer = ShardWriter(region.transport, None).begin(size)
                await writer.write(random.Random(size).randbytes(size), last=True)
                blobs.append(blob := (await writer.finish()).blob)
                values = f"'{blob.id}', {size}, {blob.segment_bytes}, 8, 4, ARRAY{list(blob.stores)}"
                await metadata.pool.execute(
                    f"INSERT INTO blob (id, size, segment_bytes, k, m, stores) VALUES ({values})".encode(), {}
                )
            region.know_all()
            yield Cluster(region, metadata.pool, blobs)
    finally:
        await metadata.close()


async def test_one_task_refills_a_store_and_finds_unreported_losses(cluster: Cluster) -> None:
    before = await cluster.lose_store()
    for blob in cluster.blobs[::2]:
        cluster.file(blob, 1).unlink()
    assert await cluster.repair() == 1
    assert cluster.contents() == before


async def test_repairs_that_failed_before_the_drive_was_replaced_are_batched_too(cluster: Cluster) -> None:
    before = await cluster.lose_store()
    await cluster.pool.execute(b"UPDATE task SET attempts = mod(id, 5) + 1, last_error = 'no_place'", {})
    assert await cluster.repair() == 1
    assert cluster.contents() == before


async def test_shards_of_a_dead_drive_go_to_a_spare_one(cluster: Cluster) -> None:
    before = await cluster.lose_store()
    (cluster.region.nodes["b"].paths[LOST] / "store.json").unlink()
    assert await cluster.repair(away=LOST) == 1
    for blob in cluster.blobs:
        moved = await RepairRows(cluster.pool).live_blob(blob.id)
        assert moved is not None
        assert cluster.file(moved, SPARE).read_bytes() == before[cluster.file(blob, LOST)]


async def test_corrupt_shards_and_more_urgent_blobs_are_repaired_on_their_own(cluster: Cluster) -> None:
    before = await cluster.lose_store()
    unreported, reported, urgent = cluster.blobs[-3:]
    flip(cluster.file(unreported, next(store for store in unreported.stores if store != LOST)), 500)
    flip(cluster.file(reported, 1), 500)
    await cluster.report(reported, 1, RepairReason.CORRUPT)
    await cluster.report(urgent, priority=0)
    assert await cluster.repair() == 4
    after = cluster.contents()
    for path in (cluster.file(reported, 1), *(cluster.file(blob, LOST) for blob in cluster.blobs)):
        assert after[path] == before[path]


async def test_a_batch_keeps_tasks_and_rows_that_changed_meanwhile(cluster: Cluster) -> None:
    await cluster.lose_store()
    rows, (first, second, *_) = RepairBatchRows(cluster.pool, "test"), cluster.blobs
    tasks = [task for task, _ in await rows.claim_beside(first.id, 1 << 30)]
    await cluster.report(second, 1)
    assert await rows.finish(tasks, tasks) == len(cluster.blobs) - 1
    assert await RepairRows(cluster.pool).move_shards(first, first.stores[::-1])
    assert await rows.move_shards([(blob, blob.stores_after({0: SPARE})) for blob in (first, second)]) == {second.id}
