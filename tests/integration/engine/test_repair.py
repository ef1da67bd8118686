"""From a damaged shard to a good one, over the real queue: what reads find and writes owe is repaired, once."""

from __future__ import annotations

import asyncio
import random
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass
from pathlib import Path

import psycopg

from dataplane.contracts.buckets import BucketRecord
from dataplane.contracts.objects import DeleteItem, ObjectAttributes
from dataplane.contracts.seals import CustomerKey
from dataplane.contracts.storage import BlobRecord, RepairReason
from dataplane.jobs.redundancy.repair_blob import RepairHandler
from dataplane.jobs.redundancy.repair_queue import RepairQueue
from dataplane.jobs.redundancy.repair_throttle import RepairThrottle
from dataplane.metadata.database.pool import MetadataPool
from dataplane.metadata.redundancy.repair_rows import RepairRows
from dataplane.metadata.store import MetadataStore
from dataplane.metadata.tasks.task_rows import TaskRows
from dataplane.runtime.failpoints import armed, failing, on_hit
from dataplane.shards.maintenance.inspect import ShardState, inspect_shard
from dataplane.tasks.registry import TaskRegistry
from dataplane.tasks.rules import PollInterval
from dataplane.tasks.worker import TaskWorker
from tests.support.crashes.damage import DAMAGE, shard_file
from tests.support.engine import Engine, MemoryBody, running_engine
from tests.support.metadata import make_bucket, rows
from tests.support.postgres import Databases
from tests.support.waiting import until

PLAIN = ObjectAttributes()
DATA = random.Random(5).randbytes((3 << 20) + 5)
RATE = 1 << 40


@dataclass
class World:
    engine: Engine
    bucket: BucketRecord
    url: str
    pool: MetadataPool
    repairs: RepairRows
    queue: RepairQueue

    async def put(self, key: str) -> BlobRecord:
        await self.engine.objects.put(self.bucket, key, MemoryBody(DATA), PLAIN)
        blob = (await self.engine.objects.open(self.bucket, key)).blob
        assert blob is not None
        return blob

    async def read(self, key: str) -> None:
        assert await self.engine.read_all(await self.engine.objects.open(self.bucket, key)) == DATA

    def tasks(self) -> list[dict[str, str]]:
        return [row[0]["shards"] for row in rows(self.url, "SELECT payload FROM task WHERE kind = 'RepairBlob'")]

    async def states(self, blob: BlobRecord) -> list[ShardState]:
        transport = self.engine.stores.transport
        return [(await inspect_shard(transport, blob, index, full=True)).state for index in range(6)]

    @asynccontextmanager
    async def steward(self) -> AsyncIterator[None]:
        stop = asyncio.Event()
        job = RepairHandler(
            self.repairs, self.engine.stores.transport, dict, RepairThrottle(RATE), bytes_per_second=RATE
        )
        worker = TaskWorker(
            TaskRows(self.pool, "steward"),
            TaskRegistry([job.task_kind()]),
            pacing=lambda: PollInterval(0.01, 0.05),
        )
        working = asyncio.create_task(worker.run(stop))
        try:
            yield
        finally:
            stop.set()
            await working

    async def until_repaired(self) -> None:
        await self.queue.flush()
        async with self.steward():
            await until(lambda: not self.tasks(), "every repair is done")


@asynccontextmanager
async def world_on(databases: Databases, root: Path) -> AsyncIterator[World]:
    bucket = make_bucket(databases.regional_url)
    metadata = MetadataStore(databases.regional_url, pool_size=4)
    await metadata.open()
    repairs = RepairRows(metadata.pool)
    queue = RepairQueue(repairs, gather_seconds=0.01)

    def report(blob: BlobRecord, index: int, reason: RepairReason) -> None:
        queue.report(blob.id, index, reason, parity=blob.profile.m)

    try:
        async with running_engine(root, metadata) as engine:
            engine.reader.on_damage = report
            yield World(engine, bucket, databases.regional_url, metadata.pool, repairs, queue)
    finally:
        await queue.close()
        await metadata.close()


async def test_damage_found_by_reads_is_repaired_once(databases: Databases, tmp_path: Path) -> None:
    async with world_on(databases, tmp_path) as world:
        blob = await world.put("key")
        shard_file(world.engine.stores, blob, 0).unlink()
        DAMAGE["last byte"](shard_file(world.engine.stores, blob, 2), blob)
        for _ in range(5):
            await world.read("key")
        await world.queue.flush()
        assert world.tasks() == [{"0": "missing", "2": "corrupt"}]
        assert rows(world.url, "SELECT priority FROM task WHERE kind = 'RepairBlob'") == [(0,)], "no spare is left"
        await world.until_repaired()
        assert await world.states(blob) == [ShardState.GOOD] * 6
        await world.read("key")
        await world.queue.flush()
        assert world.tasks() == [], "nothing is reported any more"


async def test_a_read_queues_no_repair_for_an_unreachable_store(databases: Databases, tmp_path: Path) -> None:
    async with world_on(databases, tmp_path) as world:
        blob = await world.put("key")
        away = world.engine.stores.paths[blob.stores[1] - 1]
        away.rename(away.with_name("away"))
        await world.read("key")
        await world.queue.flush()
        assert world.tasks() == []
        away.with_name("away").rename(away)


async def test_a_shard_that_fails_during_a_write_is_repaired_later(databases: Databases, tmp_path: Path) -> None:
    async with world_on(databases, tmp_path) as world:
        # Six shards take the first segment; the ninth append is one of the second segment.
        with armed("shards.appended", on_hit(9, failing(5))):
            blob = await world.put("key")
        (owed,) = world.tasks()
        assert set(owed.values()) == {"owed"}
        (index,) = (int(name) for name in owed)
        assert not shard_file(world.engine.stores, blob, index).exists()
        await world.read("key")
        await world.until_repaired()
        assert await world.states(blob) == [ShardState.GOOD] * 6


async def test_a_shard_that_fails_during_a_part_upload_is_repaired_later(databases: Databases, tmp_path: Path) -> None:
    async with world_on(databases, tmp_path) as world:
        objects = world.engine.objects
        upload = await objects.create_upload(world.bucket, "joined", PLAIN)
        with armed("shards.appended", on_hit(9, failing(5))):
            part = await objects.upload_part(world.bucket, "joined", upload.upload_id, 1, MemoryBody(DATA))
        (owed,) = world.tasks()
        assert set(owed.values()) == {"owed"}
        await world.until_repaired()
        assert await world.states(part.blob) == [ShardState.GOOD] * 6


async def test_sse_c_objects_are_repaired_without_their_key(databases: Databases, tmp_path: Path) -> None:
    key = CustomerKey(b"c" * 32, "")
    async with world_on(databases, tmp_path) as world:
        objects = world.engine.objects
        seal = objects.seals.make(key, world.bucket, "key")
        await objects.put(world.bucket, "key", MemoryBody(DATA), ObjectAttributes(seal=seal))
        version = await objects.open(world.bucket, "key")
        assert version.blob is not None
        shard_file(world.engine.stores, version.blob, 0).unlink()
        DAMAGE["last byte"](shard_file(world.engine.stores, version.blob, 3), version.blob)
        unlocked = objects.seals.unlock(version, key)
        assert await world.engine.read_all(unlocked) == DATA
        await world.until_repaired()
        assert await world.states(version.blob) == [ShardState.GOOD] * 6
        assert await world.engine.read_all(unlocked) == DATA


async def test_a_deleted_object_needs_no_repair(databases: Databases, tmp_path: Path) -> None:
    async with world_on(databases, tmp_path) as world:
        blob = await world.put("key")
        shard_file(world.engine.stores, blob, 0).unlink()
        await world.read("key")
        await world.engine.objects.delete(world.bucket, [DeleteItem("key")])
        await world.until_repaired()
        assert not shard_file(world.engine.stores, blob, 0).exists()


async def test_blobs_with_the_least_redundancy_are_repaired_first(databases: Databases, tmp_path: Path) -> None:
    async with world_on(databases, tmp_path) as world:
        one, two = await world.put("one"), await world.put("two")
        shard_file(world.engine.stores, one, 0).unlink()
        for index in (1, 4):
            shard_file(world.engine.stores, two, index).unlink()
        world.queue.report(one.id, 0, RepairReason.MISSING, parity=2)
        for index in (1, 4):
            world.queue.report(two.id, index, RepairReason.MISSING, parity=2)
        await world.queue.flush()
        claimed = await TaskRows(world.pool, "steward").claim("RepairBlob", 1, 60.0)
        assert [task.payload["blob_id"] for task in claimed] == [str(two.id)]
        with psycopg.connect(world.url, autocommit=True) as connection:
            connection.execute("UPDATE task SET due = now(), holder = NULL")
        await world.until_repaired()
        assert await world.states(one) == await world.states(two) == [ShardState.GOOD] * 6
