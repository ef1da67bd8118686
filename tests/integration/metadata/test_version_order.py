"""The versions of a key keep their order and are all listed, despite late replicas and a clock that was ahead."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest

from dataplane.contracts.buckets import BucketRecord, Versioning
from dataplane.contracts.guards import WriteGuards
from dataplane.contracts.objects import DeleteItem, ObjectAttributes, WriteConditions
from dataplane.metadata.listings.inventory import Inventory, InventoryCursor
from dataplane.metadata.listings.version_listing import list_versions
from dataplane.metadata.records.version_ids import new_id
from dataplane.metadata.redundancy.lost_versions import LostVersionRows
from dataplane.metadata.store import MetadataStore
from dataplane.metadata.tasks.kinds import JournalKind
from dataplane.metadata.tiers.awaited_moves import await_restore
from tests.support.metadata import assert_consistent, make_bucket, make_inline, make_joined, make_part, rows

YEAR = timedelta(days=365)


@pytest.fixture
def bucket(regional_url: str) -> BucketRecord:
    return make_bucket(regional_url, Versioning.ENABLED)


async def put(store: MetadataStore, bucket: BucketRecord, count: int = 1) -> list[str]:
    """Write versions, and return their IDs, the newest first."""
    return [(await store.put(bucket, make_inline(bucket, "k"))).version_id or "" for _ in range(count)][::-1]


async def put_replica(store: MetadataStore, bucket: BucketRecord, version_id: str | None = None) -> str:
    version_id = version_id or new_id(datetime.now(UTC) - timedelta(hours=1))
    await store.put(bucket, make_inline(bucket, "k"), WriteGuards(replica_of=version_id))
    return version_id


async def put_in_the_future(store: MetadataStore, bucket: BucketRecord, url: str) -> str:
    """Leave the version that a put writes while the clock is a year ahead."""
    [version_id] = await put(store, bucket)
    moment = datetime.now(UTC) + YEAR
    version_id = version_id and new_id(moment)
    change = "UPDATE object_version SET created = %s, version_id = %s WHERE bucket_id = %s AND is_current RETURNING 1"
    rows(url, change, [moment, version_id, bucket.id])
    return version_id


async def listed(store: MetadataStore, bucket: BucketRecord, after: str | None = None) -> list[str]:
    page = await store.list_versions(bucket, after_key="" if after is None else "k", after_version_id=after)
    return [version.version_id for version in page.versions]


def is_now(moment: datetime) -> bool:
    return abs(datetime.now(UTC) - moment) < timedelta(minutes=5)


async def test_a_listing_continues_although_replicas_arrive_between_its_statements(
    store: MetadataStore, bucket: BucketRecord
) -> None:
    class ReaderBesideReplicas:
        async def read(self, *arguments: Any, **named: Any) -> Sequence[Any]:
            await put_replica(store, bucket)
            return await store.pool.read(*arguments, **named)

    ids = await put(store, bucket, 5)
    reader: Any = ReaderBesideReplicas()
    page = await list_versions(reader, bucket, prefix="", delimiter="", after_key="k", after_version_id=ids[1], limit=3)
    assert [version.version_id for version in page.versions] == ids[2:]


async def test_a_listing_continues_among_versions_of_one_instant(store: MetadataStore, bucket: BucketRecord) -> None:
    moment = datetime.now(UTC)
    ids = sorted([await put_replica(store, bucket, new_id(moment)) for _ in range(3)], reverse=True)
    await store.delete(bucket, [DeleteItem("k", ids[0])])
    assert await listed(store, bucket, after=ids[0]) == ids[1:]
    await store.delete(bucket, [DeleteItem("k", each) for each in ids[1:]])


@pytest.mark.parametrize("deletes", [False, True])
async def test_a_scan_sees_each_version_once_although_replicas_arrive_between_its_pages(
    store: MetadataStore, bucket: BucketRecord, deletes: bool
) -> None:
    ids, place = await put(store, bucket, 7), None
    seen: list[str] = []
    while len(seen) < len(ids) and (page := await Inventory(store.pool).versions(bucket.id, place=place, limit=2)):
        seen += [version.version_id for version in page]
        place = InventoryCursor.after(page[-1])
        await put_replica(store, bucket)
        assert await Inventory(store.pool).reload(page[0]) is not None
        if deletes:
            await store.delete(bucket, [DeleteItem("k", page[-1].version_id)])
    assert seen[: len(ids)] == ids


async def test_a_renumbered_version_stays_lost_and_keeps_its_awaited_event(
    store: MetadataStore, bucket: BucketRecord, regional_url: str
) -> None:
    await put(store, bucket)
    [before] = await Inventory(store.pool).versions(bucket.id)
    await LostVersionRows(store.pool).add({before.row_id: bucket.id}, (), "read")
    await store.pool.transaction(lambda connection: await_restore(connection, before.row_id), what="a restore")
    await put_replica(store, bucket)
    after = await Inventory(store.pool).reload(before)
    assert after is not None and after.row_id != before.row_id
    assert list((await LostVersionRows(store.pool).read()).listed) == [after.row_id]
    awaited = rows(regional_url, "SELECT key, payload -> 'row_id' FROM task WHERE kind = 'ReportMove'")
    assert awaited == [(f"{after.row_id}/{JournalKind.RESTORED:d}", after.row_id)]


@pytest.mark.parametrize("versioning", list(Versioning))
@pytest.mark.parametrize("in_parts", [False, True])
async def test_a_write_after_one_from_the_future_gets_its_true_date(
    store: MetadataStore, regional_url: str, versioning: Versioning, in_parts: bool
) -> None:
    bucket = make_bucket(regional_url, versioning)
    await put_in_the_future(store, bucket, regional_url)
    conditions = WriteConditions(if_match="*")
    if in_parts:
        upload = await store.create_upload(bucket, "k", ObjectAttributes())
        new = make_joined(bucket, "k", (await store.put_part(bucket, upload.upload_id, make_part(1)),))
        await store.complete_upload(bucket, upload.upload_id, new, conditions)
    else:
        await store.put(bucket, new := make_inline(bucket, "k"), conditions)
    [current] = (await store.list_objects(bucket)).objects
    assert current.etag == new.etag and is_now(current.last_modified)
    assert_consistent(regional_url)


@pytest.mark.parametrize("arrival", [(0, 1, 2, 3), (3, 2, 1, 0), (1, 3, 0, 2), (2, 1, 0, 3)])
async def test_replicas_keep_the_order_of_versions_around_one_from_the_future(
    store: MetadataStore, bucket: BucketRecord, regional_url: str, arrival: tuple[int, ...]
) -> None:
    ids = await put(store, bucket)
    ids.insert(0, await put_in_the_future(store, bucket, regional_url))
    ids[:0] = await put(store, bucket, 2)
    target = make_bucket(regional_url, Versioning.ENABLED)
    for place in arrival:
        await put_replica(store, target, ids[place])
    assert await listed(store, bucket) == await listed(store, target) == ids
    assert is_now((await store.list_objects(target)).objects[0].last_modified)

    await store.delete(bucket, [DeleteItem("k", ids[1])])
    assert await listed(store, bucket, after=ids[1]) == ids[2:]
    assert_consistent(regional_url)


async def test_ids_keep_the_order_across_a_suspension(
    store: MetadataStore, bucket: BucketRecord, regional_url: str
) -> None:
    future = await put_in_the_future(store, bucket, regional_url)
    for versioning in (Versioning.SUSPENDED, Versioning.ENABLED):
        await store.set_versioning(bucket.id, versioning)
        [latest] = await put(store, bucket)
    assert await listed(store, bucket) == [latest, "", future]
    assert latest > future
