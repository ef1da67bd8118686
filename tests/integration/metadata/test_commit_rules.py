"""The rules of a commit hold in PostgreSQL, and in the test double on which the unit tests rely."""

from __future__ import annotations

from dataclasses import dataclass, replace
from datetime import UTC, datetime, timedelta
from functools import partial
from typing import Any

import pytest

from dataplane.contracts.buckets import BucketRecord, DefaultRetention, LockMode, Retention, Versioning
from dataplane.contracts.guards import PutBefore, PutToken, WriteGuards
from dataplane.contracts.objects import NULL_VERSION, DeleteItem, DeleteResult, ObjectAttributes, WriteConditions
from dataplane.errors import (
    InvalidPart,
    NoSuchBucket,
    NoSuchKey,
    NoSuchUpload,
    ObjectLocked,
    OperationAborted,
    PreconditionFailed,
    TokenReused,
)
from dataplane.metadata.store import MetadataStore
from tests.support.doubles.memory_metadata import MemoryMetadata
from tests.support.metadata import make_blob, make_bucket, make_inline, make_joined, make_part, make_sharded

TOMORROW = datetime.now(UTC).replace(microsecond=0) + timedelta(days=1)
in_every_bucket = pytest.mark.parametrize("versioning", Versioning, ids=lambda each: each.name)


@dataclass
class Subject:
    store: MetadataStore | MemoryMetadata
    bucket: BucketRecord

    async def set_versioning(self, versioning: Versioning) -> None:
        if versioning is not Versioning.UNVERSIONED:
            await self.store.set_versioning(self.bucket.id, versioning)

    async def enable_lock(self, default: DefaultRetention | None = None) -> None:
        await self.set_versioning(Versioning.ENABLED)
        await self.store.set_object_lock(self.bucket.id, default)

    async def put(self, etag: str, conditions: WriteConditions | None = None, **attributes: Any) -> str | None:
        new = make_inline(self.bucket, "key", attributes=ObjectAttributes(**attributes), etag=etag)
        return (await self.store.put(self.bucket, new, conditions or WriteConditions())).version_id

    async def delete(self, version_id: str | None = None, key: str = "key", **fields: Any) -> Any:
        [outcome] = await self.store.delete(self.bucket, [DeleteItem(key, version_id, **fields)])
        return outcome

    async def history(self) -> list[str]:
        """Return the ETags of all versions, newest first, after checking that only the newest is current."""
        versions = (await self.store.list_versions(self.bucket)).versions
        assert [each.is_current for each in versions] == [place == 0 for place in range(len(versions))]
        return ["marker" if each.delete_marker else each.etag for each in versions]


@pytest.fixture(params=["postgres", "double"])
def subject(request: pytest.FixtureRequest, store: MetadataStore, regional_url: str) -> Subject:
    if request.param == "postgres":
        return Subject(store, make_bucket(regional_url))
    double = MemoryMetadata()
    return Subject(double, double.bucket())


async def test_an_unversioned_bucket_keeps_one_version(subject: Subject) -> None:
    assert [await subject.put("a"), await subject.put("b")] == [None, None]
    assert await subject.history() == ["b"]
    assert [(await subject.delete()).existed for _ in range(2)] == [True, False]
    assert await subject.history() == []


async def test_removing_the_current_version_uncovers_the_next(subject: Subject) -> None:
    await subject.put("null")
    await subject.set_versioning(Versioning.ENABLED)
    first, second = await subject.put("a"), await subject.put("b")
    marker = await subject.delete()
    assert await subject.history() == ["marker", "b", "a", "null"]
    assert await subject.delete(first) == DeleteResult(first)
    assert await subject.delete(marker.version_id) == DeleteResult(marker.version_id, delete_marker=True)
    assert await subject.history() == ["b", "null"]
    await subject.delete(second)
    assert await subject.history() == ["null"]
    assert not (await subject.delete(second)).existed


async def test_a_suspended_bucket_replaces_only_the_null_version(subject: Subject) -> None:
    await subject.put("null")
    await subject.set_versioning(Versioning.ENABLED)
    await subject.put("a")
    await subject.set_versioning(Versioning.SUSPENDED)
    assert await subject.put("b") == NULL_VERSION
    assert await subject.history() == ["b", "a"]
    assert await subject.delete() == DeleteResult(NULL_VERSION, delete_marker=True)
    assert await subject.history() == ["marker", "a"]


@in_every_bucket
async def test_conditions_of_a_put(subject: Subject, versioning: Versioning) -> None:
    await subject.set_versioning(versioning)
    for _ in ("never written", "deleted"):
        with pytest.raises(NoSuchKey):
            await subject.put("refused", WriteConditions(if_match="a"))
        await subject.put("a", WriteConditions(if_none_match=True))
        for failing in ({"if_none_match": True}, {"if_none_match_etag": "a"}, {"if_match": "other"}):
            with pytest.raises(PreconditionFailed):
                await subject.put("refused", WriteConditions(**failing))
        await subject.put("b", WriteConditions(if_match="a"))
        await subject.put("c", WriteConditions(if_match="*"))
        assert (await subject.history())[0] == "c"
        await subject.delete()
    assert "refused" not in await subject.history()


@in_every_bucket
async def test_conditions_of_a_delete(subject: Subject, versioning: Versioning) -> None:
    await subject.set_versioning(versioning)
    await subject.put("a")
    for failing in ({"if_match": "other"}, {"if_match_size": 5}, {"if_match_last_modified": TOMORROW}):
        assert isinstance(await subject.delete(conditions=WriteConditions(**failing)), PreconditionFailed)
    assert await subject.history() == ["a"]
    assert (await subject.delete(conditions=WriteConditions(if_match="a", if_match_size=4))).existed
    history = await subject.history()
    await subject.delete(conditions=WriteConditions(if_match="a"))
    assert await subject.history() == history


async def test_guards_apply_to_the_current_version(subject: Subject) -> None:
    await subject.set_versioning(Versioning.ENABLED)
    old, current = await subject.put("a"), await subject.put("b", user_metadata={"lease": "1"})
    for failing in (WriteGuards(version_id=old), WriteGuards(user_metadata={"lease": "2"})):
        with pytest.raises(PreconditionFailed):
            await subject.put("refused", failing)
        assert isinstance(await subject.delete(conditions=failing), PreconditionFailed)
    await subject.put("c", WriteGuards(version_id=current, user_metadata={"lease": "1"}))
    assert await subject.history() == ["c", "b", "a"]


async def test_a_put_with_a_token_happens_once(subject: Subject) -> None:
    await subject.put("a", WriteGuards(token=PutToken("token", b"request")))
    with pytest.raises(PutBefore):
        await subject.put("b", WriteGuards(token=PutToken("token", b"request")))
    with pytest.raises(TokenReused):
        await subject.put("c", WriteGuards(token=PutToken("token", b"another")))
    assert await subject.history() == ["a"]


@pytest.mark.parametrize(
    ("lock", "can_be_bypassed"),
    [
        ({"legal_hold": True}, False),
        ({"retain_until": TOMORROW, "lock_mode": "COMPLIANCE"}, False),
        ({"retain_until": TOMORROW, "lock_mode": "GOVERNANCE"}, True),
    ],
)
async def test_a_locked_version_is_only_hidden(subject: Subject, lock: dict[str, Any], can_be_bypassed: bool) -> None:
    await subject.enable_lock()
    locked = await subject.put("a", **lock)
    assert isinstance(await subject.delete(locked), ObjectLocked)
    await subject.delete()
    assert await subject.history() == ["marker", "a"]
    await subject.delete(locked, bypass_governance=True)
    assert await subject.history() == (["marker"] if can_be_bypassed else ["marker", "a"])


async def test_the_default_retention_applies_unless_the_put_has_its_own(subject: Subject) -> None:
    await subject.enable_lock(DefaultRetention(LockMode.COMPLIANCE, days=2))
    by_default, own = await subject.put("a"), await subject.put("b", retain_until=TOMORROW, lock_mode="GOVERNANCE")
    assert isinstance(await subject.delete(by_default, bypass_governance=True), ObjectLocked)
    assert await subject.delete(own, bypass_governance=True) == DeleteResult(own)


async def test_a_retention_can_only_be_extended(subject: Subject) -> None:
    await subject.enable_lock()
    await subject.put("a", retain_until=TOMORROW, lock_mode="COMPLIANCE")
    later = TOMORROW + timedelta(days=1)
    retain = partial(subject.store.put_retention, subject.bucket, "key", None, bypass_governance=True)
    await retain(Retention(LockMode.COMPLIANCE, later))
    for weaker in (None, Retention(LockMode.COMPLIANCE, TOMORROW), Retention(LockMode.GOVERNANCE, later)):
        with pytest.raises(ObjectLocked):
            await retain(weaker)


async def test_a_blob_is_released_with_its_last_version(subject: Subject) -> None:
    store, bucket, blob = subject.store, subject.bucket, make_blob()
    await store.put(bucket, make_sharded(bucket, "key", blob))
    await store.put(bucket, make_sharded(bucket, "copy", blob, shared=True))
    await subject.put("overwritten")
    assert await store.released_blobs([blob.id]) == []
    await subject.delete(key="copy")
    assert [each.id for each in await store.released_blobs([blob.id])] == [blob.id]
    with pytest.raises(OperationAborted):
        await store.put(bucket, make_sharded(bucket, "key", blob, shared=True))
    assert await subject.history() == ["overwritten"]


@in_every_bucket
async def test_an_upload_is_completed_once(subject: Subject, versioning: Versioning) -> None:
    await subject.set_versioning(versioning)
    await subject.put("a")
    store, bucket = subject.store, subject.bucket
    upload = (await store.create_upload(bucket, "key", ObjectAttributes(), None, None)).upload_id
    replaced, kept, unlisted = [await store.put_part(bucket, upload, make_part(number)) for number in (1, 1, 2)]
    with pytest.raises(InvalidPart):
        await store.complete_upload(bucket, upload, make_joined(bucket, "key", (replaced,)))
    joined = make_joined(bucket, "key", (kept,))
    with pytest.raises(PreconditionFailed):
        await store.complete_upload(bucket, upload, joined, WriteConditions(if_none_match=True))
    committed = await store.complete_upload(bucket, upload, joined)
    assert await store.complete_upload(bucket, upload, joined) == committed
    assert (await subject.history()).count(joined.etag) == 1
    released = await store.released_blobs([part.blob.id for part in (replaced, kept, unlisted)])
    assert {each.id for each in released} == {replaced.blob.id, unlisted.blob.id}
    with pytest.raises(NoSuchUpload):
        await store.put_part(bucket, upload, make_part(3))


async def test_a_missing_bucket_takes_no_change(subject: Subject) -> None:
    subject.bucket = replace(subject.bucket, id=2**40)
    with pytest.raises(NoSuchBucket):
        await subject.put("a")
    assert isinstance(await subject.delete(), NoSuchBucket)
