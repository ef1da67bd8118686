"""Rows for the sweeps: found in bunches and pages; an id that is barred never gets a row, whoever comes first."""

from __future__ import annotations

import asyncio
import uuid
from uuid import UUID

import psycopg
import pytest

from dataplane.contracts.objects import DeleteItem
from dataplane.errors import OperationAborted
from dataplane.metadata.redundancy.sweep_rows import KnownBlob, RepairScanRows
from dataplane.metadata.store import MetadataStore
from tests.support.metadata import assert_consistent, make_blob, make_bucket, make_joined, make_part, make_sharded, rows
from tests.support.postgres import Databases
from tests.support.waiting import until


@pytest.fixture
def regional_url(databases: Databases) -> str:
    """A database of its own for each test: pages go over all blobs."""
    return databases.regional_url


async def test_blobs_are_found_with_their_references(store: MetadataStore, regional_url: str) -> None:
    healing, bucket = RepairScanRows(store.pool), make_bucket(regional_url)
    live, dead = make_blob(), make_blob()
    await store.put(bucket, make_sharded(bucket, "live", live))
    await store.put(bucket, make_sharded(bucket, "dead", dead))
    await store.delete(bucket, [DeleteItem("dead")])
    found = await healing.blobs([live.id, dead.id, uuid.uuid4()])
    assert found == {live.id: KnownBlob(live, 1), dead.id: KnownBlob(dead, 0)}
    assert await healing.blobs([]) == {}
    assert found[live.id].names(live.stores[5], 5)
    assert not found[live.id].names(live.stores[5], 4)
    assert not found[live.id].names(live.stores[5], 6)


async def test_pages_go_over_all_blobs_once(store: MetadataStore, regional_url: str) -> None:
    healing, bucket = RepairScanRows(store.pool), make_bucket(regional_url)
    blobs = [make_blob() for _ in range(23)]
    for number, blob in enumerate(blobs):
        await store.put(bucket, make_sharded(bucket, f"key-{number}", blob))
    seen: list[UUID] = []
    after: UUID | None = None
    while page := await healing.page(after, 5):
        assert len(page) <= 5
        seen += [known.blob.id for known in page]
        after = seen[-1]
    assert seen == sorted(blob.id for blob in blobs)


async def test_a_commit_finds_a_barred_id_taken(store: MetadataStore, regional_url: str) -> None:
    healing, bucket = RepairScanRows(store.pool), make_bucket(regional_url)
    old, late, part = make_blob(), make_blob(), make_part(1)
    await store.put(bucket, make_sharded(bucket, "key", old))
    assert await healing.bar([late.id, part.blob.id], keep_seconds=60) == {late.id, part.blob.id}
    for new in (make_sharded(bucket, "key", late), make_joined(bucket, "key", (part,))):
        with pytest.raises(OperationAborted):
            await store.put(bucket, new)
    version = await store.lookup(bucket, "key")
    assert version is not None
    assert version.blob == old, "what was there before stays"
    assert_consistent(regional_url)


async def test_a_known_id_cannot_be_barred(store: MetadataStore, regional_url: str) -> None:
    healing, bucket, blob = RepairScanRows(store.pool), make_bucket(regional_url), make_blob()
    await store.put(bucket, make_sharded(bucket, "key", blob))
    unknown = uuid.uuid4()
    assert await healing.bar([blob.id, unknown], keep_seconds=60) == {unknown}
    assert await healing.bar([blob.id, unknown], keep_seconds=60) == frozenset()
    assert (await healing.blobs([blob.id]))[blob.id].refs == 1


async def test_barring_waits_for_a_commit_under_way(store: MetadataStore, regional_url: str) -> None:
    healing, blob_id = RepairScanRows(store.pool), uuid.uuid4()
    with psycopg.connect(regional_url) as writer:
        writer.execute(
            "INSERT INTO blob (id, size, segment_bytes, k, m, stores) VALUES (%s, 1, 1, 1, 0, '{1}')", [blob_id]
        )
        assert await healing.blobs([blob_id]) == {}, "nobody sees it before its commit"
        barring = asyncio.create_task(healing.bar([blob_id], keep_seconds=60))
        await until(lambda: rows(regional_url, "SELECT 1 FROM pg_locks WHERE NOT granted"), "the barring waits")
        writer.commit()
        assert await barring == frozenset()


async def test_barred_ids_are_forgotten_in_time(store: MetadataStore, regional_url: str) -> None:
    healing, blob_id = RepairScanRows(store.pool), uuid.uuid4()
    await healing.bar([blob_id], keep_seconds=7200)
    query = "SELECT kind, payload, key, due > now() + interval '1 hour' FROM task"
    assert rows(regional_url, query) == [("DeleteObject", {"blob_id": str(blob_id)}, str(blob_id), True)]
    [released] = await store.released_blobs([blob_id])
    assert released.stores == ()
    await store.delete_blob_rows([blob_id])
    assert rows(regional_url, "SELECT count(*) FROM blob") == [(0,)]


async def test_dead_blobs_get_the_task_they_lack(store: MetadataStore, regional_url: str) -> None:
    healing, bucket = RepairScanRows(store.pool), make_bucket(regional_url)
    live, dead, lost = make_blob(), make_blob(), make_blob()
    for blob in (live, dead, lost):
        await store.put(bucket, make_sharded(bucket, str(blob.id), blob))
    await store.delete(bucket, [DeleteItem(str(dead.id)), DeleteItem(str(lost.id))])
    with psycopg.connect(regional_url, autocommit=True) as connection:
        connection.execute("DELETE FROM task WHERE key = %s", [str(lost.id)])
    assert await healing.requeue_deletion([live.id, dead.id, lost.id]) == 1
    assert await healing.requeue_deletion([live.id, dead.id, lost.id]) == 0
    assert_consistent(regional_url)


async def test_waiting_repairs_are_counted_up_to_a_limit(store: MetadataStore, regional_url: str) -> None:
    healing = RepairScanRows(store.pool)
    assert await healing.waiting_repairs(10) == 0
    with psycopg.connect(regional_url, autocommit=True) as connection:
        connection.execute("INSERT INTO task (kind, payload) SELECT 'RepairBlob', '{}' FROM generate_series(1, 7)")
        connection.execute("INSERT INTO task (kind, payload, dead) VALUES ('RepairBlob', '{}', true)")
        connection.execute("INSERT INTO task (kind, payload) VALUES ('DeleteObject', '{}')")
    assert await healing.waiting_repairs(10) == 7
    assert await healing.waiting_repairs(5) == 5
