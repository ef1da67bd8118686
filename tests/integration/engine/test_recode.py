"""One store becomes six: what was written without a spare gets the profile that new objects have, and nothing else
changes, for whoever reads, copied, locked or encrypted it."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import aclosing, asynccontextmanager
from dataclasses import dataclass, field, replace
from pathlib import Path
from unittest.mock import AsyncMock
from uuid import UUID

import pytest

from dataplane.contracts.buckets import BucketRecord
from dataplane.contracts.objects import CompletedPart, DeleteItem, ObjectAttributes
from dataplane.contracts.seals import CustomerKey
from dataplane.contracts.storage import BlobRecord, ErasureProfile, StoreCondition, StoreRecord, StoreState
from dataplane.crypto.envelope import Envelope
from dataplane.jobs.cleanup.delete_object import DeleteObjectHandler
from dataplane.jobs.redundancy.bucket_profiles import BucketProfileTracker
from dataplane.jobs.redundancy.rebalance import INTERVAL_SECONDS, OUTAGE_INTERVAL_SECONDS, RebalanceJob
from dataplane.jobs.redundancy.recode import BlobRecoder
from dataplane.jobs.redundancy.repair_throttle import RepairThrottle
from dataplane.jobs.scans.pass_names import REBALANCE
from dataplane.jobs.scans.passes import PassRunner
from dataplane.jobs.verify.blob_check import BlobVerifier
from dataplane.jobs.verify.verdicts import VerifyDepth, VerifyTotals
from dataplane.jobs.verify.verify import BucketVerifier, VerifiedBucket
from dataplane.metadata.listings.inventory import Inventory
from dataplane.metadata.redundancy.profile_marks import ProfileMarks
from dataplane.metadata.redundancy.recode_rows import RecodeRows
from dataplane.metadata.redundancy.repair_rows import RepairRows
from dataplane.objects.settings import ObjectSettings
from dataplane.placement.balance import RebalancePlanner
from dataplane.placement.policy import StripePolicy
from dataplane.placement.stripe import Stripe
from dataplane.tasks.leased import LeaseManager
from tests.support.crashes.damage import flip, shard_file
from tests.support.engine import RING, MemoryBody
from tests.support.metadata import assert_consistent, make_bucket, rows, take_lease
from tests.support.postgres import Databases
from tests.support.store_passes import PassBench, pass_bench

MIB = 1 << 20
PLAIN = ObjectAttributes()
HOLDER = CustomerKey(b"c" * 32, "")
SIZES = {"one segment": 300_000, "whole segments": 2 * MIB, "a rest": 3 * MIB + 77}


def data_of(key: str) -> bytes:
    return (key.encode() * (4 * MIB // len(key)))[: SIZES.get(key, MIB + 1)]


@dataclass
class Ground:
    """Six stores, and the objects that were written when there was only the first."""

    bench: PassBench
    bucket: BucketRecord
    profiles: dict[int, str] = field(default_factory=dict)
    """Of buckets that have one of their own."""
    conditions: dict[int, StoreCondition] = field(default_factory=dict)

    def recode(self, *, spare_bytes: int = 0) -> BlobRecoder:
        bench = self.bench
        rows = RecodeRows(bench.metadata.pool)
        transport = bench.engine.stores.transport
        return BlobRecoder(rows, transport, Envelope(RING), RepairThrottle(1 << 40), spare_bytes=spare_bytes)

    async def _profiles(self) -> dict[int, str]:
        return dict(self.profiles)

    def rebalance(self, recode: BlobRecoder | None = None) -> RebalanceJob:
        bench = self.bench
        return RebalanceJob(
            bench.rows,
            RepairRows(bench.metadata.pool),
            bench.engine.stores.transport,
            lambda: (
                self.conditions or {record.number: StoreCondition(record) for record in bench.engine.stores.records}
            ),
            RepairThrottle(1 << 40),
            passes=PassRunner(bench.leases, LeaseManager(bench.leases, "steward"), clock=bench.clock),
            recode=recode or self.recode(),
            bucket_profiles=BucketProfileTracker(
                self._profiles, ProfileMarks(bench.metadata.pool, ["REDUCED_REDUNDANCY"])
            ),
            settle_seconds=0,
        )

    async def blob(self, key: str) -> BlobRecord:
        blob = (await self.bench.engine.objects.open(self.bucket, key)).blob
        assert blob is not None
        return blob

    async def read(self, key: str) -> bytes:
        return await self.bench.engine.read_all(await self.bench.engine.objects.open(self.bucket, key))

    async def delete_released(self) -> None:
        job = DeleteObjectHandler(self.bench.metadata, self.bench.engine.stores.transport)
        for (payload,) in rows(self.bench.url, "SELECT payload FROM task WHERE kind = 'DeleteObject'"):
            await job.run(payload)

    async def verify(self) -> VerifyTotals:
        totals, held, envelope = VerifyTotals(), Inventory(self.bench.metadata.pool), Envelope(RING)
        with ThreadPoolExecutor(2) as pool:
            transport = self.bench.engine.stores.transport
            prover = BlobVerifier(held, transport, envelope, pool, totals, depth=VerifyDepth.READ)
            verifier = BucketVerifier(held, prover, envelope, totals, depth=VerifyDepth.READ)
            found = [finding async for finding in verifier.run(VerifiedBucket(self.bucket.id, self.bucket.name))]
        assert found == []
        return totals

    def blob_ids_of_files(self) -> set[UUID]:
        return {UUID(file.name.partition(".")[0]) for file in self.bench.engine.stores.shard_files()}


@asynccontextmanager
async def grown(databases: Databases, root: Path, *keys: str) -> AsyncIterator[Ground]:
    async with pass_bench(databases, root, stores=1) as bench:
        for key in keys:
            await bench.engine.objects.put(bench.bucket, key, MemoryBody(data_of(key)), PLAIN)
        bucket = bench.bucket
    async with pass_bench(databases, root) as bench:
        yield Ground(bench, bucket)


def better(blob: BlobRecord, stores: Sequence[StoreRecord]) -> list[Stripe]:
    return RebalancePlanner(StripePolicy(), {each.number: StoreCondition(each) for each in stores}).better_stripes(blob)


async def put_parts(bench: PassBench, key: str, *, complete: bool) -> None:
    objects = bench.engine.objects
    upload = await objects.create_upload(bench.bucket, key, PLAIN)
    data = data_of("part").ljust(5 * MIB, b"p")
    named = []
    for number, body in enumerate((data, b"the end"), 1):
        part = await objects.upload_part(bench.bucket, key, upload.upload_id, number, MemoryBody(body))
        named.append(CompletedPart(number, part.etag))
    if complete:
        await objects.complete_upload(bench.bucket, key, upload.upload_id, named)


async def test_all_blobs_are_re_encoded_after_growing_to_six_stores(databases: Databases, tmp_path: Path) -> None:
    async with pass_bench(databases, tmp_path, stores=1) as bench:
        objects, bucket = bench.engine.objects, bench.bucket
        for key in SIZES:
            await objects.put(bucket, key, MemoryBody(data_of(key)), PLAIN)
        await objects.copy(bucket, await objects.open(bucket, "a rest"), bucket, "copy", PLAIN)
        seal = objects.seals.make(HOLDER, bucket, "sealed")
        await objects.put(bucket, "sealed", MemoryBody(data_of("sealed")), ObjectAttributes(seal=seal))
        await put_parts(bench, "joined", complete=True)
        await put_parts(bench, "pending", complete=False)

    async with pass_bench(databases, tmp_path) as bench:
        ground = Ground(bench, bucket)
        keys = [*SIZES, "copy", "sealed", "joined"]
        before = {key: await bench.engine.objects.open(bucket, key) for key in keys}
        old_files = ground.blob_ids_of_files()
        assert (await ground.verify()).profiles.keys() == {"1+0"}

        reading = bench.engine.objects.read(before["a rest"], 0, SIZES["a rest"])
        async with aclosing(reading):
            begun = bytes(await anext(reading))
            await ground.rebalance().run()
            assert begun + b"".join([bytes(piece) async for piece in reading]) == data_of("a rest")

        blobs = len(SIZES) + 1 + 2 + 2
        counts = await bench.counts(REBALANCE)
        assert (counts["recoded"], counts.get("left", 0)) == (blobs, 0), "a copy's bytes are coded once"
        totals = await ground.verify()
        assert totals.profiles.keys() == {"4+2"}
        for key in keys:
            after = await bench.engine.objects.open(bucket, key)
            unmoved = replace(after, blob=before[key].blob, parts=before[key].parts)
            assert unmoved == before[key], "ETag, checksums, times and all that clients see"
        assert (await ground.blob("copy")) == (await ground.blob("a rest"))
        opened = bench.engine.objects.seals.unlock(await bench.engine.objects.open(bucket, "sealed"), HOLDER)
        assert await bench.engine.read_all(opened) == data_of("sealed")
        assert_consistent(bench.url)

        # Who looked an object up before still reads it; when the grace is over, nothing is left of the old shards.
        assert old_files < ground.blob_ids_of_files()
        assert await bench.engine.read_all(before["whole segments"]) == data_of("whole segments")
        await ground.delete_released()
        assert len(ground.blob_ids_of_files()) == blobs
        assert not old_files & ground.blob_ids_of_files()
        await ground.verify()

        # The scrub, the sweeps and another pass know the new files for what they are.
        assert await bench.scrub_all() == []
        await bench.loss_sweep().run()
        assert bench.reports.seen == []
        await bench.sweep_orphans()
        files = bench.files()
        assert files == 6 * blobs
        await ground.rebalance().run()
        assert bench.files() == files

        await bench.engine.objects.delete(bucket, [DeleteItem(key) for key in keys])
        await ground.delete_released()
        assert bench.files() == 6 * 2, "the parts of the upload that is under way"


async def test_new_shards_can_be_matched_to_their_blob_without_its_row(databases: Databases, tmp_path: Path) -> None:
    async with grown(databases, tmp_path, "one segment") as ground:
        await ground.rebalance().run()
        blob = await ground.blob("one segment")
        assert blob.shards_id != blob.id
        assert (blob.shards_id.version, blob.shards_id.bytes[8:]) == (7, blob.id.bytes[8:])


async def test_a_long_read_keeps_the_old_shards(databases: Databases, tmp_path: Path) -> None:
    async with grown(databases, tmp_path, "a rest") as ground:
        old = await ground.blob("a rest")
        await ground.rebalance().run()
        due = "SELECT due FROM task WHERE kind = 'DeleteObject'"
        [before] = rows(ground.bench.url, due)
        await ground.bench.metadata.postpone_removal([old.shards_id])
        [after] = rows(ground.bench.url, due)
        assert after > before


async def test_a_damaged_blob_is_not_re_encoded(databases: Databases, tmp_path: Path) -> None:
    """Its only shard may still be mended: the drive comes back, or a backup does."""
    async with grown(databases, tmp_path, "one segment", "a rest") as ground:
        old = await ground.blob("a rest")
        flip(shard_file(ground.bench.engine.stores, old, 0), 2 * MIB + 5)
        await ground.rebalance().run()
        counts = await ground.bench.counts(REBALANCE)
        assert (counts["recoded"], counts["left"]) == (1, 1)
        assert await ground.blob("a rest") == old
        assert len(ground.blob_ids_of_files()) == 3, "nothing is left of the attempt"
        assert_consistent(ground.bench.url)


async def test_re_encoding_without_spare_room_happens_only_to_gain_parity(databases: Databases, tmp_path: Path) -> None:
    async with grown(databases, tmp_path, "one segment") as ground:
        old = await ground.blob("one segment")
        lease = take_lease(ground.bench.url, "test")
        recode = ground.recode(spare_bytes=1 << 60)
        assert await recode.run(lease, old, better(old, ground.bench.engine.stores.records), (1, 2, 3, 4))
        narrow = await ground.blob("one segment")
        assert narrow.profile == ErasureProfile(2, 2)
        await ground.rebalance(recode).run()
        assert await ground.blob("one segment") == narrow


async def test_re_encoding_that_loses_a_race_leaves_no_shards(
    databases: Databases, tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    """Two that code the same blob anew, one of them without knowing of the other."""
    async with grown(databases, tmp_path, "a rest", "one segment") as ground:
        lease = take_lease(ground.bench.url, "test")
        stores = ground.bench.engine.stores.records
        old = await ground.blob("a rest")
        runs = [ground.recode().run(lease, old, better(old, stores), range(1, 7)) for _ in range(3)]
        assert sorted(await asyncio.gather(*runs)) == [False, False, True]
        gone = await ground.blob("one segment")
        await ground.bench.engine.objects.delete(ground.bucket, [DeleteItem("one segment")])
        assert not await ground.recode().run(lease, gone, better(gone, stores), range(1, 7))
        await ground.delete_released()
        assert not await ground.recode().run(lease, gone, better(gone, stores), range(1, 7))
        assert "Re-encoding failed" not in caplog.text
        assert ground.blob_ids_of_files() == {(await ground.blob("a rest")).shards_id}
        assert await ground.read("a rest") == data_of("a rest")
        assert_consistent(ground.bench.url)


async def test_new_shards_claimed_by_the_orphan_sweep_are_not_committed(databases: Databases, tmp_path: Path) -> None:
    async with grown(databases, tmp_path, "one segment") as ground:
        lease = take_lease(ground.bench.url, "test")
        old = await ground.blob("one segment")
        new = replace(old, profile=ErasureProfile(1, 1), stores=(1, 2), coded_as=UUID(int=7))
        assert await ground.bench.rows.bar([UUID(int=7)], keep_seconds=60) == {UUID(int=7)}
        assert not await RecodeRows(ground.bench.metadata.pool).change_shards(lease, old, new)
        assert await ground.blob("one segment") == old


async def test_a_leftover_old_shard_is_removed_as_an_orphan(databases: Databases, tmp_path: Path) -> None:
    """A repair that was under way may write one after they were removed."""
    async with grown(databases, tmp_path, "one segment") as ground:
        file = shard_file(ground.bench.engine.stores, await ground.blob("one segment"), 0)
        left = file.read_bytes()
        await ground.rebalance().run()
        await ground.delete_released()
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_bytes(left)
        await ground.bench.sweep_orphans()
        assert file.exists(), "it is young"
        ground.bench.clock.ahead_seconds += 4000
        await ground.bench.sweep_orphans()
        assert not file.exists()
        assert await ground.read("one segment") == data_of("one segment")


@pytest.mark.parametrize("is_restarted", [False, True])
async def test_blobs_written_during_a_store_outage_are_re_encoded_later(
    databases: Databases, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, is_restarted: bool
) -> None:
    async with grown(databases, tmp_path, "one segment") as ground:
        rebalance = ground.rebalance()
        await rebalance.run()
        transport, records = ground.bench.engine.stores.transport, ground.bench.engine.stores.records
        writable = transport.writable

        async def four(needed_bytes: int, **options: bool) -> list[object]:
            return [store for store in await writable(needed_bytes, **options) if store.number <= 4]

        with monkeypatch.context() as patched:
            patched.setattr(transport, "writable", four)
            await rebalance.run()
            await ground.bench.engine.objects.put(ground.bucket, "meanwhile", MemoryBody(data_of("meanwhile")), PLAIN)
        assert (await ground.blob("meanwhile")).profile == ErasureProfile(2, 2)
        if is_restarted:
            rebalance = ground.rebalance()
        await rebalance.run()
        assert (await ground.blob("meanwhile")).profile == ErasureProfile(2, 2), (
            "a store that comes and goes starts few"
        )
        ground.bench.clock.ahead_seconds += OUTAGE_INTERVAL_SECONDS + 1
        await rebalance.run()
        assert (await ground.blob("meanwhile")).profile == ErasureProfile(4, 2)
        assert not better(await ground.blob("meanwhile"), records[:4]), "it waits for its stores"


async def test_a_bucket_profile_is_applied_unless_it_reduces_redundancy(databases: Databases, tmp_path: Path) -> None:
    """Old objects and new ones, as long as that loses no redundancy; and back."""
    async with pass_bench(databases, tmp_path) as bench:
        ground = Ground(bench, bench.bucket)
        objects, other = bench.engine.objects, make_bucket(bench.url)
        await put_parts(bench, "joined", complete=True)
        for bucket in (bench.bucket, other):
            await objects.put(bucket, "old", MemoryBody(data_of("old")), PLAIN)

        async def profiles(bucket: BucketRecord, *keys: str) -> set[str]:
            versions = [await objects.open(bucket, key) for key in keys]
            blobs = [part.blob for version in versions for part in version.parts]
            return {str(blob.profile) for blob in [*blobs, *(version.blob for version in versions)] if blob}

        asking = replace(bench.bucket, profile=ErasureProfile(3, 3))
        ground.profiles[asking.id] = "3+3"
        await objects.put(asking, "new", MemoryBody(data_of("new")), PLAIN)
        assert await profiles(asking, "new") == {"3+3"}
        await ground.rebalance().run()
        assert await profiles(asking, "old", "new", "joined") == {"3+3"}
        assert await profiles(other, "old") == {"4+2"}, "it is left as it is"
        files = bench.files()
        bench.clock.ahead_seconds += INTERVAL_SECONDS
        await ground.rebalance().run()
        assert bench.files() == files, "the next pass leaves all as it is"

        ground.profiles[asking.id] = "2+1"
        await ground.rebalance().run()
        assert await profiles(asking, "old", "new", "joined") == {"3+3"}, "nothing loses redundancy that it has"
        ground.profiles = {other.id: "2+2"}
        await ground.rebalance().run()
        assert await profiles(asking, "old", "new", "joined") == {"3+3"}
        assert await profiles(other, "old") == {"2+2"}
        ground.profiles = {}
        await ground.rebalance().run()
        assert await profiles(other, "old") == {"4+2"}
        await ground.verify()
        assert_consistent(bench.url)


async def test_a_bucket_profile_is_deferred_until_there_are_enough_stores(databases: Databases, tmp_path: Path) -> None:
    """It gets what all others get, and its own profile when there are enough."""
    async with pass_bench(databases, tmp_path, stores=4) as bench:
        bucket = replace(bench.bucket, profile=ErasureProfile(3, 3))
        await bench.engine.objects.put(bucket, "key", MemoryBody(data_of("key")), PLAIN)
        assert (await Ground(bench, bucket).blob("key")).profile == ErasureProfile(2, 2)
    async with pass_bench(databases, tmp_path) as bench:
        ground = Ground(bench, bucket, profiles={bucket.id: "3+3"})
        await ground.rebalance().run()
        assert (await ground.blob("key")).profile == ErasureProfile(3, 3)
        assert await ground.read("key") == data_of("key")


async def test_a_storage_class_profile_overrides_the_bucket_profile(databases: Databases, tmp_path: Path) -> None:
    settings = ObjectSettings(digest_threads=2, class_profiles={"REDUCED_REDUNDANCY": ErasureProfile(2, 1)})
    async with pass_bench(databases, tmp_path, engine=settings) as bench:
        ground = Ground(bench, replace(bench.bucket, profile=ErasureProfile(3, 3)), profiles={bench.bucket.id: "3+3"})
        for key, storage_class in (("reduced", "REDUCED_REDUNDANCY"), ("whole", "STANDARD")):
            attributes = ObjectAttributes(storage_class=storage_class)
            await bench.engine.objects.put(ground.bucket, key, MemoryBody(data_of(key)), attributes)
        for _ in range(2):
            assert (await ground.blob("reduced")).profile == ErasureProfile(2, 1)
            assert (await ground.blob("whole")).profile == ErasureProfile(3, 3)
            await ground.rebalance().run()


async def test_a_fourth_node_is_drained_when_leaving_but_not_when_unreachable(
    databases: Databases, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async with pass_bench(databases, tmp_path, stores=4) as bench:
        await bench.engine.objects.put(bench.bucket, "key", MemoryBody(data_of("key")), PLAIN)
        nodes = {each.number: StoreCondition(replace(each, node_id=each.id)) for each in bench.engine.stores.records}
        records = [each.record for each in nodes.values()]
        monkeypatch.setattr(bench.engine.stores.transport, "writable", AsyncMock(return_value=records))
        ground, fourth = Ground(bench, bench.bucket, conditions=nodes), max(nodes)
        nodes[fourth] = replace(nodes[fourth], away=True)
        await ground.rebalance().run()
        assert (await ground.blob("key")).profile == ErasureProfile(2, 2)
        nodes[fourth] = replace(nodes[fourth], state=StoreState.LEAVING)
        await ground.rebalance().run()
        blob = await ground.blob("key")
        assert (blob.profile, set(blob.stores)) == (ErasureProfile(2, 1), nodes.keys() - {fourth})
        assert await ground.read("key") == data_of("key")


async def test_a_pass_that_an_outage_spoiled_is_repeated_soon_after_a_restart(
    databases: Databases, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async with grown(databases, tmp_path, "one segment") as ground:
        with monkeypatch.context() as patched:
            patched.setattr(ground.bench.engine.stores.transport, "writable", AsyncMock(return_value=[]))
            await ground.rebalance().run()
        assert (await ground.blob("one segment")).profile == ErasureProfile(1, 0)
        ground.bench.clock.ahead_seconds += 300
        await ground.rebalance().run()
        assert (await ground.blob("one segment")).profile == ErasureProfile(4, 2)
