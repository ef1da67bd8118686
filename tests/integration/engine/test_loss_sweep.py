"""The loss sweep on six real stores: what rows name is there, or is reported; a replaced drive is noticed at once."""

from __future__ import annotations

import asyncio
import json
import shutil
import threading
from collections.abc import AsyncIterator
from pathlib import Path

import psycopg
import pytest
from prometheus_client import REGISTRY

from dataplane.contracts.objects import DeleteItem
from dataplane.contracts.storage import RepairReason
from dataplane.jobs.scans import losses as losses_module
from dataplane.jobs.scans import risk_order, store_passes
from dataplane.jobs.scans.pass_names import LOSSES
from dataplane.jobs.scans.passes import request_pass
from dataplane.shards.store.identity import IDENTITY_FILE
from dataplane.shards.store.layout import make_directories
from tests.support.crashes.damage import append, flip, into_directory, shard_file, truncate
from tests.support.metadata import assert_consistent
from tests.support.postgres import Databases
from tests.support.store_passes import SETTINGS, PassBench, indexes_on, pass_bench


@pytest.fixture
async def bench(databases: Databases, tmp_path: Path) -> AsyncIterator[PassBench]:
    async with pass_bench(databases, tmp_path) as made:
        yield made


def lost(number: int, state: str) -> float:
    return REGISTRY.get_sample_value("anvil_sweep_lost_shards", {"store": str(number), "state": state}) or 0.0


async def test_the_sweep_reports_nothing_if_no_shard_is_missing(
    bench: PassBench, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(losses_module, "BLOBS_PER_PAGE", 3)
    blobs = [await bench.put(f"key-{number}", 70_000) for number in range(7)]
    await bench.orphan()
    flip(shard_file(bench.engine.stores, blobs[0], 0), 70)
    await bench.loss_sweep().run()
    assert bench.reports.seen == []
    assert await bench.counts(LOSSES) == {"shards": 7 * 6}


async def test_missing_and_truncated_shards_are_reported(bench: PassBench) -> None:
    blobs = [await bench.put(f"key-{number}") for number in range(5)]
    damage = [Path.unlink, lambda file: truncate(file, 99), lambda file: append(file, b"x"), into_directory]
    expected = set()
    for index, (blob, harm) in enumerate(zip(blobs, damage, strict=False)):
        harm(shard_file(bench.engine.stores, blob, index))
        reason = RepairReason.MISSING if index == 0 else RepairReason.CORRUPT
        expected.add((blob.id, index, reason))
    sweep = bench.loss_sweep()
    await sweep.run()
    assert set(bench.reports.seen) == expected
    assert len(bench.reports.seen) == 4
    assert bench.reports.parities == {2}
    assert bench.reports.flushes > 0
    assert lost(blobs[0].stores[0], "missing") == 1
    shards = {
        state: REGISTRY.get_sample_value("anvil_shards", {"state": state})
        for state in ("good", "missing", "corrupt", "unreachable")
    }
    assert shards == {"good": 26, "missing": 1, "corrupt": 3, "unreachable": 0}


async def test_loss_metrics_reset_soon_after_the_repair(bench: PassBench) -> None:
    blob = await bench.put("key")
    file, number = shard_file(bench.engine.stores, blob, 3), blob.stores[3]
    good = file.read_bytes()
    file.unlink()
    sweep = bench.loss_sweep()
    await sweep.run()
    assert lost(number, "missing") == 1
    file.write_bytes(good)
    await sweep.run()
    assert lost(number, "missing") == 1, "not yet"
    bench.clock.ahead_seconds += losses_module.RECHECK_SECONDS
    assert SETTINGS.sweep_interval_seconds > losses_module.RECHECK_SECONDS
    await sweep.run()
    assert lost(number, "missing") == 0


async def test_a_replaced_drive_is_noticed_at_once(bench: PassBench) -> None:
    blobs = [await bench.put(f"key-{number}", 70_000) for number in range(3)]
    sweep = bench.loss_sweep()
    await sweep.run()
    await sweep.run()
    assert bench.reports.seen == []
    path = bench.paths[2]
    identity = json.loads((path / IDENTITY_FILE).read_bytes())
    path.rename(path.with_name("broken"))
    path.mkdir()
    make_directories(path)
    (path / IDENTITY_FILE).write_text(json.dumps(identity))
    await sweep.run()
    expected = {(blob.id, index, RepairReason.MISSING) for blob in blobs for index in indexes_on(blob, 3)}
    assert set(bench.reports.seen) == expected
    assert len(expected) == 3
    assert lost(3, "missing") == 3


async def test_shards_on_an_unreachable_store_are_not_reported_as_missing(bench: PassBench) -> None:
    blob = await bench.put("key")
    sweep = bench.loss_sweep()
    await sweep.run()
    path = bench.paths[0]
    path.rename(path.with_name("away"))
    path.mkdir()
    await sweep.run()
    assert bench.reports.seen == []
    assert lost(1, "unreachable") == 1
    path.rmdir()
    path.with_name("away").rename(path)
    shutil.rmtree(path / "shards")
    make_directories(path)
    await sweep.run()
    assert bench.reports.seen == [(blob.id, index, RepairReason.MISSING) for index in indexes_on(blob, 1)]
    assert lost(1, "unreachable") == 0


@pytest.mark.parametrize("is_outage", [False, True], ids=["busy", "outage"])
async def test_a_drive_that_answers_late_starts_a_sweep_only_after_an_outage(
    bench: PassBench, monkeypatch: pytest.MonkeyPatch, is_outage: bool
) -> None:
    blob, sweep, answers = await bench.put("key"), bench.loss_sweep(), threading.Event()
    await sweep.run()
    if is_outage:
        monkeypatch.setattr(store_passes, "UNAVAILABLE_AFTER_SECONDS", 0)
    scan = asyncio.create_task(bench.passes.stores[-1].lane.run(answers.wait))
    try:
        await sweep.run()
    finally:
        answers.set()
        await scan
    shard_file(bench.engine.stores, blob, 0).unlink()
    await sweep.run()
    assert bench.reports.seen == ([(blob.id, 0, RepairReason.MISSING)] if is_outage else [])


async def test_blobs_deleted_during_the_sweep_are_not_reported(
    bench: PassBench, monkeypatch: pytest.MonkeyPatch
) -> None:
    blob = await bench.put("key")
    lengths = bench.engine.stores.transport.lengths

    async def delete_then_look(names: object) -> object:
        await bench.engine.objects.delete(bench.bucket, [DeleteItem("key")])
        for index in range(6):
            shard_file(bench.engine.stores, blob, index).unlink(missing_ok=True)
        return await lengths(names)  # type: ignore[arg-type]

    monkeypatch.setattr(bench.engine.stores.transport, "lengths", delete_then_look)
    await bench.loss_sweep().run()
    assert bench.reports.seen == []


async def test_unreferenced_blobs_without_a_deletion_task_get_one(bench: PassBench) -> None:
    await bench.put("key")
    await bench.engine.objects.delete(bench.bucket, [DeleteItem("key")])
    with psycopg.connect(bench.url, autocommit=True) as connection:
        connection.execute("DELETE FROM task")
    await bench.loss_sweep().run()
    assert (await bench.counts(LOSSES))["undeleted"] == 1
    assert_consistent(bench.url)
    assert await request_pass(bench.leases, LOSSES, "a command")
    await bench.loss_sweep().run()
    assert await bench.counts(LOSSES) == {}, "it has one now"


async def test_a_full_queue_slows_the_sweep_down_and_does_not_stop_it(
    bench: PassBench, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(risk_order, "MAX_WAITING_REPAIRS", 1)
    monkeypatch.setattr(risk_order, "QUEUE_WAIT_SECONDS", 0.05)
    monkeypatch.setattr(risk_order, "QUEUE_POLL_SECONDS", 0.01)
    asked: list[int] = []
    waiting = bench.rows.waiting_repairs

    async def counted(limit: int, max_spare: int | None) -> int:
        asked.append(limit)
        return await waiting(limit, max_spare)

    monkeypatch.setattr(bench.rows, "waiting_repairs", counted)
    with psycopg.connect(bench.url, autocommit=True) as connection:
        connection.execute("INSERT INTO task (kind, payload) VALUES ('RepairBlob', '{}')")
    blob = await bench.put("key")
    shard_file(bench.engine.stores, blob, 0).unlink()
    await bench.loss_sweep().run()
    assert len(asked) > 1
    assert len(bench.reports.seen) == 1
    assert (await bench.state(LOSSES)).last is not None
