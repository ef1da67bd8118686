"""Rows as repair changes them: by compare and set, merged tasks, pages of the blobs of a store."""

from __future__ import annotations

from collections.abc import AsyncIterator
from dataclasses import replace

import pytest

from dataplane.contracts.objects import DeleteItem
from dataplane.contracts.storage import BlobRecord, RepairReason
from dataplane.jobs.redundancy.repair_queue import RepairRequest
from dataplane.metadata.database.pool import MetadataPool
from dataplane.metadata.redundancy.repair_rows import RepairRows
from dataplane.metadata.store import MetadataStore
from tests.support.metadata import make_blob, make_bucket, make_sharded, rows


@pytest.fixture
async def repairs(regional_url: str) -> AsyncIterator[RepairRows]:
    pool = MetadataPool(regional_url, size=2)
    await pool.open()
    yield RepairRows(pool)
    await pool.close()


async def put(store: MetadataStore, regional_url: str, blob: BlobRecord) -> None:
    bucket = make_bucket(regional_url)
    await store.put(bucket, make_sharded(bucket, "key", blob))


async def test_a_shard_moves_by_compare_and_set(store: MetadataStore, repairs: RepairRows, regional_url: str) -> None:
    blob = make_blob()
    await put(store, regional_url, blob)
    assert await repairs.live_blob(blob.id) == blob
    assert await repairs.move_shards(blob, (3, 7, 4, 5, 9, 2))
    moved = replace(blob, stores=(3, 7, 4, 5, 9, 2))
    assert await repairs.live_blob(blob.id) == moved
    # Who still has the old row is refused.
    assert not await repairs.move_shards(blob, (3, 1, 4, 5, 9, 8))
    assert await repairs.live_blob(blob.id) == moved


async def test_a_dying_blob_is_left_alone(store: MetadataStore, repairs: RepairRows, regional_url: str) -> None:
    blob, bucket = make_blob(), make_bucket(regional_url)
    await store.put(bucket, make_sharded(bucket, "key", blob))
    await store.delete(bucket, [DeleteItem("key")])
    assert await repairs.live_blob(blob.id) is None
    assert not await repairs.move_shards(blob, (3, 7, 4, 5, 9, 2))


async def test_requests_for_one_blob_become_one_task(repairs: RepairRows, regional_url: str) -> None:
    blob_id = make_blob().id
    await repairs.request_repairs([RepairRequest(blob_id, {0: RepairReason.MISSING}, 1)])
    await repairs.request_repairs([RepairRequest(blob_id, {4: RepairReason.CORRUPT, 0: RepairReason.CORRUPT}, 0)])
    found = rows(regional_url, "SELECT payload, key, priority FROM task WHERE key = %s", [str(blob_id)])
    shards = {"0": "corrupt", "4": "corrupt"}
    assert found == [({"blob_id": str(blob_id), "shards": shards}, str(blob_id), 0)]
    waiting = await repairs.waiting_shards()
    assert waiting[RepairReason.CORRUPT] >= 2
    rows(regional_url, "DELETE FROM task WHERE key = %s RETURNING id", [str(blob_id)])
    assert (await repairs.waiting_shards()).get(RepairReason.CORRUPT, 0) == waiting[RepairReason.CORRUPT] - 2


async def test_tasks_of_an_older_form_do_not_disturb_the_count(repairs: RepairRows, regional_url: str) -> None:
    await repairs.request_repairs([RepairRequest(make_blob().id, {0: RepairReason.MISSING}, 1)])
    before = await repairs.waiting_shards()
    assert before[RepairReason.MISSING]
    rows(
        regional_url,
        """INSERT INTO task (kind, payload) VALUES ('RepairBlob', '{"blob_id": "x", "shards": [1]}') RETURNING id""",
    )
    assert await repairs.waiting_shards() == before
