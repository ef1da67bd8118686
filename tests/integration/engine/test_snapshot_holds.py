"""Deleted content stays while a metadata snapshot refers to it, unless its stores are short of space."""

from __future__ import annotations

from collections.abc import AsyncIterator
from dataclasses import dataclass, field
from pathlib import Path

import pytest

from dataplane.contracts.buckets import BucketRecord
from dataplane.contracts.objects import DeleteItem
from dataplane.contracts.storage import StoreCondition
from dataplane.jobs.cleanup.delete_object import KIND, DeleteObjectHandler
from dataplane.jobs.cleanup.snapshot_holds import SnapshotHolds
from dataplane.metadata.redundancy.held_blobs import HeldBlobRows
from dataplane.metadata.store import MetadataStore
from dataplane.metadata.tasks.task_rows import TaskRows
from dataplane.tasks.registry import TaskPostponed
from tests.integration.engine.test_steward_work import DATA, PLAIN, engine_and_bucket, execute
from tests.support.engine import Engine, MemoryBody
from tests.support.postgres import Databases

SHARD_BYTES = len(DATA) // 4
TOTAL_BYTES = 20 * SHARD_BYTES


@dataclass
class Bench:
    engine: Engine
    metadata: MetadataStore
    bucket: BucketRecord
    period: tuple[float, float] = (0.0, 0.0)
    conditions: dict[int, StoreCondition] = field(default_factory=dict)

    def start_steward(self, interval_seconds: float = 900) -> None:
        async def period() -> tuple[float, float]:
            return self.period

        rows = HeldBlobRows(self.metadata.pool)
        self.holds = SnapshotHolds(
            rows, period, lambda: self.conditions, grace_seconds=0, interval_seconds=interval_seconds
        )

    async def put(self, *keys: str) -> None:
        for key in keys:
            await self.engine.objects.put(self.bucket, key, MemoryBody(DATA), PLAIN)

    async def delete(self, *keys: str) -> None:
        await self.engine.objects.delete(self.bucket, [DeleteItem(key) for key in keys])

    async def snapshot(self) -> None:
        now = (await self.metadata.pool.now()).timestamp()
        self.period = now, now

    async def set_free_bytes(self, free_bytes: int) -> None:
        store = (await self.engine.stores.transport.writable(0))[0]
        self.conditions = {store.number: StoreCondition(store, free_bytes=free_bytes, total_bytes=TOTAL_BYTES)}

    async def stored_blobs(self) -> int:
        """Run the deletions that are due, and return the number of blobs that still have shards."""
        queue = TaskRows(self.metadata.pool, "steward")
        handler = DeleteObjectHandler(self.metadata, self.engine.stores.transport, snapshots=self.holds)
        tasks = await queue.claim(KIND, 100, 60)
        for task, error in zip(tasks, await handler.run_batch([task.payload for task in tasks]), strict=True):
            if isinstance(error, TaskPostponed):
                await queue.release(task, str(error), error.seconds, priority=error.priority)
            else:
                assert error is None
                await queue.complete(task)
        return len(self.engine.stores.shard_files()) // 6


@pytest.fixture
async def bench(databases: Databases, tmp_path: Path) -> AsyncIterator[Bench]:
    async with engine_and_bucket(databases, tmp_path) as parts:
        bench = Bench(*parts)
        bench.start_steward()
        yield bench


async def test_only_the_content_of_a_snapshot_is_held(bench: Bench) -> None:
    await bench.put("earlier", "deleted", "overwritten")
    await bench.delete("earlier")
    await bench.snapshot()
    await bench.put("later", "overwritten")
    await bench.delete("later", "deleted")
    assert await bench.stored_blobs() == 3

    await bench.snapshot()
    bench.start_steward(interval_seconds=1)
    await bench.holds.run()
    assert await bench.stored_blobs() == 1


async def test_a_nearly_full_store_holds_nothing_but_the_files_of_tables(bench: Bench, databases: Databases) -> None:
    await bench.put("plain", "table")
    await bench.snapshot()
    await bench.set_free_bytes(TOTAL_BYTES // 25)
    hold = "SELECT hold_for_snapshots(ARRAY[blob_id]) FROM object_version WHERE key = %s"
    execute(databases.regional_url, hold, ["table"])
    await bench.delete("plain", "table")
    assert await bench.stored_blobs() == 1


@pytest.mark.parametrize(("free_shards", "left"), [(5, 4), (3, 0)])
async def test_holds_end_when_they_take_more_space_than_is_free(bench: Bench, free_shards: int, left: int) -> None:
    await bench.put(*"abcd")
    await bench.snapshot()
    await bench.delete(*"abcd")
    await bench.set_free_bytes(free_shards * SHARD_BYTES)
    assert await bench.stored_blobs() == 4
    await bench.holds.run()
    assert await bench.stored_blobs() == left
