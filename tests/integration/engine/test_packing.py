"""Packing and compaction on six real stores and a database, one step at a time."""

from __future__ import annotations

import random
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from math import inf
from pathlib import Path

import psycopg
import pytest

from anvil_durability.snapshots.catalog import NO_SNAPSHOTS
from dataplane.contracts.buckets import Versioning
from dataplane.contracts.objects import DeleteItem, ObjectAttributes, ObjectVersion, RenameRequest
from dataplane.contracts.packs import PACK_LEASES
from dataplane.contracts.seals import CustomerKey
from dataplane.contracts.storage import ErasureProfile, StoreCondition
from dataplane.crypto.envelope import Envelope
from dataplane.errors import NoSuchKey, ObjectDamaged, Overloaded, StorageFull, Unavailable
from dataplane.jobs.cleanup.delete_object import DeleteObjectHandler
from dataplane.jobs.packing.compaction import Compactor
from dataplane.jobs.packing.deferral import Deferral
from dataplane.jobs.packing.pack_writer import PackWriter
from dataplane.jobs.packing.packer import Packer, PackSettings
from dataplane.jobs.verify.blob_check import BlobVerifier
from dataplane.jobs.verify.verdicts import Redundancy, VerifyDepth, VerifyTotals
from dataplane.jobs.verify.verify import BucketVerifier, VerifiedBucket
from dataplane.metadata.listings.inventory import Inventory
from dataplane.metadata.packs.garbage import MERGED_PACKS, GarbageRows
from dataplane.metadata.packs.moves import PackMoves
from dataplane.metadata.packs.staging import StagingRows
from dataplane.objects import staging_gate
from dataplane.objects.settings import ObjectSettings
from dataplane.placement.policy import StripePolicy
from dataplane.runtime import failpoints
from dataplane.shards.store.files import StoreDirectory
from dataplane.tasks.leased import LeaseManager
from dataplane.transport.base import StoreSpace
from tests.support.crashes.damage import flip, shard_file
from tests.support.engine import RING, MemoryBody
from tests.support.metadata import assert_consistent, make_bucket, rows
from tests.support.postgres import Databases
from tests.support.store_passes import PLAIN, PassBench, pass_bench
from tests.support.waiting import wait_until

MIB = 1 << 20
CUSTOMER = CustomerKey(b"c" * 32, "")
AT_ONCE = PackSettings(after_seconds=0)
DEFERRING = replace(AT_ONCE, defers=True)


class InterruptedMoves(PackMoves):
    """Lets a test act between the writing of a pack and the change of the rows."""

    meanwhile: Callable[[], Awaitable[object]] | None = None

    async def move(self, *arguments):
        action, self.meanwhile = self.meanwhile, None
        if action is not None:
            await action()
        return await super().move(*arguments)


class Site:
    def __init__(self, bench: PassBench) -> None:
        self.bench, self.objects, self.bucket = bench, bench.engine.objects, bench.bucket
        self.contents: dict[str, bytes] = {}
        self.snapshots = NO_SNAPSHOTS
        self.profiles: dict[str, ErasureProfile] = {}
        pool = bench.metadata.pool
        self.moves, self.staging, self.garbage = InterruptedMoves(pool), StagingRows(pool), GarbageRows(pool)
        self._writer = PackWriter(self.moves, bench.engine.reader, lambda: bench.engine.writer.settings, self._profile)
        self._random = random.Random(1)

    async def _profile(self, _bucket_id: int, storage_class: str) -> ErasureProfile | None:
        return self.profiles.get(storage_class)

    async def _snapshots(self) -> tuple[float, float]:
        return self.snapshots

    def packer(self, settings: PackSettings = AT_ONCE, capacity_bytes: int = 0) -> Packer:
        keeper = LeaseManager(self.bench.leases, "steward")
        deferral = Deferral(self.staging, lambda: capacity_bytes)
        return Packer(self.staging, self.garbage, self._writer, keeper, deferral=deferral, settings=settings)

    async def pack(self) -> None:
        await self.packer().run()

    async def compact(self) -> None:
        """Compact, and delete the shards that are no longer needed."""
        keeper = LeaseManager(self.bench.leases, "steward")
        compactor = Compactor(self.garbage, self._writer, keeper, self._snapshots, AT_ONCE)
        await compactor.run()
        await compactor.release_retired()
        handler = DeleteObjectHandler(self.bench.metadata, self.bench.engine.stores.transport)
        for (payload,) in rows(self.bench.url, "DELETE FROM task WHERE kind = 'DeleteObject' RETURNING payload"):
            await handler.run(payload)

    async def put(self, key: str, size: int = 20_000, attributes: ObjectAttributes = PLAIN) -> None:
        data = self._random.randbytes(size)
        await self.objects.put(self.bucket, key, MemoryBody(data), attributes)
        self.contents[key] = data

    async def fill(self, count: int, size: int = 20_000) -> None:
        for number in range(count):
            await self.put(f"{number:02}", size)

    async def delete(self, keys: Iterable[str]) -> None:
        for key in list(keys):
            await self.objects.delete(self.bucket, [DeleteItem(key)])
            del self.contents[key]

    async def open(self, key: str) -> ObjectVersion:
        version = await self.objects.open(self.bucket, key)
        return self.objects.seals.unlock(version, CUSTOMER) if version.seal else version

    async def read(self, key: str, *bounds: int) -> bytes:
        return await self.bench.engine.read_all(await self.open(key), *bounds)

    async def unpacked(self) -> set[str]:
        return {key for key in self.contents if (await self.open(key)).packed is None}

    async def pack_files(self, key: str) -> list[Path]:
        pack = (await self.open(key)).packed.pack
        return [shard_file(self.bench.engine.stores, pack, index) for index in range(pack.profile.shards)]

    async def verify(self, depth: VerifyDepth = VerifyDepth.READ) -> dict[str, Redundancy]:
        totals, inventory, envelope = VerifyTotals(), Inventory(self.bench.metadata.pool), Envelope(RING)
        with ThreadPoolExecutor(2) as pool:
            blobs = BlobVerifier(inventory, self.bench.engine.stores.transport, envelope, pool, totals, depth=depth)
            verifier = BucketVerifier(inventory, blobs, envelope, totals, depth=depth)
            return {each.key: each.verdict.state async for each in verifier.run(VerifiedBucket(self.bucket.id, ""))}

    async def check(self) -> None:
        assert [key for key, data in self.contents.items() if await self.read(key) != data] == []
        assert_consistent(self.bench.url)


@pytest.fixture
async def site(databases: Databases, tmp_path: Path, request: pytest.FixtureRequest) -> AsyncIterator[Site]:
    async with pass_bench(databases, tmp_path, engine=getattr(request, "param", None)) as bench:
        made = Site(bench)
        await made.pack()
        yield made


with_and_without_encryption = pytest.mark.parametrize(
    "site", [ObjectSettings(), ObjectSettings(encrypt_at_rest=False)], indirect=True, ids=["encrypted", "plain"]
)


@with_and_without_encryption
async def test_packing_changes_nothing_that_a_client_sees(site: Site) -> None:
    for size in (0, 1024, 1025, 65_536, 65_537, 700_001, MIB, MIB + 1):
        await site.put(str(size), size)
    for key, size in (("sealed row", 5000), ("sealed blob", 200_000)):
        await site.put(key, size, ObjectAttributes(seal=site.objects.seals.make(CUSTOMER, site.bucket, key)))
    before = {key: await site.open(key) for key in site.contents}
    events = rows(site.bench.url, "SELECT count(*) FROM journal")

    await site.pack()
    await site.compact()

    assert await site.unpacked() == {"0", "1024", str(MIB + 1)}
    assert site.bench.files() == 3 * 6, "a pack of rows, a pack of blobs, and the large object"
    assert rows(site.bench.url, "SELECT count(*) FROM journal") == events
    for key, old in before.items():
        assert replace(await site.open(key), packed=None, inline=old.inline, blob=old.blob) == old
        assert await site.read(key, old.size // 3, old.size // 2) == site.contents[key][old.size // 3 : old.size // 2]
        assert await site.bench.engine.read_all(old) == site.contents[key], "a lookup from before still reads"
    await site.check()
    assert await site.verify() == {}
    assert await site.bench.scrub_all() == []


@pytest.mark.parametrize("size", [5000, 200_000])
@pytest.mark.parametrize("is_sealed", [False, True])
async def test_a_copy_outlives_the_pack_of_its_source(site: Site, size: int, is_sealed: bool) -> None:
    seals = site.objects.seals
    await site.put("a", size, ObjectAttributes(seal=seals.make(CUSTOMER, site.bucket, "a") if is_sealed else None))
    await site.pack()
    source = await site.open("a")
    seal = seals.make(CUSTOMER, site.bucket, "b", like=source.seal) if is_sealed else None
    copied = await site.objects.copy(site.bucket, source, site.bucket, "b", ObjectAttributes(seal=seal))
    assert copied.etag == source.etag
    site.contents["b"] = site.contents["a"]
    await site.delete(["a"])
    await site.pack()
    await site.compact()
    assert site.bench.files() == 6
    await site.check()


async def test_copies_that_share_a_blob_are_not_stored_twice(site: Site) -> None:
    await site.put("a", 200_000)
    await site.objects.copy(site.bucket, await site.open("a"), site.bucket, "b", PLAIN)
    await site.pack()
    assert site.bench.files() == 6
    assert await site.staging.blob_groups(0) == []


@pytest.mark.parametrize("size", [20_000, 100_000])
@pytest.mark.parametrize("is_compaction", [False, True])
async def test_a_concurrent_write_wins(site: Site, size: int, is_compaction: bool) -> None:
    await site.fill(10, size)
    if is_compaction:
        await site.pack()
        await site.delete(list(site.contents)[5:])

    async def write() -> None:
        await site.put("00", size)
        await site.put("01", 5)
        await site.delete(["02"])
        await site.objects.rename(site.bucket, RenameRequest(await site.open("03"), "renamed"))
        site.contents["renamed"] = site.contents.pop("03")

    site.moves.meanwhile = write
    for step in (site.compact, site.pack, site.compact):
        await step()
        await site.check()
    assert await site.unpacked() == {"01"}
    with pytest.raises(NoSuchKey):
        await site.open("02")


async def test_a_paused_packer_does_not_use_its_pack_after_it_was_released(site: Site) -> None:
    await site.fill(3)
    site.moves.meanwhile = site.compact
    await site.pack()
    assert site.bench.files() == 0
    await site.check()


async def test_two_nodes_can_compact_the_same_pack(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    """A node of release 0.3 compacts under another lease."""
    await site.fill(10)
    await site.pack()
    await site.delete(list(site.contents)[5:])
    [(source_id,)] = rows(site.bench.url, "SELECT id FROM pack")

    async def overtake() -> None:
        monkeypatch.setattr("dataplane.jobs.packing.compaction.NAME", "another lease")
        [(unused_id,)] = rows(site.bench.url, "SELECT id FROM pack WHERE id <> %s", [source_id])
        await site.garbage.postpone([unused_id], 3600)
        await site.compact()
        assert (await site.open("00")).packed.pack.id not in (source_id, unused_id)
        await site.garbage.postpone([unused_id], 0)

    site.moves.meanwhile = overtake
    await site.compact()
    assert site.bench.files() == 6
    await site.check()


async def test_a_locked_row_is_packed_later(site: Site) -> None:
    await site.staging.stop()
    await site.fill(3)
    await site.staging.start()
    with psycopg.connect(site.bench.url) as client:
        client.execute("SELECT FROM object_version WHERE key = '01' FOR UPDATE")
        await site.pack()
        assert await site.unpacked() == {"01"}
    await site.pack()
    assert await site.unpacked() == set()


async def test_the_space_of_deleted_objects_returns(site: Site) -> None:
    await site.fill(60, 60_000)
    await site.packer(replace(AT_ONCE, pack_bytes=MIB)).run()
    stale = await site.open("10")
    await site.delete(key for key in site.contents if not key.endswith("0"))
    await site.compact()
    assert sum(file.stat().st_size for file in site.bench.engine.stores.shard_files()) < 1.51 * 6 * 60_000
    assert await site.bench.engine.read_all(stale) == site.contents["10"]
    await site.check()
    await site.delete(site.contents)
    await site.compact()
    assert site.bench.files() == 0


async def test_compaction_frees_space_on_drives_that_are_full_for_clients(
    site: Site, monkeypatch: pytest.MonkeyPatch
) -> None:
    await site.fill(10)
    await site.pack()
    [file, *_] = await site.pack_files("00")
    monkeypatch.setattr(StoreDirectory, "space", lambda _: StoreSpace(10_000 * MIB, 100 * MIB))
    await site.bench.engine.stores.transport.writable(0, fresh=True)
    with pytest.raises(StorageFull):
        await site.put("large", 100_000)
    await site.put("small")
    await site.pack()
    assert await site.unpacked() == {"small"}

    await site.delete(list(site.contents)[::2])
    await site.compact()
    assert not file.exists()
    await site.check()


async def test_a_little_garbage_is_removed_after_a_month(site: Site) -> None:
    await site.fill(10)
    await site.pack()
    [file, *_] = await site.pack_files("00")
    await site.delete(["01"])
    await site.compact()
    assert file.exists()
    rows(site.bench.url, "UPDATE pack SET idle_since = now() - interval '31 days' RETURNING id")
    await site.compact()
    assert not file.exists()
    await site.check()


async def test_small_packs_are_merged_and_old_versions_stay_readable(site: Site) -> None:
    site.bucket, versions = make_bucket(site.bench.url, Versioning.ENABLED, object_lock=True), {}
    for _ in range(MERGED_PACKS):
        await site.put("a", attributes=ObjectAttributes(legal_hold=True))
        versions[(await site.open("a")).version_id] = site.contents["a"]
        await site.pack()
    await site.compact()
    assert site.bench.files() == 6
    for version_id, data in versions.items():
        version = await site.objects.open(site.bucket, "a", version_id)
        assert (version.legal_hold, await site.bench.engine.read_all(version)) == (True, data)


async def test_a_wrong_counter_does_not_release_a_pack(site: Site) -> None:
    await site.fill(3)
    await site.pack()
    [(pack_id,)] = rows(site.bench.url, "UPDATE pack SET live_bytes = 0 RETURNING id")
    assert not await site.garbage.release(pack_id)
    await site.compact()
    await site.check()


async def test_a_snapshot_keeps_only_the_blobs_that_it_may_refer_to(site: Site) -> None:
    await site.put("before", 100_000)
    site.snapshots = ((await site.bench.metadata.pool.now()).timestamp(),) * 2
    await site.pack()
    await site.put("after", 100_000)
    await site.pack()
    await site.compact()
    assert site.bench.files() == 3 * 6
    site.snapshots = ((await site.bench.metadata.pool.now()).timestamp(), inf)
    await site.compact()
    assert site.bench.files() == 2 * 6


@with_and_without_encryption
async def test_damage_is_corrected_up_to_the_parity_and_reported_beyond(site: Site) -> None:
    await site.fill(8)
    await site.pack()
    files = await site.pack_files("00")
    flip(files[0], 500)
    files[1].unlink()
    await site.check()
    assert set((await site.verify()).values()) == {Redundancy.SHORT}

    files[5].unlink()
    lost = {"00", "02", "03"}
    verdicts = await site.verify()
    assert verdicts == {key: Redundancy.LOST if key in lost else Redundancy.SHORT for key in site.contents}
    with pytest.raises(ObjectDamaged):
        await site.read("00")
    with pytest.raises(ObjectDamaged):
        await site.objects.copy(site.bucket, await site.open("00"), site.bucket, "07", PLAIN)

    await site.delete(["04", "05", "06"])
    await site.compact()
    assert await site.verify() == dict.fromkeys(lost, Redundancy.LOST), "the readable ones have a new pack"
    assert files[0].exists()


@pytest.mark.parametrize("is_cached", [False, True])
async def test_a_read_needs_only_the_shards_with_its_bytes(site: Site, is_cached: bool) -> None:
    site.profiles["STANDARD"] = ErasureProfile(3, 3)  # The fragments of a segment are padded.
    await site.fill(40, 60_001)
    await site.pack()
    if not is_cached:
        site.bench.engine.reader.own_files = None
    files = await site.pack_files("00")
    for file in files:
        flip(file, 3)  # No segment can be read without the headers.
    await site.check()
    for file in files[1:]:
        file.unlink()
    assert await site.read("01") == site.contents["01"]


@pytest.mark.parametrize("point", ["shards.renamed", "shards.read"])
async def test_a_pack_with_one_failed_shard_is_removed(site: Site, point: str) -> None:
    await site.fill(2)
    with failpoints.armed(point, failpoints.on_hit(3, failpoints.failing(5))), pytest.raises(Unavailable):
        await site.pack()
    assert (await site.unpacked(), site.bench.files()) == ({"00", "01"}, 0)


async def test_packing_waits_while_a_pack_would_get_less_parity(site: Site) -> None:
    stores = site.bench.engine.stores
    stores.transport.policy = StripePolicy(tuple(stores.records))
    await site.fill(2)
    stores.transport.apply_store_states(
        {each.number: StoreCondition(replace(each, read_only=each.number > 3)) for each in stores.records}
    )
    await site.pack()
    assert site.bench.files() == 0
    await site.packer(replace(AT_ONCE, max_staged_bytes=80_000)).run()
    assert site.bench.files() == 3, "unless the backlog would soon stop the clients"


async def test_a_full_backlog_slows_only_its_cause(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(staging_gate, "REFRESH_SECONDS", 0)
    packer, other = site.packer(PackSettings(3600, max_staged_bytes=100_000)), make_bucket(site.bench.url)
    await site.fill(5)
    await site.objects.put(other, "a", MemoryBody(bytes(2000)), PLAIN)
    await packer.limit_backlog()
    with pytest.raises(Overloaded):
        await site.put("refused")
    with pytest.raises(Overloaded):
        await site.objects.copy(site.bucket, await site.open("00"), site.bucket, "refused", PLAIN)
    await site.put("tiny", 1024)
    await site.put("large", 100_000)
    await site.objects.put(other, "b", MemoryBody(bytes(2000)), PLAIN)
    await packer.run()
    await packer.limit_backlog()
    await site.put("accepted")


def age_queue(site: Site, days: int) -> None:
    assert rows(site.bench.url, "UPDATE staged_version SET since = since - %s * interval '1 day' RETURNING 1", [days])


async def test_quiet_buckets_get_no_files_until_they_have_enough_data(site: Site) -> None:
    for _ in range(20):
        await site.objects.put(make_bucket(site.bench.url), "a", MemoryBody(bytes(4096)), PLAIN)
    await site.fill(10, 60_000)
    await site.packer(DEFERRING).run()
    assert (site.bench.files(), await site.staging.backlog()) == (0, (0, 0))
    await site.put("00", 60_000)
    await site.delete(["01"])
    await site.check()

    for number in range(9):
        await site.put(f"later/{number}", 60_000)
    await site.packer(DEFERRING).run()
    assert (site.bench.files(), await site.unpacked()) == (6, set())
    await site.check()


@pytest.mark.parametrize(("count", "files"), [(3, 0), (4, 6)])
async def test_after_a_day_a_quiet_bucket_is_packed_unless_it_is_tiny(site: Site, count: int, files: int) -> None:
    await site.fill(count)
    await site.packer(DEFERRING).run()
    age_queue(site, days=1)
    await site.packer(DEFERRING).run()
    assert site.bench.files() == files


async def test_the_largest_quiet_bucket_is_packed_when_too_much_is_deferred(site: Site) -> None:
    await site.fill(4)
    await site.packer(DEFERRING, capacity_bytes=100_000_000).run()
    assert site.bench.files() == 0
    await site.objects.put(make_bucket(site.bench.url), "a", MemoryBody(bytes(30_000)), PLAIN)
    await site.packer(DEFERRING, capacity_bytes=100_000_000).run()
    assert (site.bench.files(), await site.unpacked()) == (6, set())


async def test_other_classes_are_not_deferred_and_an_explicit_wait_ends_all_deferrals(site: Site) -> None:
    await site.put("cold", attributes=ObjectAttributes(storage_class="GLACIER_IR"))
    await site.put("standard")
    await site.packer(DEFERRING).run()
    assert await site.unpacked() == {"standard"}
    await site.pack()
    assert await site.unpacked() == set()


async def test_a_long_backlog_does_not_pack_quiet_buckets_early(site: Site) -> None:
    await site.fill(5)
    await site.objects.put(make_bucket(site.bench.url), "a", MemoryBody(bytes(2000)), PLAIN)
    await site.packer(PackSettings(3600, max_staged_bytes=150_000)).run()
    assert (site.bench.files(), await site.unpacked()) == (6, set())


@pytest.mark.parametrize("size", [5000, 70_000])
async def test_several_nodes_pack_a_bucket_with_a_long_queue(site: Site, size: int) -> None:
    for number in range(PACK_LEASES):
        await site.put(str(number), size)
        rows(site.bench.url, "SELECT setval('object_version_id_seq', %s)", [256 * (number + 1)])
    assert await site.bench.leases.acquire(f"packing/{site.bucket.id % PACK_LEASES}", "another node", 60)
    await site.packer(replace(AT_ONCE, pack_bytes=size)).run()
    assert await site.unpacked() == {"0"}
    await site.check()


async def test_a_node_compacts_while_another_is_busy_with_another_bucket(site: Site) -> None:
    busy = site.bucket
    for bucket in (busy, make_bucket(site.bench.url)):
        site.bucket = bucket
        await site.fill(2)
        await site.pack()
        await site.delete(site.contents)
    assert await site.bench.leases.acquire(f"compaction/{busy.id % PACK_LEASES}", "another node", 60)
    await site.compact()
    assert rows(site.bench.url, "SELECT bucket_id FROM pack") == [(busy.id,)]


def test_vacuum_shrinks_the_table_of_bodies_after_the_last_few_are_gone(databases: Databases) -> None:
    size = "SELECT pg_relation_size(reltoastrelid) FROM pg_class WHERE relname = 'object_version'"
    with psycopg.connect(databases.regional_url, autocommit=True) as connection:

        def vacuum() -> int:
            connection.execute("VACUUM object_version")
            return connection.execute(size).fetchone()[0]

        connection.execute(
            "INSERT INTO object_version (bucket_id, key, change, body) "
            "SELECT 1, n, n, repeat('x', 32768)::bytea FROM generate_series(1, 200) AS n"
        )
        connection.execute("UPDATE object_version SET body = NULL WHERE change < 200")
        assert vacuum() > 6 * MIB
        connection.execute("UPDATE object_version SET body = NULL")
        wait_until(lambda: vacuum() == 0, "the table is empty")
