"""Uploads from creation to completion or abortion, and what becomes of the blobs of their parts."""

from __future__ import annotations

import asyncio
from dataclasses import replace

import pytest

from dataplane.contracts.buckets import BucketRecord, Versioning
from dataplane.contracts.checksums import Checksum, ChecksumAlgorithm, ChecksumType
from dataplane.contracts.objects import ObjectAttributes, ObjectHeaders, PartRecord, WriteConditions
from dataplane.errors import ChangedSince, InvalidPart, NoSuchUpload, OperationAborted, PreconditionFailed
from dataplane.metadata.store import MetadataStore
from dataplane.metadata.tasks.kinds import JournalKind
from dataplane.metadata.uploads.upload_cleanup import UploadCleanup
from dataplane.ports import MAX_OFFSET, Portion
from tests.support.metadata import (
    assert_consistent,
    make_blob,
    make_bucket,
    make_inline,
    make_joined,
    make_part,
    rows,
    take_lease,
)

ATTRIBUTES = ObjectAttributes(ObjectHeaders("video/mp4", cache_control="max-age=1"), {"k": "v"}, {"t": "1"}, owner="me")


@pytest.fixture(params=list(Versioning))
def bucket(request: pytest.FixtureRequest, regional_url: str) -> BucketRecord:
    return make_bucket(regional_url, request.param)


async def test_an_upload_comes_back_as_it_was_announced(store: MetadataStore, bucket: BucketRecord) -> None:
    made = await store.create_upload(bucket, "k", ATTRIBUTES, ChecksumAlgorithm.CRC32C, ChecksumType.COMPOSITE)
    assert made.attributes == ATTRIBUTES
    assert await store.upload(bucket, "k", made.upload_id) == made
    assert (await store.list_uploads(bucket)).uploads == (made,)
    with pytest.raises(NoSuchUpload):
        await store.upload(bucket, "other key", made.upload_id)


async def test_parts_are_kept_replaced_and_listed_in_order(
    store: MetadataStore, bucket: BucketRecord, regional_url: str
) -> None:
    upload = await store.create_upload(bucket, "k", ATTRIBUTES)
    checksum = Checksum(ChecksumAlgorithm.CRC32, "AAAAAA==")
    kept: dict[int, PartRecord] = {}
    for number in (9, 2, 10_000, 2):
        part = make_part(number)
        part = PartRecord(number, part.size, part.etag, part.blob, checksum)
        kept[number] = await store.put_part(bucket, upload.upload_id, part)
    page = await store.list_parts(bucket, upload.upload_id, limit=2)
    assert (page.parts, page.next_number) == ((kept[2], kept[9]), 9)
    page = await store.list_parts(bucket, upload.upload_id, after=9, limit=2)
    assert (page.parts, page.next_number) == ((kept[10_000],), None)
    assert rows(regional_url, "SELECT count(*) FROM task WHERE kind = 'DeleteObject'")[0][0] >= 1
    assert_consistent(regional_url)


async def test_completion_keeps_the_named_parts_and_gives_back_the_others(
    store: MetadataStore, bucket: BucketRecord, regional_url: str
) -> None:
    await store.put(bucket, make_inline(bucket, "k"))
    upload = await store.create_upload(bucket, "k", ATTRIBUTES)
    parts = [await store.put_part(bucket, upload.upload_id, make_part(number)) for number in (1, 2, 3)]
    chosen = (parts[0], parts[2])
    new = make_joined(bucket, "k", chosen)
    committed = await store.complete_upload(bucket, upload.upload_id, new)
    found = await store.lookup(bucket, "k")
    assert found is not None
    assert (found.parts, found.part_count, found.etag, found.size) == (chosen, 2, new.etag, new.size)
    assert found.last_modified == committed.last_modified
    assert rows(regional_url, "SELECT refs FROM blob WHERE id = %s", [parts[1].blob.id]) == [(0,)]
    assert not (await store.list_uploads(bucket)).uploads
    kinds = rows(regional_url, "SELECT kind FROM journal WHERE bucket_id = %s ORDER BY id", [bucket.id])
    assert kinds == [(JournalKind.PUT,), (JournalKind.COMPLETE_UPLOAD,)]
    assert_consistent(regional_url)


async def test_a_repeated_completion_answers_the_same(
    store: MetadataStore, bucket: BucketRecord, regional_url: str
) -> None:
    upload = await store.create_upload(bucket, "k", ATTRIBUTES)
    part = await store.put_part(bucket, upload.upload_id, make_part(1))
    new = make_joined(bucket, "k", (part,))
    first, second = await asyncio.gather(
        store.complete_upload(bucket, upload.upload_id, new), store.complete_upload(bucket, upload.upload_id, new)
    )
    again = await store.complete_upload(bucket, upload.upload_id, make_joined(bucket, "k", (), etag=new.etag))
    assert first == second == again
    with pytest.raises(NoSuchUpload):
        await store.complete_upload(bucket, upload.upload_id, make_joined(bucket, "k", (), etag="another"))
    for late in (
        store.put_part(bucket, upload.upload_id, make_part(2)),
        store.list_parts(bucket, upload.upload_id),
        store.abort_upload(bucket, upload.upload_id),
        store.upload(bucket, "k", upload.upload_id),
    ):
        with pytest.raises(NoSuchUpload):
            await late
    lease = take_lease(regional_url, "forget-uploads")
    assert await UploadCleanup(store.pool).prune_completed(lease, older_than_seconds=0, limit=10)
    with pytest.raises(NoSuchUpload):
        await store.complete_upload(bucket, upload.upload_id, new)
    assert_consistent(regional_url)


async def test_a_part_that_was_replaced_meanwhile_cannot_be_used(
    store: MetadataStore, bucket: BucketRecord, regional_url: str
) -> None:
    upload = await store.create_upload(bucket, "k", ATTRIBUTES)
    old = await store.put_part(bucket, upload.upload_id, make_part(1))
    await store.put_part(bucket, upload.upload_id, make_part(1))
    with pytest.raises(InvalidPart) as refusal:
        await store.complete_upload(bucket, upload.upload_id, make_joined(bucket, "k", (old,)))
    assert refusal.value.part_number == 1
    with pytest.raises(NoSuchUpload):
        await store.complete_upload(bucket, upload.upload_id, make_joined(bucket, "k", ()))
    assert await store.lookup(bucket, "k") is None
    assert_consistent(regional_url)


async def test_conditions_hold_of_what_was_there_when_the_upload_began(
    store: MetadataStore, bucket: BucketRecord
) -> None:
    await store.put(bucket, make_inline(bucket, "k", etag="same"))
    upload = await store.create_upload(bucket, "k", ATTRIBUTES)
    part = await store.put_part(bucket, upload.upload_id, make_part(1))
    new = make_joined(bucket, "k", (part,))
    await store.put(bucket, make_inline(bucket, "k", etag="same"))
    with pytest.raises(PreconditionFailed):
        await store.complete_upload(bucket, upload.upload_id, new, WriteConditions(if_match="other"))
    with pytest.raises(ChangedSince, match="restart the upload"):
        await store.complete_upload(bucket, upload.upload_id, new, WriteConditions(if_match="same"))
    await store.complete_upload(bucket, upload.upload_id, new)


async def test_a_failed_condition_leaves_the_upload_as_it_was(
    store: MetadataStore, bucket: BucketRecord, regional_url: str
) -> None:
    await store.put(bucket, make_inline(bucket, "k"))
    upload = await store.create_upload(bucket, "k", ATTRIBUTES)
    part = await store.put_part(bucket, upload.upload_id, make_part(1))
    new = make_joined(bucket, "k", (part,))
    with pytest.raises(PreconditionFailed):
        await store.complete_upload(bucket, upload.upload_id, new, WriteConditions(if_none_match=True))
    assert (await store.list_parts(bucket, upload.upload_id)).parts == (part,)
    await store.complete_upload(bucket, upload.upload_id, new)
    assert_consistent(regional_url)


async def test_abort_gives_everything_back(store: MetadataStore, bucket: BucketRecord, regional_url: str) -> None:
    upload = await store.create_upload(bucket, "k", ATTRIBUTES)
    parts = [await store.put_part(bucket, upload.upload_id, make_part(number)) for number in (1, 2)]
    await store.abort_upload(bucket, upload.upload_id)
    ids = [part.blob.id for part in parts]
    assert rows(regional_url, "SELECT refs FROM blob WHERE id = ANY (%s)", [ids]) == [(0,), (0,)]
    with pytest.raises(NoSuchUpload):
        await store.abort_upload(bucket, upload.upload_id)
    assert_consistent(regional_url)


async def test_a_copied_part_shares_its_blob(store: MetadataStore, bucket: BucketRecord, regional_url: str) -> None:
    blob = make_blob()
    upload = await store.create_upload(bucket, "k", ATTRIBUTES)
    with pytest.raises(OperationAborted):
        await store.put_part(bucket, upload.upload_id, PartRecord(1, blob.size, "e", blob), shared=True)
    await store.put_part(bucket, upload.upload_id, PartRecord(1, blob.size, "e", blob), owed_shards=(3,))
    await store.put_part(bucket, upload.upload_id, PartRecord(2, blob.size, "e", blob), shared=True)
    await store.put_part(bucket, upload.upload_id, PartRecord(2, blob.size, "e", blob), shared=True)
    assert rows(regional_url, "SELECT refs FROM blob WHERE id = %s", [blob.id]) == [(2,)]
    assert rows(
        regional_url, "SELECT payload -> 'shards' FROM task WHERE payload ->> 'blob_id' = %s", [str(blob.id)]
    ) == [({"3": "owed"},)]
    assert_consistent(regional_url)


async def test_one_blob_may_be_several_parts(store: MetadataStore, regional_url: str) -> None:
    bucket = make_bucket(regional_url)
    blob = make_blob()
    await store.put(bucket, make_joined(bucket, "source", (PartRecord(1, blob.size, "e", blob),)))
    parts = tuple(PartRecord(number, blob.size, "e", blob) for number in (1, 2, 3))
    await store.put(bucket, make_joined(bucket, "k", parts, shared=True))
    assert rows(regional_url, "SELECT refs FROM blob WHERE id = %s", [blob.id]) == [(4,)]
    await store.put(bucket, make_inline(bucket, "k"))
    assert rows(regional_url, "SELECT refs FROM blob WHERE id = %s", [blob.id]) == [(1,)]
    assert_consistent(regional_url)


@pytest.mark.parametrize("has_offsets", [True, False])
@pytest.mark.parametrize("step", [1, 2])
async def test_a_range_or_a_place_has_the_parts_that_it_touches(
    store: MetadataStore, bucket: BucketRecord, regional_url: str, step: int, has_offsets: bool
) -> None:
    upload = await store.create_upload(bucket, "k", ATTRIBUTES)
    sizes = (10, 1, 25, 7)
    parts = [
        await store.put_part(bucket, upload.upload_id, make_part(step * n, size)) for n, size in enumerate(sizes, 1)
    ]
    await store.complete_upload(bucket, upload.upload_id, make_joined(bucket, "k", tuple(parts)))
    if not has_offsets:  # Releases before 0.4.0 stored none.
        rows(regional_url, "UPDATE version_part SET start = NULL RETURNING number")
    whole = await store.lookup(bucket, "k")
    assert whole is not None
    touched: dict[Portion, list[PartRecord]] = {
        0: [],
        1: parts[:1],
        3: parts[2:3],
        5: [],
        (-(1 << 63), None): parts,
        ((1 << 63) - 1, MAX_OFFSET): [],
        (0, 1): parts[:1],
        (9, 11): parts[:2],
        (10, 11): parts[1:2],
        (11, 36): parts[2:3],
        (35, None): parts[2:],
        (-7, None): parts[3:],
        (-1000, None): parts,
        (43, None): [],
    }
    for wanted, expected in touched.items():
        for version_id in (None, whole.version_id):
            found = await store.lookup_range(bucket, "k", version_id, wanted)
            assert found is not None
            assert replace(found, parts=whole.parts, parts_start=0) == whole
            assert [part.number for part in found.parts] == [part.number for part in expected], wanted
            assert found.parts_start == sum(sizes[: parts.index(expected[0])] if expected else ())
    await store.put(bucket, make_inline(bucket, "small"))
    assert await store.lookup_range(bucket, "small", None, (0, 1)) == await store.lookup(bucket, "small")
    assert await store.lookup_range(bucket, "none", None, (0, 1)) is None


async def test_parts_completions_and_aborts_at_once(
    store: MetadataStore, other_store: MetadataStore, regional_url: str
) -> None:
    bucket = make_bucket(regional_url)
    for _ in range(10):
        upload = await store.create_upload(bucket, "k", ATTRIBUTES)
        part = await store.put_part(bucket, upload.upload_id, make_part(1))
        outcomes = await asyncio.gather(
            *(each.put_part(bucket, upload.upload_id, make_part(2)) for each in (store, other_store) * 3),
            other_store.complete_upload(bucket, upload.upload_id, make_joined(bucket, "k", (part,))),
            store.abort_upload(bucket, upload.upload_id),
            return_exceptions=True,
        )
        *_, completed, aborted = outcomes
        assert isinstance(completed, NoSuchUpload) != isinstance(aborted, NoSuchUpload)
        assert all(not isinstance(each, BaseException) or isinstance(each, NoSuchUpload) for each in outcomes)
    assert_consistent(regional_url)


async def test_ten_thousand_parts(store: MetadataStore, regional_url: str) -> None:
    bucket = make_bucket(regional_url)
    parts = tuple(make_part(number) for number in range(1, 10_001))
    await store.put(bucket, make_joined(bucket, "k", parts))
    found = await store.lookup(bucket, "k")
    assert found is not None and len(found.parts) == 10_000
    await store.put(bucket, make_joined(bucket, "copy", parts, shared=True))
    await store.put(bucket, make_inline(bucket, "k"))
    await store.put(bucket, make_inline(bucket, "copy"))
    assert_consistent(regional_url)
