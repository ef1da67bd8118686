"""The proof of redundancy on real stores and the real database: it sees what is there, and only that."""

from __future__ import annotations

import asyncio
import random
import shutil
from collections.abc import AsyncIterator, Awaitable, Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path

import psycopg
import pytest

from dataplane.checksums import new_digest
from dataplane.contracts.buckets import BucketRecord, Versioning
from dataplane.contracts.checksums import ChecksumAlgorithm
from dataplane.contracts.objects import CompletedPart, DeleteItem, ObjectAttributes, ObjectVersion, PartRecord
from dataplane.contracts.seals import CustomerKey
from dataplane.contracts.storage import BlobRecord
from dataplane.crypto.envelope import Envelope
from dataplane.crypto.keys import KeyRing
from dataplane.erasure.frames import frame_head, shard_seed
from dataplane.erasure.stripes import SHARD_HEADER_BYTES, StripeLayout
from dataplane.jobs.redundancy.repair_queue import RepairQueue
from dataplane.jobs.verify import recheck, recording
from dataplane.jobs.verify.blob_check import BlobVerifier
from dataplane.jobs.verify.verdicts import Redundancy, VerifyDepth, VerifyFinding, VerifyTotals
from dataplane.jobs.verify.verify import OBJECT_CONCURRENCY, BucketVerifier, VerifiedBucket
from dataplane.metadata.listings.inventory import Inventory, InventoryCursor
from dataplane.metadata.redundancy.lost_versions import LostVersionRows, LostVersions
from dataplane.metadata.redundancy.repair_rows import RepairRows
from dataplane.metadata.store import MetadataStore
from dataplane.objects.checksums import finish_checksum
from dataplane.objects.settings import ObjectSettings
from dataplane.shards.maintenance.inspect import ShardFinding, ShardState
from dataplane.shards.writing.store_selection import WriteSettings
from tests.support.crashes.damage import flip, shard_file, swap, truncate
from tests.support.engine import RING, Engine, MemoryBody, running_engine
from tests.support.metadata import make_bucket, rows
from tests.support.postgres import Databases
from tests.support.waiting import until

PLAIN = ObjectAttributes()
SEGMENT = 64 << 10
BIG = 3 * SEGMENT + 77
PART = 5 << 20


@dataclass
class Ground:
    engine: Engine
    metadata: MetadataStore
    bucket: BucketRecord
    regional_url: str

    async def put(self, key: str, size: int = BIG) -> ObjectVersion:
        await self.engine.objects.put(self.bucket, key, MemoryBody(data_of(key, size)), PLAIN)
        return await self.engine.objects.open(self.bucket, key)

    async def put_parts(self, key: str, sizes: list[int], *, complete: bool = True) -> str:
        objects = self.engine.objects
        upload = await objects.create_upload(self.bucket, key, PLAIN, ChecksumAlgorithm.CRC32C)
        for number, size in enumerate(sizes, 1):
            data = data_of(f"{key}/{number}", size)
            running = new_digest(ChecksumAlgorithm.CRC32C)
            running.update(data)
            body = MemoryBody(data, checksum=finish_checksum(ChecksumAlgorithm.CRC32C, running))
            await objects.upload_part(self.bucket, key, upload.upload_id, number, body)
        if complete:
            parts = (await objects.list_parts(self.bucket, upload.upload_id)).parts
            named = [CompletedPart(part.number, part.etag) for part in parts]
            await objects.complete_upload(self.bucket, key, upload.upload_id, named)
        return upload.upload_id

    def file(self, version: ObjectVersion, index: int) -> Path:
        assert version.blob is not None
        return shard_file(self.engine.stores, version.blob, index)

    async def verify(
        self,
        depth: VerifyDepth = VerifyDepth.FRAMES,
        *,
        prefix: str = "",
        inventory: Inventory | None = None,
        ring: KeyRing = RING,
    ) -> tuple[list[VerifyFinding], VerifyTotals]:
        totals = VerifyTotals()
        held = inventory or Inventory(self.metadata.pool)
        envelope = Envelope(ring)
        with ThreadPoolExecutor(2) as pool:
            prover = BlobVerifier(held, self.engine.stores.transport, envelope, pool, totals, depth=depth)
            verifier = BucketVerifier(held, prover, envelope, totals, depth=depth)
            bucket = VerifiedBucket(self.bucket.id, self.bucket.name)
            found = [finding async for finding in verifier.run(bucket, prefix)]
        return found, totals

    async def verify_and_record(self, depth: VerifyDepth = VerifyDepth.FRAMES, prefix: str = "") -> LostVersions:
        lost, repairs = LostVersionRows(self.metadata.pool), RepairQueue(RepairRows(self.metadata.pool))
        recorder = recording.FindingRecorder(lost, repairs, depth)
        await recorder.begin(self.bucket.id, prefix)
        for finding in (await self.verify(depth, prefix=prefix))[0]:
            recorder.add(finding)
        await recorder.end(is_complete=True)
        await repairs.close()
        return await lost.read()

    async def recheck(self) -> LostVersions:
        await recheck.LostVersionRecheck(self.metadata.pool, self.engine.reader, lambda: asyncio.sleep(0)).run()
        return await LostVersionRows(self.metadata.pool).read()


def data_of(name: str, size: int) -> bytes:
    return random.Random(name).randbytes(size)


@pytest.fixture
async def ground(databases: Databases, tmp_path: Path) -> AsyncIterator[Ground]:
    metadata = MetadataStore(databases.regional_url, pool_size=4)
    await metadata.open()
    bucket = make_bucket(databases.regional_url, Versioning.ENABLED)
    writing = WriteSettings(segment_bytes=SEGMENT)
    settings = ObjectSettings(digest_threads=2, inline_bytes=1 << 10)
    try:
        async with running_engine(tmp_path, metadata, writing=writing, settings=settings) as engine:
            yield Ground(engine, metadata, bucket, databases.regional_url)
    finally:
        await metadata.close()


def states(found: list[VerifyFinding]) -> dict[str, Redundancy]:
    return {finding.key: finding.verdict.state for finding in found}


async def test_intact_objects_and_uploads_count_as_fully_redundant(ground: Ground) -> None:
    await ground.put("inline", 1000)
    await ground.put("empty", 0)
    await ground.put("sharded")
    await ground.put("sharded", BIG + 1)
    await ground.put_parts("parts", [PART, 123_456])
    await ground.put_parts("pending", [PART, 1], complete=False)
    source = await ground.engine.objects.open(ground.bucket, "parts")
    await ground.engine.objects.copy(ground.bucket, source, ground.bucket, "copy", PLAIN)
    await ground.put("marked")
    await ground.engine.objects.delete(ground.bucket, [DeleteItem("marked")])
    for depth in VerifyDepth:
        found, totals = await ground.verify(depth)
        assert found == []
        assert (totals.objects, totals.uploads, totals.full, totals.short, totals.lost) == (7, 1, 8, 0, 0)
        assert totals.inline == 2
        assert totals.bytes == 1000 + 3 * BIG + 1 + 2 * (PART + 123_456) + PART + 1
        assert set(totals.shards) == {ShardState.GOOD}
        assert totals.all_full


async def test_sse_c_objects_are_verified_without_their_key(ground: Ground) -> None:
    """Their bytes are read to the layer that the server can open, and damage there is found."""
    objects, bucket, holder = ground.engine.objects, ground.bucket, CustomerKey(b"c" * 32, "")
    for key, size in (("inline", 1000), ("sharded", BIG)):
        running = new_digest(ChecksumAlgorithm.CRC32C)
        running.update(data_of(key, size))
        body = MemoryBody(data_of(key, size), checksum=finish_checksum(ChecksumAlgorithm.CRC32C, running))
        await objects.put(bucket, key, body, ObjectAttributes(seal=objects.seals.make(holder, bucket, key)))
    seal = objects.seals.make(holder, bucket, "parts")
    upload = await objects.create_upload(bucket, "parts", ObjectAttributes(seal=seal), ChecksumAlgorithm.CRC32C)
    running = new_digest(ChecksumAlgorithm.CRC32C)
    running.update(data_of("part", PART))
    body = MemoryBody(data_of("part", PART), checksum=finish_checksum(ChecksumAlgorithm.CRC32C, running))
    part = await objects.upload_part(bucket, "parts", upload.upload_id, 1, body, seal)
    found, totals = await ground.verify(VerifyDepth.READ)
    assert (found, totals.objects, totals.uploads, totals.full) == ([], 2, 1, 3)
    named = [CompletedPart(1, part.etag)]
    await objects.complete_upload(bucket, "parts", upload.upload_id, named, seal=seal)
    found, totals = await ground.verify(VerifyDepth.READ)
    assert (found, totals.full) == ([], 3)
    for index in range(3):
        flip(ground.file(await objects.open(bucket, "sharded"), index), 5_000)
    with psycopg.connect(ground.regional_url, autocommit=True) as connection:
        connection.execute(
            "UPDATE object_version SET body = set_byte(body, 9, 255 - get_byte(body, 9)) WHERE key = 'inline'"
        )
    found, _ = await ground.verify(VerifyDepth.READ)
    assert states(found) == {"inline": Redundancy.LOST, "sharded": Redundancy.LOST}


async def test_a_shared_blob_is_not_read_once_per_copy(ground: Ground) -> None:
    source = await ground.put("source")
    for number in range(50):
        await ground.engine.objects.copy(ground.bucket, source, ground.bucket, f"copy-{number}", PLAIN)
    found, totals = await ground.verify(VerifyDepth.QUICK)
    assert found == []
    assert totals.full == 51
    assert totals.profiles["4+2"] <= OBJECT_CONCURRENCY
    assert totals.bytes_read == SHARD_HEADER_BYTES * totals.shards[ShardState.GOOD]


async def test_missing_and_corrupt_shards_are_reported_with_their_stores(ground: Ground) -> None:
    version = await ground.put("hurt")
    await ground.put("well")
    assert version.blob is not None
    ground.file(version, 1).unlink()
    flip(ground.file(version, 4), 5_000)
    [finding], totals = await ground.verify()
    assert (finding.bucket, finding.key, finding.version_id) == (ground.bucket.name, "hurt", version.version_id)
    assert finding.verdict.state is Redundancy.SHORT
    assert [(bad.index, bad.store, bad.state) for bad in finding.verdict.shards] == [
        (1, version.blob.stores[1], ShardState.MISSING),
        (4, version.blob.stores[4], ShardState.CORRUPT),
    ]
    assert (totals.full, totals.short, totals.lost) == (1, 1, 0)
    assert not totals.all_full

    [quick], _ = await ground.verify(VerifyDepth.QUICK)
    assert [bad.index for bad in quick.verdict.shards] == [1], "a flipped bit keeps the length and the header"

    truncate(ground.file(version, 0), 100)
    [finding], totals = await ground.verify(VerifyDepth.QUICK)
    assert finding.verdict.state is Redundancy.SHORT
    [finding], totals = await ground.verify(VerifyDepth.READ)
    assert finding.verdict.state is Redundancy.LOST
    assert (totals.full, totals.short, totals.lost) == (1, 0, 1)


async def test_multipart_objects_and_pending_uploads_are_verified(ground: Ground) -> None:
    upload_id = await ground.put_parts("pending", [PART, 1], complete=False)
    await ground.put_parts("done", [PART, PART, 10])
    done = await ground.engine.objects.open(ground.bucket, "done")
    pending = (await ground.engine.objects.list_parts(ground.bucket, upload_id)).parts
    stores = ground.engine.stores
    swap(shard_file(stores, done.parts[1].blob, 0), shard_file(stores, pending[0].blob, 0))
    found, totals = await ground.verify()
    assert states(found) == {"pending": Redundancy.SHORT, "done": Redundancy.SHORT}
    by_key = {finding.key: finding for finding in found}
    assert by_key["pending"].upload_id == upload_id
    assert by_key["done"].upload_id == ""
    assert [bad.blob_id for bad in by_key["done"].verdict.shards] == [done.parts[1].blob.id]
    assert (totals.objects, totals.uploads, totals.short) == (1, 1, 2)


async def test_a_prefix_limits_the_verified_objects(ground: Ground) -> None:
    for key in ("a/1", "a/2", "b/1"):
        ground.file(await ground.put(key), 0).unlink()
    found, totals = await ground.verify(prefix="a/")
    assert list(states(found)) == ["a/1", "a/2"]
    assert totals.objects == 2


async def test_shards_on_an_unreachable_store_are_not_reported_as_corrupt(ground: Ground) -> None:
    version = await ground.put("key")
    assert version.blob is not None
    for gone in range(3):
        path = ground.engine.stores.paths[version.blob.stores[gone] - 1]
        path.rename(path.with_suffix(".away"))
        [finding], _ = await ground.verify()
        assert finding.verdict.state is (Redundancy.SHORT if gone < 2 else Redundancy.LOST)
        assert {bad.state for bad in finding.verdict.shards} == {ShardState.UNREACHABLE}
        assert len(finding.verdict.shards) == gone + 1


async def test_a_full_read_detects_wrong_data_with_valid_frame_checksums(ground: Ground) -> None:
    """A shard written wrongly, with right checksums: by a repair that went wrong, say."""
    for index, state in ((5, Redundancy.SHORT), (0, Redundancy.LOST)):
        version = await ground.put(f"shard-{index}")
        assert version.blob is not None
        stripes = StripeLayout.of(version.blob)
        fragment = bytes(stripes.fragment_bytes(1))
        head = frame_head(shard_seed(version.blob.id, index), 1, fragment)
        overwrite(ground.file(version, index), stripes.frame_offset(1), head + fragment)
        found, _ = await ground.verify(prefix=f"shard-{index}")
        assert found == []
        [finding], _ = await ground.verify(VerifyDepth.READ, prefix=f"shard-{index}")
        assert finding.verdict.state is state, finding


def overwrite(file: Path, position: int, data: bytes) -> None:
    with open(file, "r+b") as opened:
        opened.seek(position)
        opened.write(data)


CHANGES: dict[str, tuple[str, str]] = {
    "an inline body that was altered": ("inline", "UPDATE object_version SET body = '\\x00'::bytea || body"),
    "an inline body cut to nothing": ("inline", "UPDATE object_version SET body = NULL"),
    "an ETag that is another's": ("inline", "UPDATE object_version SET etag = md5('else')"),
    "a size that is another's": ("inline", "UPDATE object_version SET size = size + 1"),
    "the ETag of a blob": ("sharded", "UPDATE object_version SET etag = md5('else')"),
    "the content hash of a blob": ("sharded", "UPDATE blob SET content_hash = sha256('else')"),
    "the key of a blob": ("sharded", "UPDATE blob SET wrapped_key = sha256('else')"),
    "a key that is not here": ("sharded", "UPDATE blob SET encryption_key_id = 'unknown'"),
    "a blob without a row": ("sharded", "DELETE FROM blob"),
    "a released blob": ("parts", "UPDATE blob SET refs = 0"),
    "a part that is missing": ("parts", "DELETE FROM version_part WHERE number = 1"),
    "parts in another order": ("parts", "UPDATE version_part SET number = 5 - number"),
    "the ETag of parts": ("parts", "UPDATE object_version SET etag = md5('else') || '-2'"),
    "the checksum of parts": ("parts", "UPDATE object_version SET checksum_value = 'AAAAAA==-2'"),
}


@pytest.mark.parametrize("change", CHANGES)
async def test_objects_whose_metadata_contradicts_their_data_are_reported_as_lost(ground: Ground, change: str) -> None:
    kind, query = CHANGES[change]
    if kind == "parts":
        await ground.put_parts("parts", [PART, 77])
    else:
        await ground.put(kind, 100 if kind == "inline" else BIG)
    assert (await ground.verify(VerifyDepth.READ))[0] == []
    with psycopg.connect(ground.regional_url, autocommit=True) as connection:
        connection.execute(query)
    [finding], totals = await ground.verify(VerifyDepth.READ)
    assert finding.verdict.state is Redundancy.LOST
    assert finding.verdict.detail
    assert totals.lost == 1
    assert (await ground.verify_and_record(VerifyDepth.READ)).listed.keys() == {finding.row_id}


async def test_a_damaged_shard_of_a_readable_object_is_queued_for_repair(ground: Ground) -> None:
    version = await ground.put("key")
    flip(ground.file(version, 1), 5000)
    assert await ground.verify_and_record() == LostVersions()
    assert rows(ground.regional_url, "SELECT payload -> 'shards' FROM task WHERE kind = 'RepairBlob'") == [
        ({"1": "corrupt"},)
    ]


async def test_a_loss_stays_listed_until_a_check_that_could_see_it_does_not(
    ground: Ground, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(recheck, "POLL_SECONDS", 0.0)
    versions = [await ground.put(key) for key in ("a", "b", "c")]

    def toggle_damage(version: ObjectVersion) -> None:
        for index in range(version.blob.profile.shards):
            flip(ground.file(version, index), 5000)

    for version in versions:
        toggle_damage(version)
    row_ids = [version.row_id for version in versions]
    assert sorted((await ground.verify_and_record()).listed) == row_ids
    assert sorted((await ground.verify_and_record(VerifyDepth.QUICK)).listed) == row_ids
    assert sorted((await ground.recheck()).listed) == row_ids
    toggle_damage(versions[0])
    assert sorted((await ground.verify_and_record(prefix="a")).listed) == row_ids[1:]
    toggle_damage(versions[1])
    await ground.engine.objects.delete(ground.bucket, [DeleteItem("c", versions[2].version_id)])
    await until(lambda: is_cleared(ground), "the job has verified them again")


async def is_cleared(ground: Ground) -> bool:
    return await ground.recheck() == LostVersions()


async def test_losses_beyond_the_limit_are_remembered_for_their_bucket(
    ground: Ground, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(recording, "MAX_LISTED", 1)
    await ground.put("a")
    second = await ground.put("b")
    rows(ground.regional_url, "DELETE FROM blob RETURNING 1")
    await ground.verify_and_record()
    rows(ground.regional_url, "DELETE FROM object_version WHERE key = 'a' RETURNING 1")
    assert await ground.recheck() == LostVersions({}, {ground.bucket.id: "frames"})
    lost = await ground.verify_and_record()
    assert (list(lost.listed), lost.unlisted) == ([second.row_id], {})


class Meddling(Inventory):
    """Does something once, after the walk has read a page: what happens to objects while they are looked at."""

    def __init__(self, metadata: MetadataStore, meddle: Callable[[], object]) -> None:
        super().__init__(metadata.pool)
        self._meddle: Callable[[], object] | None = meddle

    async def versions(
        self, bucket_id: int, *, prefix: str = "", place: InventoryCursor | None = None, limit: int = 64
    ) -> list[ObjectVersion]:
        page = await super().versions(bucket_id, prefix=prefix, place=place, limit=limit)
        if self._meddle is not None:
            meddle, self._meddle = self._meddle, None
            result = meddle()
            if hasattr(result, "__await__"):
                await result
        return page


async def test_concurrently_deleted_or_replaced_objects_are_not_reported(ground: Ground) -> None:
    unversioned = Ground(ground.engine, ground.metadata, make_bucket(ground.regional_url), ground.regional_url)
    gone, replaced = await unversioned.put("gone"), await unversioned.put("replaced")
    stays = await unversioned.put("stays")
    unversioned.file(stays, 0).unlink()

    async def change() -> None:
        await ground.engine.objects.delete(unversioned.bucket, [DeleteItem("gone")])
        await unversioned.put("replaced", BIG - 1)
        for version in (gone, replaced):
            for index in range(6):
                unversioned.file(version, index).unlink()

    found, totals = await unversioned.verify(inventory=Meddling(ground.metadata, change))
    assert states(found) == {"stays": Redundancy.SHORT}
    assert (totals.objects, totals.full, totals.short, totals.changed) == (2, 1, 1, 1)
    assert totals.bytes == BIG - 1 + BIG


async def test_concurrently_moved_shards_are_found_on_their_new_store(ground: Ground) -> None:
    version = await ground.put("key")
    blob = version.blob
    assert blob is not None
    source, target = blob.stores[0], blob.stores[1]

    def move() -> None:
        """As a repair would, but for the store, of which there is no spare one here."""
        file = ground.file(version, 0)
        moved = ground.engine.stores.paths[target - 1] / file.relative_to(ground.engine.stores.paths[source - 1])
        moved.parent.mkdir(parents=True, exist_ok=True)
        shutil.move(file, moved)
        with psycopg.connect(ground.regional_url, autocommit=True) as connection:
            connection.execute("UPDATE blob SET stores[1] = %s", [target])

    found, totals = await ground.verify(inventory=Meddling(ground.metadata, move))
    assert found == []
    assert totals.full == 1


@pytest.mark.parametrize("depth", list(VerifyDepth))
async def test_a_concurrently_aborted_upload_is_not_reported_as_lost(ground: Ground, depth: VerifyDepth) -> None:
    upload_id = await ground.put_parts("pending", [PART], complete=False)

    class Aborting(Inventory):
        async def upload_parts(self, row_id: int, *, after_number: int = 0, limit: int = 256) -> list[PartRecord]:
            parts = await super().upload_parts(row_id, after_number=after_number, limit=limit)
            if parts and after_number == 0:
                await ground.engine.objects.abort_upload(ground.bucket, "pending", upload_id)
                for file in ground.engine.stores.shard_files():
                    file.unlink()
            return parts

    found, totals = await ground.verify(depth, inventory=Aborting(ground.metadata.pool))
    assert found == []
    assert totals.all_full


class VanishingReads(BlobVerifier):
    """A blob is deleted between the look at its shards and the reading of its bytes."""

    meddle: Callable[[], Awaitable[None]]

    async def _inspect_shards(self, blob: BlobRecord) -> dict[int, ShardFinding]:
        bad = await super()._inspect_shards(blob)
        await self.meddle()
        return bad


async def test_data_deleted_while_it_is_read_is_not_reported_as_lost(ground: Ground) -> None:
    version = await ground.put("key")
    upload_id = await ground.put_parts("pending", [PART], complete=False)

    async def delete() -> None:
        if ground.engine.stores.shard_files():
            await ground.engine.objects.abort_upload(ground.bucket, "pending", upload_id)
            item = DeleteItem("key", version.version_id)
            [_] = await ground.engine.objects.delete(ground.bucket, [item])
            for file in ground.engine.stores.shard_files():
                file.unlink()

    totals, held, envelope = VerifyTotals(), Inventory(ground.metadata.pool), Envelope(RING)
    with ThreadPoolExecutor(2) as pool:
        prover = VanishingReads(held, ground.engine.stores.transport, envelope, pool, totals, depth=VerifyDepth.READ)
        prover.meddle = delete
        verifier = BucketVerifier(held, prover, envelope, totals, depth=VerifyDepth.READ)
        bucket = VerifiedBucket(ground.bucket.id, ground.bucket.name)
        assert [finding async for finding in verifier.run(bucket)] == []
    assert totals.all_full
