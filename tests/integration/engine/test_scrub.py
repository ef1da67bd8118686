"""Scrubbing six real stores: every kind of damage found, nothing else reported, resumed where it stood."""

from __future__ import annotations

import asyncio
import ctypes
import errno
import time
from collections.abc import AsyncIterator
from dataclasses import replace
from pathlib import Path

import pytest
from prometheus_client import REGISTRY

from dataplane.contracts.objects import DeleteItem
from dataplane.contracts.storage import RepairReason
from dataplane.erasure.stripes import StripeLayout
from dataplane.jobs.scans import passes as passes_module
from dataplane.jobs.scans import scrub as scrub_module
from dataplane.jobs.scans.passes import request_pass
from dataplane.runtime import failpoints
from dataplane.tasks.leased import LeaseLostError
from tests.support.crashes.damage import DAMAGE, flip, shard_file, swap
from tests.support.metadata import rows
from tests.support.postgres import Databases
from tests.support.store_passes import SETTINGS, PassBench, indexes_on, make_passes, pass_bench
from tests.support.waiting import until


@pytest.fixture
async def bench(databases: Databases, tmp_path: Path) -> AsyncIterator[PassBench]:
    async with pass_bench(databases, tmp_path) as made:
        yield made


def metric(name: str, **labels: str) -> float:
    return REGISTRY.get_sample_value(name, labels) or 0.0


async def test_clean_stores_give_no_findings(bench: PassBench) -> None:
    blobs = [await bench.put(f"key-{number}", 70_000 + number * 50_000) for number in range(5)]
    await bench.orphan()
    before = metric("anvil_scrub_read_bytes_total", store="1")
    assert await bench.scrub_all() == []
    for number in range(1, 7):
        whole = sum(StripeLayout.of(blob).shard_bytes for blob in blobs)
        assert await bench.counts(f"scrub/{number}") == {"good": 5, "bytes": whole}
        assert metric("anvil_scrub_progress_ratio", store=str(number)) == 1
        assert metric("anvil_scrub_damaged_shards", store=str(number)) == 0
    assert metric("anvil_scrub_read_bytes_total", store="1") == before + whole
    assert abs(metric("anvil_scrub_last_end_timestamp_seconds", store="1") - time.time()) < 2000
    assert bench.files() == 6 * 6, "nothing is removed, orphans neither"
    assert rows(bench.url, "SELECT count(*) FROM task") == [(0,)]


async def test_every_damage_is_found_and_nothing_else(bench: PassBench) -> None:
    blobs = {kind: await bench.put(kind) for kind in DAMAGE}
    expected = set()
    for place, (kind, blob) in enumerate(blobs.items()):
        index = place % 6
        DAMAGE[kind](shard_file(bench.engine.stores, blob, index), blob)
        expected.add((blob.id, index, RepairReason.CORRUPT))
    first, second = await bench.put("swapped-1"), await bench.put("swapped-2")
    swap(shard_file(bench.engine.stores, first, 1), shard_file(bench.engine.stores, second, 1))
    expected |= {(blob.id, 1, RepairReason.CORRUPT) for blob in (first, second)}
    found = await bench.scrub_all()
    assert set(found) == expected
    assert len(found) == len(expected), "each once"
    assert bench.reports.parities == {2}
    assert bench.reports.flushes > 0
    damaged = sum(metric("anvil_scrub_damaged_shards", store=str(number)) for number in range(1, 7))
    assert damaged == len(expected)


async def test_metrics_fall_when_the_damage_is_repaired(bench: PassBench) -> None:
    blob = await bench.put("key")
    file = shard_file(bench.engine.stores, blob, 2)
    good, store = file.read_bytes(), str(blob.stores[2])
    flip(file, 100)
    await bench.scrub_all()
    assert metric("anvil_scrub_damaged_shards", store=store) == 1
    file.write_bytes(good)
    assert await bench.scrub_all() == []
    assert metric("anvil_scrub_damaged_shards", store=store) == 0


async def test_a_file_that_the_drive_cannot_read_is_damage(bench: PassBench) -> None:
    blob = await bench.put("key")
    with failpoints.armed("shards.read", failpoints.failing(errno.EIO)):
        found = await bench.scrub_all()
    assert sorted(found) == [(blob.id, index, RepairReason.CORRUPT) for index in range(6)]


async def test_what_is_deleted_while_it_is_read_is_no_damage(bench: PassBench, monkeypatch: pytest.MonkeyPatch) -> None:
    blob = await bench.put("key")
    inspect = scrub_module.inspect_source

    async def delete_then_inspect(*arguments: object, **options: object) -> object:
        await bench.engine.objects.delete(bench.bucket, [DeleteItem("key")])
        for index in range(6):
            shard_file(bench.engine.stores, blob, index).unlink(missing_ok=True)
        return await inspect(*arguments, **options)  # type: ignore[arg-type]

    monkeypatch.setattr(scrub_module, "inspect_source", delete_then_inspect)
    assert await bench.scrub_all() == []


async def test_a_shard_that_vanishes_under_a_living_row_is_missing(
    bench: PassBench, monkeypatch: pytest.MonkeyPatch
) -> None:
    blob = await bench.put("key")
    inspect = scrub_module.inspect_source

    async def remove_then_inspect(*arguments: object, **options: object) -> object:
        shard_file(bench.engine.stores, blob, 4).unlink(missing_ok=True)
        return await inspect(*arguments, **options)  # type: ignore[arg-type]

    monkeypatch.setattr(scrub_module, "inspect_source", remove_then_inspect)
    [index] = indexes_on(blob, blob.stores[4])
    await bench.scrub(blob.stores[4]).run()
    assert bench.reports.seen == [(blob.id, index, RepairReason.MISSING)]


async def test_a_store_that_goes_away_interrupts_the_pass_only(bench: PassBench) -> None:
    blob = await bench.put("key")
    number = blob.stores[0]
    path = bench.paths[number - 1]
    path.rename(path.with_name("away"))
    scrub = bench.scrub(number)
    await scrub.run()
    state = await bench.state(f"scrub/{number}")
    assert state.began is not None
    assert state.last is None
    path.with_name("away").rename(path)
    await scrub.run()
    assert (await bench.counts(f"scrub/{number}"))["good"] == 1
    assert bench.reports.seen == []


async def test_a_pass_goes_on_where_another_process_was_killed(
    bench: PassBench, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(passes_module, "SAVE_SECONDS", 0.0)
    monkeypatch.setattr(scrub_module, "NAMES_PER_BATCH", 5)
    for number in range(12):
        await bench.put(f"key-{number}", 70_000)
    seen: list[str] = []
    inspect = scrub_module.inspect_source

    async def counted(source: object, blob: object, index: int, **options: object) -> object:
        seen.append(str(blob.id))  # type: ignore[attr-defined]
        if len(seen) == 5:
            await asyncio.Event().wait()
        return await inspect(source, blob, index, **options)  # type: ignore[arg-type]

    monkeypatch.setattr(scrub_module, "inspect_source", counted)
    killed = asyncio.create_task(bench.scrub(1).run())
    await until(lambda: len(seen) == 5, "five shards were looked at")
    killed.cancel()
    await asyncio.gather(killed, return_exceptions=True)

    other = make_passes(bench.engine, bench.rows, bench.reports, bench.leases, bench.clock)
    try:
        await other.scrub(other.stores[0]).run()
    finally:
        other.close()
    assert len(seen) == 13, "the fifth again, no other one"
    assert seen[4] == seen[5]
    assert len(set(seen)) == 12
    assert (await bench.counts("scrub/1"))["good"] == 12


async def test_a_holder_that_lost_its_lease_cannot_set_the_place_back(
    bench: PassBench, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(passes_module, "SAVE_SECONDS", 0.0)
    for number in range(3):
        await bench.put(f"key-{number}", 70_000)
    inspect = scrub_module.inspect_source

    async def steal_and_inspect(*arguments: object, **options: object) -> object:
        rows(bench.url, "UPDATE lease SET token = token + 1, holder = 'thief' RETURNING 1")
        return await inspect(*arguments, **options)  # type: ignore[arg-type]

    monkeypatch.setattr(scrub_module, "inspect_source", steal_and_inspect)
    with pytest.raises(LeaseLostError):
        await bench.scrub(1).run()
    state = await bench.state("scrub/1")
    assert state.place == ""
    assert state.counts == {}


async def test_a_pass_begins_every_interval_and_on_request(bench: PassBench) -> None:
    await bench.put("key")
    scrub = bench.scrub(1)

    async def runs() -> bool:
        before = await bench.state("scrub/1")
        await scrub.run()
        return (await bench.state("scrub/1")).last != before.last

    assert await runs(), "the first one at once"
    assert not await runs()
    bench.clock.ahead_seconds += SETTINGS.scrub_interval_seconds - 100
    assert not await runs()
    assert await request_pass(bench.leases, "scrub/1", "a command")
    assert await runs()
    assert not await runs(), "once"
    bench.clock.ahead_seconds += SETTINGS.scrub_interval_seconds
    assert await runs()


async def test_a_request_for_what_is_under_way_is_refused(bench: PassBench) -> None:
    assert await bench.leases.acquire("scrub/1", "steward", 60) == 1
    assert not await request_pass(bench.leases, "scrub/1", "a command")


RWF_NOWAIT = 8  # conda-forge's Python has neither the name nor flags for `os.preadv`.


def is_cached(file: Path) -> bool | None:
    """Whether the first byte lies in the page cache; None where the file system cannot tell."""
    byte = ctypes.create_string_buffer(1)
    vector = (ctypes.c_size_t * 2)(ctypes.addressof(byte), 1)
    with open(file, "rb") as opened:
        if ctypes.CDLL(None, use_errno=True).preadv2(opened.fileno(), vector, 1, ctypes.c_long(0), RWF_NOWAIT) == 1:
            return True
    return False if ctypes.get_errno() == errno.EAGAIN else None


async def test_a_scrub_reads_the_drive_and_leaves_the_page_cache_alone(bench: PassBench) -> None:
    blobs = [await bench.put(f"key-{number}") for number in range(8)]
    store = blobs[0].stores[0]
    files = [shard_file(bench.engine.stores, blob, blob.stores.index(store)) for blob in blobs if store in blob.stores]
    for file in files:
        file.read_bytes()
    if not all(map(is_cached, files)):
        pytest.skip("this file system does not tell what it caches")
    await bench.scrub(store).run()
    # The kernel is only advised: it may keep a page that another processor has just touched.
    assert sum(is_cached(file) is False for file in files) > len(files) / 2


async def test_the_rate_is_kept(databases: Databases, tmp_path: Path) -> None:
    cost = scrub_module.FILE_COST_BYTES
    settings = replace(SETTINGS, scrub_bytes_per_second=2.0 * cost)
    async with pass_bench(databases, tmp_path, settings=settings) as bench:
        for number in range(4):
            await bench.put(f"key-{number}", 70_000)
        began = time.monotonic()
        await bench.scrub(1).run()
        elapsed = time.monotonic() - began
        counts = await bench.counts("scrub/1")
    # A second's worth is saved up.
    least = (counts["bytes"] + 4 * cost) / (2 * cost) - 1
    assert least > 0.9
    assert elapsed >= least
