"""Uploads that nobody finishes: ended whole, one by one, under the lease, never while somebody goes on with them."""

from __future__ import annotations

import asyncio

import psycopg
import pytest

from dataplane.contracts.buckets import BucketRecord
from dataplane.contracts.objects import ObjectAttributes, UploadRecord
from dataplane.errors import NoSuchUpload
from dataplane.jobs.cleanup.abandoned_uploads import AbandonedUploadsJob
from dataplane.jobs.cleanup.delete_bucket import DeleteBucketHandler
from dataplane.metadata.store import MetadataStore
from dataplane.metadata.tasks.lease_guard import LeaseLostError
from dataplane.metadata.uploads.upload_cleanup import UploadCleanup
from dataplane.runtime import failpoints
from tests.support.metadata import assert_consistent, make_bucket, make_joined, make_part, rows, take_lease

PLAIN = ObjectAttributes()
IDLE_SECONDS = 3600.0


async def upload_of(store: MetadataStore, bucket: BucketRecord, key: str, parts: int = 2) -> UploadRecord:
    upload = await store.create_upload(bucket, key, PLAIN)
    for number in range(1, parts + 1):
        await store.put_part(bucket, upload.upload_id, make_part(number))
    return upload


def age(regional_url: str, upload: UploadRecord, *, parts: bool = True) -> None:
    with psycopg.connect(regional_url, autocommit=True) as connection:
        [(row_id,)] = connection.execute(
            "UPDATE upload SET created = created - interval '2 hours' WHERE upload_id = %s RETURNING id",
            [upload.upload_id],
        ).fetchall()
        if parts:
            connection.execute(
                "UPDATE upload_part SET created = created - interval '2 hours' WHERE upload_row_id = %s", [row_id]
            )


async def open_keys(store: MetadataStore, bucket: BucketRecord) -> list[str]:
    return [upload.key for upload in (await store.list_uploads(bucket)).uploads]


async def test_only_abandoned_uploads_are_aborted(store: MetadataStore, regional_url: str) -> None:
    bucket = make_bucket(regional_url)
    young = await upload_of(store, bucket, "young")
    going_on = await upload_of(store, bucket, "going on")
    age(regional_url, going_on)
    await store.put_part(bucket, going_on.upload_id, make_part(7))
    empty, full = await upload_of(store, bucket, "empty", 0), await upload_of(store, bucket, "full", 3)
    completed = await upload_of(store, bucket, "completed", 0)
    part = await store.put_part(bucket, completed.upload_id, make_part(1))
    await store.complete_upload(bucket, completed.upload_id, make_joined(bucket, "completed", (part,)))
    for each in (empty, full, completed):
        age(regional_url, each)
    before = rows(regional_url, "SELECT count(*) FROM task WHERE kind = 'DeleteObject'")[0][0]
    job = AbandonedUploadsJob(UploadCleanup(store.pool), IDLE_SECONDS)
    await job.run(take_lease(regional_url, "abandoned-uploads"))
    assert await open_keys(store, bucket) == ["going on", "young"]
    assert rows(regional_url, "SELECT count(*) FROM task WHERE kind = 'DeleteObject'") == [(before + 3,)]
    with pytest.raises(NoSuchUpload):
        await store.put_part(bucket, full.upload_id, make_part(4))
    await store.put_part(bucket, young.upload_id, make_part(3))
    assert (await store.lookup(bucket, "completed")) is not None
    assert_consistent(regional_url)


async def test_many_are_aborted_page_by_page(
    store: MetadataStore, regional_url: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("dataplane.jobs.cleanup.abandoned_uploads.BATCH_SIZE", 3)
    bucket = make_bucket(regional_url)
    for number in range(10):
        upload = await upload_of(store, bucket, f"k{number}", 1)
        age(regional_url, upload, parts=number % 2 == 0)
    await AbandonedUploadsJob(UploadCleanup(store.pool), IDLE_SECONDS).run(
        take_lease(regional_url, "abandoned-uploads")
    )
    assert await open_keys(store, bucket) == [f"k{number}" for number in range(1, 10, 2)]


async def test_without_the_lease_nothing_is_aborted(store: MetadataStore, regional_url: str) -> None:
    bucket = make_bucket(regional_url)
    age(regional_url, await upload_of(store, bucket, "k"))
    lost = take_lease(regional_url, "abandoned-uploads")
    take_lease(regional_url, "abandoned-uploads")
    with pytest.raises(LeaseLostError):
        await AbandonedUploadsJob(UploadCleanup(store.pool), IDLE_SECONDS).run(lost)
    assert await open_keys(store, bucket) == ["k"]


async def test_a_part_that_comes_in_time_wins(
    store: MetadataStore, other_store: MetadataStore, regional_url: str
) -> None:
    """Either the part is kept and the upload goes on, or the part is refused: never an acknowledged part gone."""
    bucket = make_bucket(regional_url)
    job = AbandonedUploadsJob(UploadCleanup(store.pool), IDLE_SECONDS)
    lease = take_lease(regional_url, "abandoned-uploads")
    for turn in range(20):
        upload = await upload_of(store, bucket, f"k{turn}", 1)
        age(regional_url, upload)
        kept, _ = await asyncio.gather(
            other_store.put_part(bucket, upload.upload_id, make_part(2)), job.run(lease), return_exceptions=True
        )
        is_open = f"k{turn}" in await open_keys(store, bucket)
        assert is_open != isinstance(kept, NoSuchUpload), kept
    assert_consistent(regional_url)


async def test_a_living_bucket_keeps_its_uploads(store: MetadataStore, regional_url: str) -> None:
    bucket = make_bucket(regional_url)
    await upload_of(store, bucket, "k")
    await DeleteBucketHandler(UploadCleanup(store.pool)).run({"bucket_id": bucket.id})
    assert await open_keys(store, bucket) == ["k"]


async def test_the_end_of_a_retired_bucket_survives_failures(store: MetadataStore, regional_url: str) -> None:
    bucket = make_bucket(regional_url)
    for number in range(5):
        await upload_of(store, bucket, f"k{number}")
    with psycopg.connect(regional_url, autocommit=True) as connection:
        connection.execute("UPDATE bucket_state SET deleted = true WHERE bucket_id = %s", [bucket.id])
    job = DeleteBucketHandler(UploadCleanup(store.pool))
    failing_once = failpoints.on_hit(3, failpoints.failing(5))
    with failpoints.armed("metadata.before_commit", failing_once), pytest.raises(OSError, match="Input"):
        await job.run({"bucket_id": bucket.id})
    assert 0 < len(await open_keys(store, bucket)) < 5
    await job.run({"bucket_id": bucket.id})
    assert await open_keys(store, bucket) == []
    left = "SELECT count(*) FROM upload_part p JOIN upload u ON u.id = p.upload_row_id WHERE u.bucket_id = %s"
    assert rows(regional_url, left, [bucket.id]) == [(0,)]
    assert_consistent(regional_url)
