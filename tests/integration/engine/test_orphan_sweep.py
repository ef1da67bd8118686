"""The orphan sweep on six real stores: what no row wants goes, and nothing that anybody may still want."""

from __future__ import annotations

import asyncio
import os
import random
import shutil
import time
from collections.abc import AsyncIterator
from dataclasses import replace
from pathlib import Path
from uuid import UUID, uuid4

import psycopg
import pytest
from prometheus_client import REGISTRY

from dataplane.contracts.objects import DeleteItem
from dataplane.contracts.storage import BlobRecord, RepairReason
from dataplane.errors import ObjectDamaged, OperationAborted
from dataplane.jobs.scans import orphans as orphans_module
from dataplane.jobs.scans.orphan_rules import OrphanRules
from dataplane.jobs.scans.pass_names import REMOVE_ORPHANS
from dataplane.jobs.scans.passes import request_pass
from dataplane.shards.blob_ids import new_blob_id
from dataplane.shards.store.layout import shard_path
from dataplane.shards.store.sweep_mark import advance_mark
from tests.support.crashes.damage import flip, shard_file
from tests.support.engine import MemoryBody
from tests.support.metadata import assert_consistent, rows
from tests.support.postgres import Databases, dump_database, restore_database
from tests.support.store_passes import PLAIN, SETTINGS, PassBench, pass_bench

GRACE = SETTINGS.orphan_grace_seconds


@pytest.fixture
async def bench(databases: Databases, tmp_path: Path) -> AsyncIterator[PassBench]:
    async with pass_bench(databases, tmp_path) as made:
        yield made


def metric(name: str, **labels: str) -> float:
    return REGISTRY.get_sample_value(name, labels) or 0.0


def execute(url: str, query: str, *parameters: object) -> None:
    with psycopg.connect(url, autocommit=True) as connection:
        connection.execute(query, parameters)


def a_copy_on_another_store(bench: PassBench, blob: BlobRecord, index: int, number: int) -> Path:
    copy = Path(shard_path(str(bench.paths[number - 1]), blob.id, index))
    copy.parent.mkdir(parents=True, exist_ok=True)
    shutil.copyfile(shard_file(bench.engine.stores, blob, index), copy)
    return copy


def a_directory_for_a_shard(store: Path) -> Path:
    place = Path(shard_path(str(store), new_blob_id(), 0))
    place.mkdir(parents=True)
    return place


async def test_the_sweep_removes_nothing_from_stores_without_orphans(bench: PassBench) -> None:
    for number in range(4):
        await bench.put(f"key-{number}")
    bench.clock.ahead_seconds = 100 * GRACE
    await bench.sweep_orphans()
    assert bench.files() == 4 * 6
    for number in range(1, 7):
        assert await bench.counts(f"orphans/{number}") == {"files": 4}


async def test_orphans_are_removed_after_the_grace_period(bench: PassBench) -> None:
    kept = await bench.put("key")
    await bench.orphan()
    await bench.sweep_orphans()
    assert bench.files() == 12, "too young"
    assert metric("anvil_orphan_files", store="1", kind="young") == 1
    before = metric("anvil_orphan_removed_files_total", store="1")
    bytes_before = metric("anvil_orphan_removed_bytes_total", store="1")

    bench.clock.ahead_seconds = GRACE + 10
    for number in range(1, 7):
        await bench.orphan_sweep(number).run()
        assert (await bench.counts(f"orphans/{number}"))["removed"] == 1, "the sweep came back by itself"
        assert metric("anvil_orphan_files", store=str(number), kind="young") == 0
    assert bench.engine.stores.shard_files() == sorted(shard_file(bench.engine.stores, kept, i) for i in range(6))
    assert metric("anvil_orphan_removed_files_total", store="1") == before + 1
    assert metric("anvil_orphan_removed_bytes_total", store="1") > bytes_before + 70_000
    assert_consistent(bench.url)


async def test_parts_of_a_pending_upload_are_not_orphans(bench: PassBench) -> None:
    upload = await bench.engine.objects.create_upload(bench.bucket, "key", PLAIN)
    await bench.engine.objects.upload_part(bench.bucket, "key", upload.upload_id, 1, MemoryBody(os.urandom(200_000)))
    bench.clock.ahead_seconds = 100 * GRACE
    await bench.sweep_orphans()
    assert bench.files() == 6


async def test_a_commit_after_its_shards_were_swept_fails_and_keeps_the_old_version(bench: PassBench) -> None:
    old = await bench.put("key")
    late = await bench.orphan()
    bench.clock.ahead_seconds = GRACE + 10
    await bench.sweep_orphans()
    assert bench.files() == 6
    with pytest.raises(OperationAborted):
        await bench.commit("key", late)
    version = await bench.metadata.lookup(bench.bucket, "key")
    assert version is not None
    assert version.blob == old, "the version that the late write was to replace stays"
    assert_consistent(bench.url)


async def test_a_commit_that_wins_the_race_with_the_sweep_keeps_its_shards(
    bench: PassBench, monkeypatch: pytest.MonkeyPatch
) -> None:
    late = await bench.orphan()
    bench.clock.ahead_seconds = GRACE + 10
    bar = bench.rows.bar

    async def commit_then_bar(blob_ids: list[UUID], *, keep_seconds: float) -> frozenset[UUID]:
        await bench.commit("key", late)
        return await bar(blob_ids, keep_seconds=keep_seconds)

    monkeypatch.setattr(bench.rows, "bar", commit_then_bar)
    await bench.orphan_sweep(1).run()
    assert bench.files() == 6
    version = await bench.engine.objects.open(bench.bucket, "key")
    assert len(await bench.engine.read_all(version)) == late.size


async def test_a_file_is_removed_although_another_store_bars_its_blob_first(
    bench: PassBench, monkeypatch: pytest.MonkeyPatch
) -> None:
    await bench.orphan()
    bench.clock.ahead_seconds = GRACE + 10
    bar = bench.rows.bar

    async def bar_second(blob_ids: list[UUID], *, keep_seconds: float) -> frozenset[UUID]:
        await bar(blob_ids, keep_seconds=keep_seconds)
        return await bar(blob_ids, keep_seconds=keep_seconds)

    monkeypatch.setattr(bench.rows, "bar", bar_second)
    await bench.orphan_sweep(1).run()
    assert bench.files() == 5


async def test_the_next_pass_finishes_an_interrupted_removal(bench: PassBench) -> None:
    blob = await bench.orphan()
    assert await bench.rows.bar([blob.id], keep_seconds=3600) == {blob.id}
    bench.clock.ahead_seconds = GRACE + 10
    await bench.sweep_orphans()
    assert bench.files() == 0
    assert_consistent(bench.url)


async def test_shards_of_a_deleted_blob_are_left_to_its_deletion_task(bench: PassBench) -> None:
    blob = await bench.put("key")
    stray = a_copy_on_another_store(bench, blob, 0, blob.stores[1])
    await bench.engine.objects.delete(bench.bucket, [DeleteItem("key")])
    bench.clock.ahead_seconds = GRACE + 10
    await bench.sweep_orphans()
    assert not stray.exists(), "no task would remove this one"
    assert bench.files() == 6, "reads that began before the delete need these"


async def test_a_misplaced_shard_is_removed_only_if_the_recorded_copy_is_intact(bench: PassBench) -> None:
    blob = await bench.put("key")
    old_store = blob.stores[1]
    left_behind = a_copy_on_another_store(bench, blob, 0, old_store)
    named = shard_file(bench.engine.stores, blob, 0)
    good = named.read_bytes()
    flip(named, len(good) // 2)
    bench.clock.ahead_seconds = GRACE + 10
    sweep = bench.orphan_sweep(old_store)
    await sweep.run()
    assert left_behind.exists(), "perhaps the last good copy"
    assert bench.reports.seen == [(blob.id, 0, RepairReason.CORRUPT)]
    assert metric("anvil_orphan_files", store=str(old_store), kind="misplaced") == 1

    named.unlink()
    bench.clock.ahead_seconds += orphans_module.RECHECK_SECONDS
    await sweep.run()
    assert left_behind.exists()
    assert bench.reports.seen[-1] == (blob.id, 0, RepairReason.MISSING)

    away = bench.paths[blob.stores[0] - 1]
    away.rename(away.with_name("away"))
    bench.clock.ahead_seconds += orphans_module.RECHECK_SECONDS
    await sweep.run()
    assert left_behind.exists(), "nothing is known of the named one"
    away.with_name("away").rename(away)

    named.write_bytes(good)
    bench.clock.ahead_seconds += orphans_module.RECHECK_SECONDS
    await sweep.run()
    assert not left_behind.exists()
    assert metric("anvil_orphan_files", store=str(old_store), kind="misplaced") == 0
    assert bench.files() == 6


async def test_an_older_row_is_pointed_at_the_shards_that_have_moved_since(bench: PassBench) -> None:
    blob = await bench.put("key")
    body = await bench.engine.read_all(await bench.engine.objects.open(bench.bucket, "key"))
    execute(bench.url, "UPDATE blob SET stores = %s WHERE id = %s", [*blob.stores[1:], blob.stores[0]], blob.id)
    with pytest.raises(ObjectDamaged):
        await bench.engine.read_all(await bench.engine.objects.open(bench.bucket, "key"))
    await bench.sweep_orphans()
    assert await bench.engine.read_all(await bench.engine.objects.open(bench.bucket, "key")) == body
    assert bench.files() == 6


async def test_a_shard_written_by_a_running_repair_is_kept(bench: PassBench) -> None:
    blob = await bench.put("key")
    new_store = blob.stores[1]
    written = a_copy_on_another_store(bench, blob, 0, new_store)
    await bench.orphan_sweep(new_store).run()
    assert written.exists(), "young"
    # The repair updates the row while the sweep looks: the row names this store from now on.
    stores = [new_store, *blob.stores[1:]]
    execute(bench.url, "UPDATE blob SET stores = %s WHERE id = %s", stores, blob.id)
    bench.clock.ahead_seconds = 2 * GRACE
    await bench.orphan_sweep(new_store).run()
    assert written.exists()


async def test_a_concurrent_placement_change_cancels_the_removal(
    bench: PassBench, monkeypatch: pytest.MonkeyPatch
) -> None:
    blob = await bench.put("key")
    written = a_copy_on_another_store(bench, blob, 0, blob.stores[1])
    inspect = orphans_module.inspect_shard

    async def move_then_inspect(*arguments: object, **options: object) -> object:
        found = await inspect(*arguments, **options)  # type: ignore[arg-type]
        stores = [blob.stores[1], *blob.stores[1:]]
        execute(bench.url, "UPDATE blob SET stores = %s WHERE id = %s", stores, blob.id)
        return found

    monkeypatch.setattr(orphans_module, "inspect_shard", move_then_inspect)
    bench.clock.ahead_seconds = 2 * GRACE
    await bench.orphan_sweep(blob.stores[1]).run()
    assert written.exists()


async def test_a_store_of_another_deployment_is_not_emptied(databases: Databases, tmp_path: Path) -> None:
    """Its files are older than the store is known to this database; so it is after a restore to before the store."""
    async with pass_bench(databases, tmp_path, known_since=time.time() + 3600) as bench:
        await bench.orphan()
        bench.clock.ahead_seconds = 100 * GRACE
        await bench.sweep_orphans()
        assert bench.files() == 6
        assert await bench.counts("orphans/1") == {"files": 1, "foreign": 1}
        assert metric("anvil_orphan_files", store="1", kind="foreign") == 1


@pytest.mark.parametrize("is_copied_store", [False, True])
async def test_an_old_shard_that_was_moved_to_a_new_store_is_an_ordinary_orphan(
    databases: Databases, tmp_path: Path, is_copied_store: bool
) -> None:
    """Its object was deleted during the move. A copy of another deployment's store differs only by its sweep mark."""
    registered_at = time.time() + 3600
    async with pass_bench(databases, tmp_path, known_since=registered_at) as bench:
        blob = await bench.orphan()
        file = shard_file(bench.engine.stores, blob, blob.stores.index(1))
        os.utime(file, (registered_at + 10, registered_at + 10))
        if is_copied_store:
            advance_mark(bench.paths[0], time.time())
        bench.clock.ahead_seconds = 100 * GRACE
        for _ in range(2):
            assert await request_pass(bench.leases, "orphans/1", "a command", {REMOVE_ORPHANS: True})
            await bench.sweep_orphans()
            assert file.exists() == ("foreign" in await bench.counts("orphans/1")) == is_copied_store


async def test_too_many_orphans_are_kept_until_an_operator_confirms(
    bench: PassBench, caplog: pytest.LogCaptureFixture
) -> None:
    for number in range(3):
        await bench.put(f"key-{number}", 70_000)
    for _ in range(5):
        await bench.orphan(70_000)
    bench.clock.ahead_seconds = 2 * GRACE
    sweep = bench.orphan_sweep(1)
    sweep._rules = replace(sweep._rules, limit_files=4)
    await sweep.run()
    assert bench.files() == 8 * 6
    assert metric("anvil_orphan_files", store="1", kind="held") == 5
    assert "suspiciously many" in caplog.text
    assert rows(bench.url, "SELECT count(*) FROM blob WHERE refs = 0") == [(0,)], "nothing is barred either"

    await sweep.run()
    assert bench.files() == 8 * 6, "not the next time either"
    assert await request_pass(bench.leases, "orphans/1", "a command", {REMOVE_ORPHANS: True})
    await sweep.run()
    assert bench.files() == 8 * 6 - 5
    assert metric("anvil_orphan_files", store="1", kind="held") == 0
    assert (await bench.counts("orphans/1"))["removed"] == 5


async def test_no_orphan_is_removed_after_a_database_rollback(
    bench: PassBench, caplog: pytest.LogCaptureFixture
) -> None:
    await bench.put("key")
    await bench.sweep_orphans()
    backup = rows(bench.url, "SELECT name, holder, token, expires, cursor::text FROM lease")
    await bench.put("written after the backup")
    bench.clock.ahead_seconds += 2 * GRACE
    await bench.sweep_orphans()
    # The rows are again what they were; the files are not.
    execute(bench.url, "DELETE FROM object_version WHERE key = 'written after the backup'")
    execute(bench.url, "DELETE FROM blob WHERE NOT EXISTS (SELECT FROM object_version v WHERE v.blob_id = blob.id)")
    execute(bench.url, "DELETE FROM lease")
    for name, holder, token, expires, cursor in backup:
        execute(bench.url, "INSERT INTO lease VALUES (%s, %s, %s, %s, %s)", name, holder, token, expires, cursor)

    sweep = bench.orphan_sweep(1)
    for _ in range(3):
        bench.clock.ahead_seconds += 2 * GRACE
        await sweep.run()
        assert bench.files() == 12, "it is not forgotten from one sweep to the next"
    assert metric("anvil_orphan_files", store="1", kind="held") == 1
    assert "the database may be an older copy" in caplog.text

    assert await request_pass(bench.leases, "orphans/1", "a command", {REMOVE_ORPHANS: True})
    await sweep.run()
    assert bench.files() == 11
    assert metric("anvil_orphan_files", store="1", kind="held") == 0


async def test_no_orphan_is_removed_after_a_dump_from_after_the_last_sweep_is_restored(bench: PassBench) -> None:
    await bench.sweep_orphans()
    dump = await asyncio.to_thread(dump_database, bench.url)
    await bench.put("written after the dump")
    await asyncio.to_thread(restore_database, bench.url, dump)
    for _ in range(2):
        bench.clock.ahead_seconds += 2 * GRACE
        await bench.sweep_orphans()
    assert bench.files() == 6
    assert (await bench.counts("orphans/1"))["held"] == 1


async def test_orphans_are_kept_if_the_sweep_mark_is_unknown_to_the_database(bench: PassBench) -> None:
    await bench.orphan()
    advance_mark(bench.paths[0], 1000.0)
    bench.clock.ahead_seconds += 2 * GRACE
    await bench.sweep_orphans()
    assert bench.files() == 1
    assert await bench.counts("orphans/1") == {"files": 1, "unknown": 1, "held": 1}


async def test_an_unknown_sweep_mark_is_accepted_after_a_pass_without_orphans(bench: PassBench) -> None:
    advance_mark(bench.paths[0], 1000.0)
    await bench.orphan_sweep(1).run()
    await bench.orphan()
    bench.clock.ahead_seconds += 2 * GRACE
    await bench.orphan_sweep(1).run()
    assert bench.files() == 5


async def test_a_rollback_under_a_running_node_is_still_detected(bench: PassBench) -> None:
    sweep = bench.orphan_sweep(1)
    await sweep.run()
    [(older,)] = rows(bench.url, "SELECT cursor::text FROM lease WHERE name = 'orphans/1'")
    assert await request_pass(bench.leases, "orphans/1", "a command")
    await sweep.run()
    await bench.orphan()
    execute(bench.url, "UPDATE lease SET cursor = %s WHERE name = 'orphans/1'", older)
    await sweep.run()  # No pass is due yet.
    bench.clock.ahead_seconds = GRACE + SETTINGS.sweep_interval_seconds
    await sweep.run()
    assert bench.files() == 6


async def test_sweeps_continue_after_a_clock_that_was_ahead_is_corrected(bench: PassBench) -> None:
    sweep = bench.orphan_sweep(1)
    for bench.clock.ahead_seconds in (365 * 86400, 0):
        await sweep.run()
    await bench.orphan()
    bench.clock.ahead_seconds = GRACE + SETTINGS.sweep_interval_seconds
    await sweep.run()
    assert bench.files() == 5


async def test_unrecognized_files_are_counted_and_kept(bench: PassBench) -> None:
    blob = await bench.put("key")
    leaf = shard_file(bench.engine.stores, blob, 0).parent
    other_leaf = bench.paths[blob.stores[0] - 1] / "shards" / "00" / "00"
    other_leaf.mkdir(parents=True)
    strange = [
        leaf / "notes.txt",
        leaf / f"{uuid4()}.0",  # belongs into another leaf
        other_leaf / f"{blob.id}.0",
        leaf / f"{blob.id}.7",  # an index that the profile does not have
        leaf / f"{blob.id}.32",
    ]
    for file in strange:
        file.write_bytes(b"whose is this")
    in_the_way = a_directory_for_a_shard(bench.paths[blob.stores[0] - 1])
    bench.clock.ahead_seconds = 2 * GRACE
    await bench.orphan_sweep(blob.stores[0]).run()
    assert all(file.exists() for file in [*strange, in_the_way])
    number = blob.stores[0]
    assert await bench.counts(f"orphans/{number}") == {"files": 3, "strange": 6}
    assert metric("anvil_orphan_files", store=str(number), kind="strange") == 6


async def test_an_undeletable_file_does_not_block_other_removals(
    bench: PassBench, monkeypatch: pytest.MonkeyPatch
) -> None:
    blobs = [await bench.orphan(70_000) for _ in range(3)]
    stuck = min(shard_file(bench.engine.stores, blob, blob.stores.index(1)).name for blob in blobs)
    real = os.unlink

    def refuse(path: str, *arguments: object, **options: object) -> None:
        if str(path).endswith(stuck):
            raise PermissionError(1, "Operation not permitted", path)
        real(path, *arguments, **options)  # type: ignore[arg-type]

    monkeypatch.setattr(os, "unlink", refuse)
    bench.clock.ahead_seconds = 2 * GRACE
    sweep = bench.orphan_sweep(1)
    await sweep.run()
    assert [file.name for file in bench.paths[0].glob("shards/*/*/*")] == [stuck]
    assert metric("anvil_orphan_files", store="1", kind="stuck") == 1
    monkeypatch.undo()
    bench.clock.ahead_seconds += SETTINGS.sweep_interval_seconds
    await sweep.run()
    assert list(bench.paths[0].glob("shards/*/*/*")) == []
    assert metric("anvil_orphan_files", store="1", kind="stuck") == 0


async def test_a_pass_over_an_unreachable_store_is_not_recorded_as_complete(bench: PassBench) -> None:
    await bench.put("key")
    path = bench.paths[0]
    path.rename(path.with_name("away"))
    path.mkdir()
    await bench.orphan_sweep(1).run()
    assert (await bench.state("orphans/1")).last is None
    path.rmdir()
    path.with_name("away").rename(path)
    await bench.orphan_sweep(1).run()
    assert await bench.counts("orphans/1") == {"files": 1}


async def test_concurrent_sweeps_never_damage_acknowledged_writes(bench: PassBench) -> None:
    """No grace at all and sweeps without pause: writes may fail, but what is acknowledged is whole."""
    passes = bench.passes
    chance = random.Random(3)
    sweeps = [passes.orphan_sweep(store) for store in passes.stores]
    for sweep in sweeps:
        sweep._rules = OrphanRules(grace_seconds=0.0, known_since=0.0)
        sweep._interval_seconds = 0.0
    bench.clock.ahead_seconds = 1.0
    acknowledged: dict[str, int] = {}
    stop = asyncio.Event()

    async def write(writer: int) -> None:
        for number in range(12):
            key, size = f"{writer}-{number % 4}", chance.randrange(70_000, 200_000)
            try:
                await bench.put(key, size)
            except OperationAborted:
                continue  # the sweep was first
            acknowledged[key] = size

    async def sweep_on() -> None:
        while not stop.is_set():
            for sweep in sweeps:
                await sweep.run()

    sweeping = asyncio.create_task(sweep_on())
    await asyncio.gather(*(write(writer) for writer in range(4)))
    stop.set()
    await sweeping
    assert acknowledged
    for key, size in acknowledged.items():
        version = await bench.engine.objects.open(bench.bucket, key)
        assert await bench.engine.read_all(version) == random.Random(key).randbytes(size)
