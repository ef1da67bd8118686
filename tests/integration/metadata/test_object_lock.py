"""Object lock in the regional metadata: who may change a retention, what new versions get, what outlives what."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta

import pytest

from dataplane.contracts.buckets import BucketRecord, DefaultRetention, LockMode, Retention, Versioning
from dataplane.contracts.objects import (
    NULL_VERSION,
    DeleteItem,
    DeleteResult,
    NewVersion,
    ObjectAttributes,
    ObjectVersion,
)
from dataplane.errors import (
    MarkerNotAllowed,
    NoSuchBucket,
    NoSuchKey,
    NoSuchVersion,
    ObjectLockDisabled,
    ObjectLocked,
    VersioningImmutable,
    VersioningRequired,
)
from dataplane.metadata.store import MetadataStore
from dataplane.metadata.tasks.kinds import JournalKind
from tests.support.metadata import assert_consistent, make_bucket, make_inline, make_joined, make_part, rows

GOVERNANCE, COMPLIANCE = LockMode.GOVERNANCE, LockMode.COMPLIANCE
NOW = datetime.now(UTC).replace(microsecond=0)
TOMORROW, LATER = NOW + timedelta(days=1), NOW + timedelta(days=2)
YESTERDAY = NOW - timedelta(days=1)


@pytest.fixture
def bucket(regional_url: str) -> BucketRecord:
    return make_bucket(regional_url, Versioning.ENABLED, object_lock=True)


async def found(store: MetadataStore, bucket: BucketRecord, version_id: str | None = None) -> ObjectVersion:
    version = (
        await store.lookup(bucket, "k") if version_id is None else await store.lookup_version(bucket, "k", version_id)
    )
    assert version is not None
    return version


@pytest.mark.parametrize(
    ("before", "after", "changed", "changed_with_bypass"),
    [
        (None, Retention(GOVERNANCE, TOMORROW), True, True),
        (None, None, True, True),
        (Retention(COMPLIANCE, YESTERDAY), Retention(GOVERNANCE, TOMORROW), True, True),
        (Retention(COMPLIANCE, YESTERDAY), None, True, True),
        (Retention(GOVERNANCE, TOMORROW), Retention(GOVERNANCE, TOMORROW), True, True),
        (Retention(GOVERNANCE, TOMORROW), Retention(GOVERNANCE, LATER), True, True),
        (Retention(GOVERNANCE, LATER), Retention(GOVERNANCE, TOMORROW), False, True),
        (Retention(GOVERNANCE, TOMORROW), Retention(COMPLIANCE, LATER), False, True),
        (Retention(GOVERNANCE, TOMORROW), None, False, True),
        (Retention(COMPLIANCE, TOMORROW), Retention(COMPLIANCE, LATER), True, True),
        (Retention(COMPLIANCE, LATER), Retention(COMPLIANCE, TOMORROW), False, False),
        (Retention(COMPLIANCE, TOMORROW), Retention(GOVERNANCE, LATER), False, False),
        (Retention(COMPLIANCE, TOMORROW), None, False, False),
    ],
)
@pytest.mark.parametrize("bypass", [False, True])
async def test_a_retention_that_binds_is_only_prolonged(  # noqa: PLR0917  one row of a table
    store: MetadataStore,
    bucket: BucketRecord,
    before: Retention | None,
    after: Retention | None,
    changed: bool,
    changed_with_bypass: bool,
    bypass: bool,
) -> None:
    attributes = ObjectAttributes()
    if before is not None:
        attributes = ObjectAttributes(retain_until=before.until, lock_mode=before.mode)
    await store.put(bucket, make_inline(bucket, "k", attributes=attributes))
    if changed_with_bypass if bypass else changed:
        await store.put_retention(bucket, "k", None, after, bypass_governance=bypass)
        expected = after
    else:
        with pytest.raises(ObjectLocked):
            await store.put_retention(bucket, "k", None, after, bypass_governance=bypass)
        expected = before
    version = await found(store, bucket)
    assert (version.lock_mode, version.retain_until) == ((expected.mode, expected.until) if expected else ("", None))


async def test_a_legal_hold_stands_beside_the_retention(
    store: MetadataStore, bucket: BucketRecord, regional_url: str
) -> None:
    committed = await store.put(bucket, make_inline(bucket, "k"))
    assert committed.version_id
    assert (await found(store, bucket)).legal_hold is None
    await store.put_legal_hold(bucket, "k", committed.version_id, on=True)
    await store.put_retention(bucket, "k", committed.version_id, Retention(GOVERNANCE, TOMORROW))
    item = DeleteItem("k", committed.version_id, bypass_governance=True)
    [outcome] = await store.delete(bucket, [item])
    assert isinstance(outcome, ObjectLocked)
    await store.put_legal_hold(bucket, "k", None, on=False)
    version = await found(store, bucket)
    assert (version.legal_hold, version.lock_mode, version.retain_until) == (False, GOVERNANCE, TOMORROW)
    [outcome] = await store.delete(bucket, [DeleteItem("k", committed.version_id)])
    assert isinstance(outcome, ObjectLocked)
    [outcome] = await store.delete(bucket, [item])
    assert isinstance(outcome, DeleteResult)
    kinds = rows(regional_url, "SELECT kind FROM journal WHERE bucket_id = %s ORDER BY id", [bucket.id])
    assert [JournalKind(kind) for (kind,) in kinds] == [
        JournalKind.PUT, JournalKind.LOCK, JournalKind.LOCK, JournalKind.LOCK, JournalKind.DELETE,
    ]  # fmt: skip
    assert_consistent(regional_url)


async def test_locks_of_what_cannot_have_one(store: MetadataStore, bucket: BucketRecord, regional_url: str) -> None:
    retention = Retention(GOVERNANCE, TOMORROW)
    with pytest.raises(NoSuchKey):
        await store.put_retention(bucket, "k", None, retention)
    with pytest.raises(NoSuchVersion):
        await store.put_legal_hold(bucket, "k", NULL_VERSION, on=True)
    await store.put(bucket, make_inline(bucket, "k"))
    [marker] = await store.delete(bucket, [DeleteItem("k")])
    assert isinstance(marker, DeleteResult)
    with pytest.raises(MarkerNotAllowed):
        await store.put_legal_hold(bucket, "k", marker.version_id, on=True)
    plain = make_bucket(regional_url, Versioning.ENABLED)
    await store.put(plain, make_inline(plain, "k"))
    with pytest.raises(ObjectLockDisabled):
        await store.put_retention(plain, "k", None, retention)
    with pytest.raises(ObjectLockDisabled):
        await store.put_legal_hold(plain, "k", None, on=True)


def joined(bucket: BucketRecord) -> NewVersion:
    return make_joined(bucket, "k", (make_part(1),))


async def test_every_way_to_write_gives_the_default_retention(
    store: MetadataStore, bucket: BucketRecord, regional_url: str
) -> None:
    """A batch, a transaction of its own, a copy and an upload in parts; markers get none."""
    await store.set_object_lock(bucket.id, DefaultRetention(COMPLIANCE, days=3))
    started = datetime.now(UTC)
    version_ids = [
        (await store.put(bucket, make_inline(bucket, "k"))).version_id,
        (await store.put(bucket, joined(bucket))).version_id,
    ]
    whole = await found(store, bucket)
    copy = make_joined(bucket, "k", whole.parts, shared=True)
    version_ids.append((await store.put(bucket, copy)).version_id)
    upload = await store.create_upload(bucket, "k", ObjectAttributes())
    part = await store.put_part(bucket, upload.upload_id, make_part(1))
    completed = await store.complete_upload(bucket, upload.upload_id, make_joined(bucket, "k", (part,)))
    version_ids.append(completed.version_id)
    for version_id in version_ids:
        version = await found(store, bucket, version_id)
        assert version.lock_mode == COMPLIANCE
        assert version.retain_until is not None and version.retain_until.microsecond == 0
        assert started <= version.retain_until - timedelta(days=3) <= datetime.now(UTC) + timedelta(seconds=1)
        [outcome] = await store.delete(bucket, [DeleteItem("k", version_id, bypass_governance=True)])
        assert isinstance(outcome, ObjectLocked)
    [marker] = await store.delete(bucket, [DeleteItem("k")])
    assert isinstance(marker, DeleteResult)
    [outcome] = await store.delete(bucket, [DeleteItem("k", marker.version_id)])
    assert isinstance(outcome, DeleteResult)
    assert_consistent(regional_url)


async def test_a_retention_of_its_own_comes_before_the_default(store: MetadataStore, bucket: BucketRecord) -> None:
    await store.set_object_lock(bucket.id, DefaultRetention(COMPLIANCE, years=1))
    attributes = ObjectAttributes(retain_until=TOMORROW, lock_mode=GOVERNANCE)
    await store.put(bucket, make_inline(bucket, "k", attributes=attributes))
    version = await found(store, bucket)
    assert (version.lock_mode, version.retain_until) == (GOVERNANCE, TOMORROW)
    await store.put(bucket, make_inline(bucket, "k", attributes=ObjectAttributes(legal_hold=True)))
    version = await found(store, bucket)
    assert (version.lock_mode, version.legal_hold) == (COMPLIANCE, True)
    await store.set_object_lock(bucket.id, None)
    await store.put(bucket, make_inline(bucket, "k"))
    assert (await found(store, bucket)).retain_until is None


async def test_object_lock_is_enabled_only_where_versioning_is(store: MetadataStore, regional_url: str) -> None:
    default = DefaultRetention(GOVERNANCE, days=1)
    bucket = make_bucket(regional_url)
    await store.put(bucket, make_inline(bucket, "k"))
    with pytest.raises(VersioningRequired):
        await store.set_object_lock(bucket.id, default)
    await store.set_versioning(bucket.id, Versioning.SUSPENDED)
    with pytest.raises(VersioningRequired):
        await store.set_object_lock(bucket.id, default)
    await store.set_versioning(bucket.id, Versioning.ENABLED)
    await store.set_object_lock(bucket.id, default)
    state = await store.bucket_state(bucket.id)
    assert state is not None and (state.object_lock, state.default_retention) == (True, default)
    with pytest.raises(VersioningImmutable):
        await store.set_versioning(bucket.id, Versioning.SUSPENDED)
    with pytest.raises(NoSuchBucket):
        await store.set_object_lock(-1, default)
    # What was there before is a null version now: it can be locked, and nothing overwrites it.
    await store.put_retention(bucket, "k", NULL_VERSION, Retention(COMPLIANCE, TOMORROW))
    await store.put(bucket, make_inline(bucket, "k"))
    [outcome] = await store.delete(bucket, [DeleteItem("k", NULL_VERSION, bypass_governance=True)])
    assert isinstance(outcome, ObjectLocked)
