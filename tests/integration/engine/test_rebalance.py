"""A seventh store comes to six: it gets its part of all shards, nothing else moves, and every object reads on."""

from __future__ import annotations

import random
from collections import Counter
from pathlib import Path

import pytest

from dataplane.contracts.buckets import BucketRecord
from dataplane.contracts.objects import ObjectAttributes
from dataplane.contracts.storage import BlobRecord, StoreCondition
from dataplane.jobs.redundancy.rebalance import RebalanceJob
from dataplane.jobs.redundancy.repair_throttle import RepairThrottle
from dataplane.jobs.scans.pass_names import REBALANCE
from dataplane.jobs.scans.passes import PassRunner
from dataplane.metadata.redundancy.repair_rows import RepairRows
from dataplane.metadata.redundancy.sweep_rows import RepairScanRows
from dataplane.metadata.store import MetadataStore
from dataplane.tasks.leased import LeaseManager
from tests.support.doubles.memory_tasks import MemoryPassRows
from tests.support.engine import Engine, MemoryBody, running_engine
from tests.support.metadata import make_bucket
from tests.support.postgres import Databases

OBJECTS = 70
SIZES = (70_000, 1 << 20, (2 << 20) + 1)


def data_of(number: int) -> bytes:
    return random.Random(number).randbytes(SIZES[number % 3])


async def blobs(engine: Engine, bucket: BucketRecord) -> list[BlobRecord]:
    found = [(await engine.objects.open(bucket, f"k{number}")).blob for number in range(OBJECTS)]
    return [blob for blob in found if blob is not None]


def job(engine: Engine, metadata: MetadataStore, rows: MemoryPassRows) -> RebalanceJob:
    return RebalanceJob(
        RepairScanRows(metadata.pool),
        RepairRows(metadata.pool),
        engine.stores.transport,
        lambda: {record.number: StoreCondition(record) for record in engine.stores.records},
        RepairThrottle(1 << 40),
        passes=PassRunner(rows, LeaseManager(rows, "steward")),
        settle_seconds=0,
    )


@pytest.fixture
def passes() -> MemoryPassRows:
    return MemoryPassRows()


async def test_rebalancing_moves_shards_only_to_the_new_store(
    databases: Databases, tmp_path: Path, passes: MemoryPassRows
) -> None:
    bucket = make_bucket(databases.regional_url)
    metadata = MetadataStore(databases.regional_url, pool_size=4)
    await metadata.open()
    try:
        async with running_engine(tmp_path, metadata) as engine:
            for number in range(OBJECTS):
                await engine.objects.put(bucket, f"k{number}", MemoryBody(data_of(number)), ObjectAttributes())
            before = await blobs(engine, bucket)
            await job(engine, metadata, passes).run()
            assert await blobs(engine, bucket) == before, "six stores were in order"

        async with running_engine(tmp_path, metadata, stores=7) as engine:
            rebalance = job(engine, metadata, passes)
            rebalance.wanted = False
            await rebalance.run()
            assert await blobs(engine, bucket) == before, "it was not to run"
            rebalance.wanted = True
            await rebalance.run()
            after = await blobs(engine, bucket)
            moved = Counter(
                new
                for old_blob, new_blob in zip(before, after, strict=True)
                for old, new in zip(old_blob.stores, new_blob.stores, strict=True)
                if old != new
            )
            assert set(moved) == {7}
            assert OBJECTS * 0.7 < moved[7] < OBJECTS, "six shards of each seventh blob's seven places"
            assert passes.cursor["last"]["counts"] == {"moved": moved[7], "shards": 6 * OBJECTS, "blobs": OBJECTS}
            named = sorted(f"{blob.id}.{index}" for blob in after for index in range(6))
            assert sorted(file.name for file in engine.stores.shard_files()) == named, "no file is left or lost"
            for number in range(OBJECTS):
                assert await engine.read_all(await engine.objects.open(bucket, f"k{number}")) == data_of(number)
            await rebalance.run()
            assert await blobs(engine, bucket) == after
            assert passes.cursor["about"].keys() == {str(number) for number in range(1, 8)}
            assert REBALANCE
    finally:
        await metadata.close()
