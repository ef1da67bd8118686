"""DeleteObject and the spool's expiry on real files."""

from __future__ import annotations

import os
import shutil
from pathlib import Path
from types import SimpleNamespace
from typing import Any
from uuid import uuid4

import pytest
from prometheus_client import REGISTRY

from dataplane.contracts.objects import DeleteItem, ObjectAttributes
from dataplane.jobs.cleanup.completed_uploads import CompletedUploadsJob
from dataplane.jobs.cleanup.delete_bucket import DeleteBucketHandler
from dataplane.jobs.cleanup.delete_object import DeleteObjectHandler, ShardDeletionError
from dataplane.jobs.cleanup.expire_spool import SpoolCleanupJob
from dataplane.jobs.redundancy.repair_blob import RepairHandler
from dataplane.jobs.redundancy.repair_throttle import RepairThrottle
from dataplane.jobs.steward_jobs import node_periodic_jobs, region_periodic_jobs, steward_tasks
from dataplane.jobs.store_metrics import StoreMetricsJob
from dataplane.metadata.journal.journal import Journal
from dataplane.runtime import failpoints
from dataplane.tasks.lease_state import HeldLease
from dataplane.tasks.leased import LeaseManager
from dataplane.tasks.registry import TaskPostponed
from tests.support.doubles.memory_metadata import MemoryMetadata
from tests.support.doubles.memory_tasks import MemoryLeaseRows
from tests.support.engine import MemoryBody, make_stores, running_engine

PLAIN = ObjectAttributes()
DATA = os.urandom(200_000)


async def test_shards_are_deleted_with_the_last_reference(tmp_path: Path) -> None:
    metadata = MemoryMetadata()
    bucket = metadata.bucket()
    async with running_engine(tmp_path, metadata) as engine:
        await engine.objects.put(bucket, "key", MemoryBody(DATA), PLAIN)
        source = await engine.objects.open(bucket, "key")
        await engine.objects.copy(bucket, source, bucket, "copy", PLAIN)
        assert source.blob is not None
        job, payload = DeleteObjectHandler(metadata, engine.stores.transport), {"blob_id": str(source.blob.id)}

        await engine.objects.delete(bucket, [DeleteItem("key")])
        await job.run(payload)
        assert await engine.read_all(await engine.objects.open(bucket, "copy")) == DATA

        await engine.objects.delete(bucket, [DeleteItem("copy")])
        await job.run(payload)
        assert engine.stores.shard_files() == []
        assert metadata.references == {}
        await job.run(payload)


async def test_deleting_an_unknown_blob_succeeds(tmp_path: Path) -> None:
    stores = make_stores(tmp_path, 1)
    await DeleteObjectHandler(MemoryMetadata(), stores.transport).run({"blob_id": str(uuid4())})
    stores.transport.close()


async def test_deletion_is_retried_for_an_unreachable_store(tmp_path: Path) -> None:
    metadata = MemoryMetadata()
    bucket = metadata.bucket()
    async with running_engine(tmp_path, metadata) as engine:
        await engine.objects.put(bucket, "key", MemoryBody(DATA), PLAIN)
        await engine.objects.delete(bucket, [DeleteItem("key")])
        (blob_id,) = metadata.released
        away = engine.stores.paths[2]
        away.rename(tmp_path / "away")
        job = DeleteObjectHandler(metadata, engine.stores.transport)
        with pytest.raises(ShardDeletionError, match="1 of 6 shards"):
            await job.run({"blob_id": str(blob_id)})
        assert metadata.released == [blob_id]
        (tmp_path / "away").rename(away)
        await job.run({"blob_id": str(blob_id)})
        assert engine.stores.shard_files() == []
        assert metadata.released == []


async def test_deletion_interrupted_before_removing_the_row_can_be_retried(tmp_path: Path) -> None:
    metadata = MemoryMetadata()
    bucket = metadata.bucket()
    async with running_engine(tmp_path, metadata) as engine:
        await engine.objects.put(bucket, "key", MemoryBody(DATA), PLAIN)
        await engine.objects.delete(bucket, [DeleteItem("key")])
        (blob_id,) = metadata.released
        job = DeleteObjectHandler(metadata, engine.stores.transport)
        with failpoints.armed("jobs.shards_removed", failpoints.failing(5)), pytest.raises(OSError, match="Input"):
            await job.run({"blob_id": str(blob_id)})
        await job.run({"blob_id": str(blob_id)})
        assert metadata.released == []


def test_deletion_never_gives_up() -> None:
    stores_never_used = None
    kind = DeleteObjectHandler(MemoryMetadata(), stores_never_used, grace_seconds=5.0).task_kind()  # type: ignore[arg-type]
    assert (kind.name, kind.settle_seconds) == ("DeleteObject", 5.0)
    assert kind.retry.after_failure(10_000, 0.0) is not None


async def test_old_temporary_files_expire(tmp_path: Path) -> None:
    stores = make_stores(tmp_path, 2)
    stores.transport.close()
    old, young = stores.paths[0] / "tmp/00/old.0.aa", stores.paths[1] / "tmp/3f/young.1.bb"
    for file in (old, young):
        file.write_bytes(b"half")
    os.utime(old, (1, 1))
    await SpoolCleanupJob({**stores.ids, tmp_path / "not there": "id"}, expire_after_seconds=60.0).run()
    assert (old.exists(), young.exists()) == (False, True)
    ids = stores.ids
    shutil.rmtree(stores.paths[0])
    await SpoolCleanupJob(ids, expire_after_seconds=0.0).run()
    assert not young.exists()


async def test_store_metrics_report_capacity_and_free_space(tmp_path: Path) -> None:
    stores = make_stores(tmp_path, 2)
    job = StoreMetricsJob(stores.transport.spaces)
    await job.run()

    def value(name: str, store: str) -> float | None:
        return REGISTRY.get_sample_value(name, {"store": store})

    total, free = value("anvil_store_capacity_bytes", "1"), value("anvil_store_free_bytes", "1")
    assert total is not None
    assert free is not None
    assert 0 < free <= total
    shutil.rmtree(stores.paths[1])
    await job.run()
    assert value("anvil_store_free_bytes", "2") == 0
    stores.transport.close()


async def test_completed_uploads_are_pruned_in_pages(tmp_path: Path) -> None:
    class Uploads:
        left = 2500
        asked: list[float] = []

        async def prune_completed(self, lease: HeldLease, *, older_than_seconds: float, limit: int) -> int:
            self.asked.append(older_than_seconds)
            gone = min(self.left, limit)
            self.left -= gone
            return gone

    uploads = Uploads()
    await CompletedUploadsJob(uploads).run(HeldLease("forget-uploads", "me", 1, 30.0, 0.0))
    assert uploads.left == 0
    assert uploads.asked == [24 * 3600.0] * 3
    await CompletedUploadsJob(uploads, retention_seconds=60.0).run(HeldLease("forget-uploads", "me", 1, 30.0, 0.0))
    assert uploads.asked[3:] == [60.0]


async def test_uploads_of_a_deleted_bucket_are_aborted_in_turns() -> None:
    class Uploads:
        left = {7: 750}

        async def abort_for_deleted_bucket(self, bucket_id: int, *, limit: int) -> int:
            gone = min(self.left[bucket_id], limit)
            self.left[bucket_id] -= gone
            return gone

    uploads = Uploads()
    with pytest.raises(TaskPostponed):
        await DeleteBucketHandler(uploads).run({"bucket_id": 7})
    assert uploads.left == {7: 250}
    await DeleteBucketHandler(uploads).run({"bucket_id": 7})
    assert uploads.left == {7: 0}


async def test_the_steward_registers_all_tasks_and_periodic_jobs(tmp_path: Path) -> None:
    stores, metadata = make_stores(tmp_path, 1), MemoryMetadata()
    never_asked: Any = None
    repair = RepairHandler(never_asked, stores.transport, dict, RepairThrottle(1.0), bytes_per_second=1.0)
    registry = steward_tasks(DeleteObjectHandler(metadata, stores.transport, grace_seconds=1.0), never_asked, repair)
    assert {(kind.name, kind.settle_seconds) for kind in registry} == {
        ("DeleteObject", 1.0),
        ("DeleteBucket", 0.0),
        ("RepairBlob", 0.0),
    }
    periodic = node_periodic_jobs(stores.transport)
    assert {job.name for job in periodic} == {"expire-spool", "measure-stores"}
    keeper = LeaseManager(MemoryLeaseRows(), "me")
    pool: Any = SimpleNamespace(read=steward_tasks)  # never called
    for seconds, more in ((0.0, set()), (5.0, {"abandoned-uploads"})):
        periodic = region_periodic_jobs(
            pool,
            never_asked,
            keeper,
            journal=Journal(never_asked),
            abandoned_upload_seconds=seconds,
            completed_upload_seconds=40.0,
        )
        always = {"journal", "usage", "open-writers", "forget-uploads", "vectors"}
        assert {job.name for job in periodic} == always | more
        every = {job.name: job.every_seconds for job in periodic}
        assert (every["journal"], every["forget-uploads"]) == (1800.0, 10.0)
    stores.transport.close()
