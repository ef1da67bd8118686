"""What the steward does on the real queue: shards go after their object, not before their grace."""

from __future__ import annotations

import asyncio
import random
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

import psycopg

from dataplane.contracts.buckets import BucketRecord
from dataplane.contracts.objects import DeleteItem, ObjectAttributes
from dataplane.jobs.cleanup.delete_object import DeleteObjectHandler
from dataplane.jobs.redundancy.repair_blob import RepairHandler
from dataplane.jobs.redundancy.repair_throttle import RepairThrottle
from dataplane.jobs.steward_jobs import node_periodic_jobs, steward_tasks
from dataplane.metadata.redundancy.repair_rows import RepairRows
from dataplane.metadata.store import MetadataStore
from dataplane.metadata.tasks.task_rows import TaskRows
from dataplane.metadata.uploads.upload_cleanup import UploadCleanup
from dataplane.tasks.worker import run_tasks
from tests.support.engine import Engine, MemoryBody, running_engine
from tests.support.metadata import make_bucket, rows
from tests.support.postgres import Databases
from tests.support.waiting import until

PLAIN = ObjectAttributes()
DATA = random.Random(1).randbytes(200_000)
NOTE_COMMITS = """
    CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql
        AS 'BEGIN INSERT INTO commits VALUES (pg_current_xact_id()); RETURN NULL; END';
    CREATE TRIGGER note AFTER DELETE ON task FOR EACH ROW EXECUTE FUNCTION note();
    CREATE TRIGGER note AFTER DELETE ON blob FOR EACH ROW EXECUTE FUNCTION note()
    """


@asynccontextmanager
async def engine_and_bucket(
    databases: Databases, root: Path
) -> AsyncIterator[tuple[Engine, MetadataStore, BucketRecord]]:
    bucket = make_bucket(databases.regional_url)
    metadata = MetadataStore(databases.regional_url, pool_size=4)
    await metadata.open()
    try:
        async with running_engine(root, metadata) as engine:
            yield engine, metadata, bucket
    finally:
        await metadata.close()


@asynccontextmanager
async def steward(engine: Engine, metadata: MetadataStore, *, grace_seconds: float) -> AsyncIterator[None]:
    stop = asyncio.Event()
    transport = engine.stores.transport
    working = asyncio.create_task(
        run_tasks(
            TaskRows(metadata.pool, "steward"),
            steward_tasks(
                DeleteObjectHandler(metadata, transport, grace_seconds=grace_seconds),
                UploadCleanup(metadata.pool),
                RepairHandler(
                    RepairRows(metadata.pool), transport, dict, RepairThrottle(1 << 40), bytes_per_second=1 << 40
                ),
            ),
            node_periodic_jobs(transport),
            stop,
        )
    )
    try:
        yield
    finally:
        stop.set()
        await working


def execute(url: str, query: str, parameters: list[str]) -> None:
    with psycopg.connect(url, autocommit=True) as connection:
        connection.execute(query, parameters or None)


async def until_shards(engine: Engine, count: int) -> None:
    await until(lambda: len(engine.stores.shard_files()) == count, f"{count} shards are there")


async def test_replacing_and_deleting_objects_frees_their_shards(databases: Databases, tmp_path: Path) -> None:
    async with engine_and_bucket(databases, tmp_path) as (engine, metadata, bucket):
        for number in range(20):
            await engine.objects.put(bucket, f"key-{number % 5}", MemoryBody(DATA + bytes([number])), PLAIN)
        assert len(engine.stores.shard_files()) == 20 * 6
        async with steward(engine, metadata, grace_seconds=0.0):
            await until_shards(engine, 5 * 6)
            for number in range(5):
                version = await engine.objects.open(bucket, f"key-{number}")
                assert await engine.read_all(version) == DATA + bytes([15 + number])
            await engine.objects.delete(bucket, [DeleteItem(f"key-{number}") for number in range(5)])
            await until_shards(engine, 0)
        assert rows(databases.regional_url, "SELECT (SELECT count(*) FROM blob), count(*) FROM task") == [(0, 0)]


async def test_deletions_share_their_commits_and_a_bad_task_spoils_no_other(
    databases: Databases, tmp_path: Path
) -> None:
    url = databases.regional_url
    async with engine_and_bucket(databases, tmp_path) as (engine, metadata, bucket):
        for number in range(30):
            await engine.objects.put(bucket, str(number), MemoryBody(DATA), PLAIN)
        await engine.objects.delete(bucket, [DeleteItem(str(number)) for number in range(30)])
        execute(url, "INSERT INTO task (kind, payload) VALUES ('DeleteObject', %s)", ['{"blob_id": "nonsense"}'])
        execute(url, "CREATE TABLE commits (id xid8)", [])
        execute(url, NOTE_COMMITS, [])
        async with steward(engine, metadata, grace_seconds=0.0):
            left = "SELECT payload, last_error IS NOT NULL FROM task"
            await until(lambda: rows(url, left) == [({"blob_id": "nonsense"}, True)], "only the bad task is left")
        assert engine.stores.shard_files() == []
        assert rows(url, "SELECT count(DISTINCT id) FROM commits") == [(2,)]


async def test_a_deleted_object_stays_readable_during_the_grace_period(databases: Databases, tmp_path: Path) -> None:
    async with engine_and_bucket(databases, tmp_path) as (engine, metadata, bucket):
        for key in ("old", "young"):
            await engine.objects.put(bucket, key, MemoryBody(DATA), PLAIN)
        old, young = [await engine.objects.open(bucket, key) for key in ("old", "young")]
        assert old.blob is not None
        await engine.objects.delete(bucket, [DeleteItem("old"), DeleteItem("young")])
        execute(
            databases.regional_url,
            "UPDATE task SET due = due - interval '2 hours' WHERE payload ->> 'blob_id' = %s",
            [str(old.blob.id)],
        )
        async with steward(engine, metadata, grace_seconds=3600.0):
            await until_shards(engine, 6)
            assert await engine.read_all(young) == DATA
        assert rows(databases.regional_url, "SELECT attempts FROM task") == [(0,)]


async def test_a_read_that_outlasts_the_grace_keeps_its_shards(databases: Databases, tmp_path: Path) -> None:
    async with engine_and_bucket(databases, tmp_path) as (engine, metadata, bucket):
        for key in ("read", "unread"):
            await engine.objects.put(bucket, key, MemoryBody(DATA), PLAIN)
        version = await engine.objects.open(bucket, "read")
        reading = engine.objects.read(version, 0, version.size)
        pieces = [bytes(await anext(reading))]
        await engine.objects.delete(bucket, [DeleteItem("read"), DeleteItem("unread")])
        execute(databases.regional_url, "UPDATE task SET due = due - interval '2 hours'", [])
        for _ in range(2):
            await engine.objects.protect_active_reads()
        async with steward(engine, metadata, grace_seconds=3600.0):
            await until_shards(engine, 6)
            pieces += [bytes(piece) async for piece in reading]
        assert b"".join(pieces) == DATA


async def test_deletion_is_retried_when_an_unreachable_store_returns(databases: Databases, tmp_path: Path) -> None:
    async with engine_and_bucket(databases, tmp_path) as (engine, metadata, bucket):
        await engine.objects.put(bucket, "key", MemoryBody(DATA), PLAIN)
        away = engine.stores.paths[0]
        away.rename(tmp_path / "away")
        async with steward(engine, metadata, grace_seconds=0.0):
            await engine.objects.delete(bucket, [DeleteItem("key")])
            tried = "SELECT 1 FROM task WHERE last_error LIKE '%1 of 6%'"
            await until(lambda: rows(databases.regional_url, tried), "the deletion was tried")
            assert rows(databases.regional_url, "SELECT count(*) FROM blob") == [(1,)]
            (tmp_path / "away").rename(away)
            await until_shards(engine, 0)
