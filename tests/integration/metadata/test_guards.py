"""Guards of the native API hold in the transaction that writes, and a put with a token happens once."""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from dataclasses import replace
from typing import Any

import pytest

from dataplane.contracts.buckets import BucketRecord, Versioning
from dataplane.contracts.guards import PutBefore, PutToken, RecordedPut, WriteGuards
from dataplane.contracts.objects import NULL_VERSION, DeleteItem, NewVersion
from dataplane.errors import PreconditionFailed, TokenReused
from dataplane.metadata.store import MetadataStore
from dataplane.metadata.versions.preconditions import guards
from tests.support.metadata import assert_consistent, make_bucket, make_inline, rows


def described(bucket: BucketRecord, key: str, metadata: Mapping[str, str]) -> NewVersion:
    new = make_inline(bucket, key)
    return replace(new, attributes=replace(new.attributes, user_metadata=metadata))


async def test_version_and_metadata_guards_are_enforced(store: MetadataStore, regional_url: str) -> None:
    bucket = make_bucket(regional_url)
    await store.set_versioning(bucket.id, Versioning.ENABLED)
    first = await store.put(bucket, described(bucket, "a", {"lease": "1", "by": "ann"}))
    holds = WriteGuards(version_id=first.version_id, user_metadata={"lease": "1"})
    fails: list[Any] = [{"version_id": NULL_VERSION}, {"user_metadata": {"lease": "2"}}, {"user_metadata": {"x": ""}}]
    for guard in fails:
        with pytest.raises(PreconditionFailed):
            await store.put(bucket, make_inline(bucket, "a"), WriteGuards(**guard))
        [refused] = await store.delete(bucket, [DeleteItem("a", conditions=WriteGuards(**guard))])
        assert isinstance(refused, PreconditionFailed)
    await store.put(bucket, make_inline(bucket, "a"), holds)
    for key in ("a", "none"):
        with pytest.raises(PreconditionFailed):
            await store.put(bucket, make_inline(bucket, key), holds)
    assert_consistent(regional_url)


async def test_concurrent_puts_with_one_token_commit_once(store: MetadataStore, regional_url: str) -> None:
    bucket = make_bucket(regional_url)
    once = WriteGuards(if_none_match=True, token=PutToken("t", b"request"))
    tries = [store.put(bucket, make_inline(bucket, "a"), once) for _ in range(8)]
    outcomes = await asyncio.gather(*tries, return_exceptions=True)
    [committed] = [each for each in outcomes if not isinstance(each, BaseException)]
    former = {each.former for each in outcomes if isinstance(each, PutBefore)}
    assert len(former) == 1
    assert former.pop().last_modified == committed.last_modified
    found = await store.previous_put(bucket, PutToken("t", b"request"))
    assert isinstance(found, RecordedPut)
    with pytest.raises(TokenReused):
        await store.previous_put(bucket, PutToken("t", b"another"))
    for key in ("a", "b"):
        with pytest.raises(TokenReused):
            await store.put(bucket, make_inline(bucket, key), WriteGuards(token=PutToken("t", b"another")))
    assert_consistent(regional_url)


async def test_a_token_with_two_keys_at_once_is_refused(store: MetadataStore, regional_url: str) -> None:
    bucket = make_bucket(regional_url)
    tries = [
        store.put(bucket, make_inline(bucket, key), WriteGuards(token=PutToken("t", key.encode())))
        for key in ("a", "b")
    ]
    outcomes = await asyncio.gather(*tries, return_exceptions=True)
    assert sum(isinstance(each, TokenReused) for each in outcomes) == 1
    assert len((await store.list_objects(bucket)).objects) == 1


async def test_later_puts_remove_expired_tokens(
    store: MetadataStore, regional_url: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(guards, "TOKEN_SECONDS", 0.0)
    bucket = make_bucket(regional_url)
    for number in range(12):
        await store.put(bucket, make_inline(bucket, "a"), WriteGuards(token=PutToken(str(number), b"")))
    [(kept,)] = rows(regional_url, "SELECT count(*) FROM put_token WHERE bucket_id = %s", [bucket.id])
    assert kept <= 2


async def test_a_write_can_require_that_no_later_key_has_its_prefix(store: MetadataStore, regional_url: str) -> None:
    bucket = make_bucket(regional_url)
    await store.set_versioning(bucket.id, Versioning.ENABLED)
    guard = WriteGuards(last_in_prefix="log/")
    await store.put(bucket, make_inline(bucket, "log0"))
    for key in ("log/1", "log/3"):
        await store.put(bucket, make_inline(bucket, key), guard)
    with pytest.raises(PreconditionFailed):
        await store.put(bucket, make_inline(bucket, "log/2"), guard)
    await store.delete(bucket, [DeleteItem("log/3")])
    await store.put(bucket, make_inline(bucket, "log/2"), guard)
    assert [each.key for each in (await store.list_objects(bucket)).objects] == ["log/1", "log/2", "log0"]
