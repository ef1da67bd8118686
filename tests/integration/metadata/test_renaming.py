"""Renames: the row moves with all that it refers to, once, and against every other writer."""

from __future__ import annotations

import asyncio
import random

import pytest

from dataplane.contracts.buckets import BucketRecord, Versioning
from dataplane.contracts.objects import DeleteItem, ReadConditions, RenameRequest
from dataplane.errors import (
    DomainError,
    NoSuchKey,
    OperationAborted,
    PreconditionFailed,
    TokenReused,
    VersioningUnwanted,
)
from dataplane.metadata.store import MetadataStore
from dataplane.metadata.versions import renaming
from tests.support.metadata import (
    assert_consistent,
    make_bucket,
    make_inline,
    make_joined,
    make_part,
    make_sharded,
    rows,
)


async def order(store: MetadataStore, bucket: BucketRecord, old: str, new: str, **more: object) -> RenameRequest:
    source = await store.lookup(bucket, old, content=False)
    if source is None:
        raise NoSuchKey(old)
    return RenameRequest(source, new, **more)  # type: ignore[arg-type]


async def test_all_that_belongs_to_an_object_goes_along(store: MetadataStore, regional_url: str) -> None:
    bucket = make_bucket(regional_url)
    joined = make_joined(bucket, "joined", (make_part(1), make_part(2)))
    for new in (make_inline(bucket, "inline"), make_sharded(bucket, "sharded"), joined):
        await store.put(bucket, new)
        before = await store.lookup(bucket, new.key)
        await store.rename(bucket, await order(store, bucket, new.key, f"{new.key}/moved"))
        assert await store.lookup(bucket, new.key) is None
        after = await store.lookup(bucket, f"{new.key}/moved")
        assert before is not None
        assert after is not None
        assert (after.last_modified, after.inline, after.blob, after.parts) == (
            before.last_modified,
            before.inline,
            before.blob,
            before.parts,
        )
    assert_consistent(regional_url)


async def test_what_had_the_key_is_given_back(store: MetadataStore, regional_url: str) -> None:
    bucket = make_bucket(regional_url)
    await store.put(bucket, make_joined(bucket, "to", (make_part(1), make_part(2))))
    await store.put(bucket, make_inline(bucket, "from", b"12345"))
    await store.rename(bucket, await order(store, bucket, "from", "to"))
    assert [each.key for each in (await store.list_objects(bucket)).objects] == ["to"]
    assert_consistent(regional_url)
    events = rows(
        regional_url,
        "SELECT key, kind, bytes_delta FROM journal WHERE bucket_id = %s ORDER BY id DESC LIMIT 2",
        [bucket.id],
    )
    assert events == [("from", 3, -5), ("to", 9, 5 - (10 << 20))]


@pytest.mark.parametrize("versioning", [Versioning.ENABLED, Versioning.SUSPENDED])
async def test_versions_stay_where_they_are(store: MetadataStore, regional_url: str, versioning: Versioning) -> None:
    bucket = make_bucket(regional_url, versioning)
    await store.put(bucket, make_inline(bucket, "from"))
    with pytest.raises(VersioningUnwanted):
        await store.rename(bucket, await order(store, bucket, "from", "to"))


async def test_a_condition_that_fails_changes_nothing(store: MetadataStore, regional_url: str) -> None:
    bucket = make_bucket(regional_url)
    await store.put(bucket, make_inline(bucket, "from"))
    await store.put(bucket, make_inline(bucket, "to", etag="there"))
    nothing_there = ReadConditions(if_none_match=("*",))
    with pytest.raises(PreconditionFailed):
        await store.rename(bucket, await order(store, bucket, "from", "to", conditions=nothing_there, token="t"))
    assert len((await store.list_objects(bucket)).objects) == 2
    # Its token was not used up: the same request may succeed later.
    await store.delete(bucket, [DeleteItem("to")])
    await store.rename(bucket, await order(store, bucket, "from", "to", conditions=nothing_there, token="t"))


async def test_another_object_in_the_place_of_the_source_stays(store: MetadataStore, regional_url: str) -> None:
    bucket = make_bucket(regional_url)
    await store.put(bucket, make_inline(bucket, "from"))
    wanted = await order(store, bucket, "from", "to")
    await store.put(bucket, make_inline(bucket, "from"))
    with pytest.raises(OperationAborted):
        await store.rename(bucket, wanted)
    await store.delete(bucket, [DeleteItem("from")])
    with pytest.raises(NoSuchKey):
        await store.rename(bucket, wanted)


async def test_a_token_counts_once(
    store: MetadataStore, other_store: MetadataStore, regional_url: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    bucket = make_bucket(regional_url)
    await store.put(bucket, make_inline(bucket, "from"))
    wanted = await order(store, bucket, "from", "to", token="once", request=b"from to")
    await asyncio.gather(*(each.rename(bucket, wanted) for each in [store, other_store] * 4))
    await store.put(bucket, make_inline(bucket, "from"))
    assert await store.was_renamed(bucket, "once", b"from to")
    assert not await store.was_renamed(bucket, "other", b"from to")
    with pytest.raises(TokenReused):
        await store.was_renamed(bucket, "once", b"something else")
    with pytest.raises(TokenReused):
        await store.rename(bucket, await order(store, bucket, "from", "to", token="once", request=b"something else"))
    monkeypatch.setattr(renaming, "TOKEN_SECONDS", -1.0)
    await store.rename(bucket, await order(store, bucket, "from", "to", token="later"))
    assert not await store.was_renamed(bucket, "once", b"from to")


async def test_nothing_is_lost_between_all_kinds_of_writers(
    store: MetadataStore, other_store: MetadataStore, regional_url: str
) -> None:
    """Objects are passed around five keys while they are put and deleted."""
    bucket = make_bucket(regional_url)
    chance = random.Random(4)
    keys = [f"k{number}" for number in range(5)]

    async def write(each: MetadataStore) -> None:
        for _ in range(60):
            old, new = chance.choice(keys), chance.choice(keys)
            try:
                match chance.randrange(4):
                    case 0:
                        await each.put(bucket, make_inline(bucket, old))
                    case 1:
                        await each.put(bucket, make_sharded(bucket, old))
                    case 2:
                        await each.rename(bucket, await order(each, bucket, old, new))
                    case _:
                        await each.delete(bucket, [DeleteItem(old)])
            except NoSuchKey, OperationAborted:
                pass

    outcomes = await asyncio.gather(*(write(each) for each in [store, other_store] * 4), return_exceptions=True)
    assert not [each for each in outcomes if isinstance(each, DomainError | Exception)], outcomes
    assert_consistent(regional_url)
