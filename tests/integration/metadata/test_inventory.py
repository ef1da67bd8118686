"""The walk over everything a bucket holds: complete, in order, in pages of any size."""

from __future__ import annotations

import pytest

from dataplane.contracts.buckets import BucketRecord, Versioning
from dataplane.contracts.objects import DeleteItem, ObjectAttributes, ObjectVersion
from dataplane.metadata.listings.inventory import Inventory, InventoryCursor
from dataplane.metadata.store import MetadataStore
from tests.support.metadata import make_bucket, make_inline, make_joined, make_part, make_sharded, rows


async def walked(
    store: MetadataStore, bucket: BucketRecord, *, prefix: str = "", limit: int = 64
) -> list[ObjectVersion]:
    inventory = Inventory(store.pool)
    found: list[ObjectVersion] = []
    place = None
    while page := await inventory.versions(bucket.id, prefix=prefix, place=place, limit=limit):
        found += page
        place = InventoryCursor.after(page[-1])
    return found


async def filled(store: MetadataStore, bucket: BucketRecord) -> list[tuple[str, int]]:
    """(key, row id) of versions in keys with one, several and marked versions; what the table itself says."""
    for key in ("a", "b", "b/1", "b/1", "b/1", "b/2", "b\U0010ffff", "c", "é"):
        await store.put(bucket, make_inline(bucket, key, key.encode()))
    await store.put(bucket, make_sharded(bucket, "b/2"))
    await store.delete(bucket, [DeleteItem("b/1"), DeleteItem("c")])
    return rows_of(store, bucket)


def rows_of(store: MetadataStore, bucket: BucketRecord) -> list[tuple[str, int]]:
    url = store.pool._pool.conninfo
    return [
        (key, row_id)
        for key, row_id in rows(
            str(url), "SELECT key, id FROM object_version WHERE bucket_id = %s ORDER BY key, id DESC", [bucket.id]
        )
    ]


@pytest.mark.parametrize("limit", [1, 2, 3, 64])
@pytest.mark.parametrize("versioning", list(Versioning))
async def test_walk_finds_every_version_once(
    store: MetadataStore, regional_url: str, versioning: Versioning, limit: int
) -> None:
    bucket = make_bucket(regional_url, versioning)
    other = make_bucket(regional_url, versioning)
    await store.put(other, make_inline(other, "b/1"))
    expected = await filled(store, bucket)
    assert [(each.key, each.row_id) for each in await walked(store, bucket, limit=limit)] == expected
    below = [(key, row_id) for key, row_id in expected if key.startswith("b/")]
    assert below
    assert [(each.key, each.row_id) for each in await walked(store, bucket, prefix="b/", limit=limit)] == below
    assert await walked(store, bucket, prefix="nothing") == []


async def test_walk_brings_bodies_blobs_and_parts(store: MetadataStore, regional_url: str) -> None:
    bucket = make_bucket(regional_url)
    sharded = make_sharded(bucket, "blob")
    await store.put(bucket, sharded)
    await store.put(bucket, make_inline(bucket, "inline", b"body"))
    upload = await store.create_upload(bucket, "parts", ObjectAttributes())
    parts = tuple(make_part(number) for number in (1, 2, 7))
    for part in parts:
        await store.put_part(bucket, upload.upload_id, part)
    await store.complete_upload(bucket, upload.upload_id, make_joined(bucket, "parts", parts))

    blob, inline, joined = await walked(store, bucket)
    assert blob.blob == sharded.blob
    assert inline.inline is not None
    assert inline.inline.data == b"body"
    inventory = Inventory(store.pool)
    found = await inventory.parts(joined.row_id, limit=2)
    found += await inventory.parts(joined.row_id, after_number=found[-1].number, limit=2)
    assert [(part.number, part.etag, part.blob) for part in found] == [(p.number, p.etag, p.blob) for p in parts]
    assert await inventory.parts(joined.row_id, after_number=7) == []


async def test_second_look_says_what_became_of_a_row(store: MetadataStore, regional_url: str) -> None:
    bucket = make_bucket(regional_url)
    inventory = Inventory(store.pool)
    first = make_sharded(bucket, "key")
    await store.put(bucket, first)
    assert first.blob is not None
    [seen] = await walked(store, bucket)
    assert await inventory.version(bucket.id, seen.row_id) == seen
    assert await inventory.blob(first.blob.id) == first.blob

    await store.put(bucket, make_inline(bucket, "key", b"else"))
    now = await inventory.version(bucket.id, seen.row_id)
    assert now is not None
    assert now.blob is None
    assert await inventory.blob(first.blob.id) is None, "nothing refers to it any more"

    await store.delete(bucket, [DeleteItem("key")])
    assert await inventory.version(bucket.id, seen.row_id) is None
