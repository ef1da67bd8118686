"""A process is killed at every fail point. What was acknowledged is there, whole; nothing is there in half; the
operation can be repeated; and what the dead process left behind disappears."""

from __future__ import annotations

import asyncio
import json
import os
import signal
import subprocess
import sys
from collections.abc import Iterator
from dataclasses import asdict
from pathlib import Path

import pytest
from pytest_django import DjangoDbBlocker

from dataplane.contracts.buckets import Versioning
from dataplane.jobs.cleanup.delete_object import DeleteObjectHandler
from dataplane.jobs.cleanup.expire_spool import SpoolCleanupJob
from dataplane.metadata.redundancy.sweep_rows import RepairScanRows
from dataplane.metadata.tasks.lease_rows import LeaseRows
from dataplane.metadata.tasks.task_rows import TaskRows
from dataplane.tasks.registry import TaskRegistry
from dataplane.tasks.worker import TaskWorker
from tests.faults.kill_cases import ENGINE_CASES, START_POINTS, KillCase
from tests.integration.node.conftest import Node
from tests.support.crashes.crash_scenarios import KEPT, OLD, SCENARIOS, World
from tests.support.crashes.crash_steps import Case, world_of
from tests.support.metadata import assert_consistent, make_bucket, rows
from tests.support.postgres import Databases, django_connected_to
from tests.support.store_passes import SETTINGS, RecordedReports, WallClock, make_passes
from tests.support.waiting import until

ROOT = Path(__file__).resolve().parents[2]
SECONDS = 240


@pytest.fixture
def connected(databases: Databases, django_db_blocker: DjangoDbBlocker) -> Iterator[Databases]:
    with django_db_blocker.unblock(), django_connected_to(databases):
        yield databases


class Killer:
    """Plays cases in processes that die at their fail point."""

    def __init__(self) -> None:
        self._process = subprocess.Popen(
            [sys.executable, "-m", "tests.support.crashes.crash_steps"],
            cwd=ROOT,
            env={**os.environ, "DJANGO_SETTINGS_MODULE": "anvil_site.settings"},
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
        )

    def kill_at(self, case: Case, kill: KillCase) -> dict[str, object]:
        """What the operation had been prepared with."""
        assert self._process.stdin is not None
        assert self._process.stdout is not None
        asked = {"case": asdict(case), "failpoints": f"{kill.point}=kill@{kill.hit}"}
        self._process.stdin.write(json.dumps(asked) + "\n")
        self._process.stdin.flush()
        done = json.loads(self._process.stdout.readline())
        assert done["status"] == -signal.SIGKILL, f"it was not killed at {kill.point}: {done['printed']}"
        lines = done["printed"].splitlines()
        assert "done" not in lines
        prepared: dict[str, object] = json.loads(next(line for line in lines if line.startswith("{")))
        return prepared

    def close(self) -> None:
        self._process.communicate(timeout=SECONDS)


@pytest.fixture(scope="module")
def killer() -> Iterator[Killer]:
    made = Killer()
    yield made
    made.close()


async def work_off_deletions(world: World) -> None:
    """Until the queue holds none any more."""
    stop = asyncio.Event()
    kind = DeleteObjectHandler(world.metadata, world.engine.stores.transport, grace_seconds=0.0).task_kind()
    working = asyncio.create_task(TaskWorker(TaskRows(world.metadata.pool, "test"), TaskRegistry([kind])).run(stop))
    try:
        left = "SELECT FROM task WHERE kind = 'DeleteObject'"
        await until(lambda: not rows(world.regional_url, left), "no deletion is left", SECONDS)
    finally:
        stop.set()
        await working


async def sweep_orphans(world: World) -> None:
    """As they are some hours after the kill."""
    clock = WallClock()
    clock.ahead_seconds = SETTINGS.orphan_grace_seconds + SETTINGS.sweep_interval_seconds
    leases = LeaseRows()
    passes = make_passes(world.engine, RepairScanRows(world.metadata.pool), RecordedReports(), leases, clock)
    try:
        for store in passes.stores:
            await passes.orphan_sweep(store).run()
    finally:
        passes.close()
        await leases.close()


def named_by_rows(url: str) -> set[str]:
    blobs = rows(url, "SELECT coalesce(coded_as, id), k + m FROM blob WHERE refs > 0")
    return {f"{blob_id}.{index}" for blob_id, shards in blobs for index in range(shards)}


@pytest.mark.parametrize("kill", ENGINE_CASES, ids=str)
async def test_a_kill_loses_nothing_and_leaves_nothing_half(
    connected: Databases, killer: Killer, tmp_path: Path, kill: KillCase
) -> None:
    url = connected.regional_url
    bucket, versioned = make_bucket(url), make_bucket(url, Versioning.ENABLED)
    case = Case(kill.scenario, connected.global_url, url, str(tmp_path), bucket.id, versioned.id)
    prepared = killer.kill_at(case, kill)
    assert_consistent(url)
    scenario = SCENARIOS[kill.scenario]
    async with world_of(case) as world:
        assert isinstance(world, World)
        world.memory.update(prepared)
        kept = None if scenario.first else OLD
        assert await world.content(KEPT) == kept
        assert await scenario.applied(world) is kill.applied
        await scenario.act(world)
        assert await scenario.applied(world) or kill.scenario == "read"
        assert await world.content(KEPT) == kept
        assert_consistent(url)
        await work_off_deletions(world)
        await SpoolCleanupJob(world.engine.stores.ids, expire_after_seconds=-60.0).run()
        assert world.engine.stores.temporary_files() == []
        await sweep_orphans(world)
        assert {file.name for file in world.engine.stores.shard_files()} == named_by_rows(url)
    assert_consistent(url)


@pytest.mark.slow
@pytest.mark.timeout(1200)
@pytest.mark.long
def test_a_first_start_that_is_killed_is_finished_by_the_next(tmp_path: Path) -> None:
    """Each gets a point further than the one before; the last serves."""
    storage = tmp_path / "d"
    for point in START_POINTS:
        killed = Node(storage, {"ANVIL_FAILPOINTS": f"{point}=kill"}, from_nothing=True)
        try:
            assert killed.process.wait(SECONDS) == -signal.SIGKILL, f"{point}: {killed.log_text()}"
        finally:
            killed.kill()
    node = Node(storage, from_nothing=True)
    try:
        node.wait_ready()
        node.s3().create_bucket(Bucket="first")
        node.s3().put_object(Bucket="first", Key="k", Body=OLD)
        assert node.s3().get_object(Bucket="first", Key="k")["Body"].read() == OLD
    finally:
        assert node.stop() == 0
