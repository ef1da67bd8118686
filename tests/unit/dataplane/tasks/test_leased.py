"""Work under a lease: the holder stops before anyone else may begin."""

from __future__ import annotations

import asyncio

import pytest

from dataplane.tasks.lease_state import HeldLease
from dataplane.tasks.leased import LeaseLostError, LeaseManager
from tests.support.doubles.memory_tasks import ManualClock, MemoryLeaseRows
from tests.support.waiting import until


async def test_work_runs_under_the_lease_and_gives_it_back() -> None:
    rows, seen = MemoryLeaseRows(), []

    async def work(lease: HeldLease) -> None:
        seen.append((lease.token, rows.holder))

    keeper = LeaseManager(rows, "me")
    assert await keeper.run("sweep", work)
    assert await keeper.run("sweep", work)
    assert seen == [(1, "me"), (2, "me")]
    assert rows.holder == ""


async def test_a_held_lease_is_not_taken() -> None:
    rows = MemoryLeaseRows()
    rows.steal("another")

    async def work(_lease: HeldLease) -> None:
        raise AssertionError("must not run")

    assert not await LeaseManager(rows, "me").run("sweep", work)
    assert rows.holder == "another"


async def test_a_lease_that_came_too_late_is_given_back() -> None:
    """The holder counts from before it asked: of what the database granted after a long wait nothing is left to it."""
    clock = ManualClock()

    class SlowRows(MemoryLeaseRows):
        async def acquire(self, name: str, holder: str, ttl_seconds: float) -> int | None:
            clock.seconds += ttl_seconds
            return await super().acquire(name, holder, ttl_seconds)

    async def work(_lease: HeldLease) -> None:
        raise AssertionError("must not run")

    rows = SlowRows()
    assert not await LeaseManager(rows, "me", clock=clock).run("sweep", work)
    assert rows.holder == ""


async def test_long_work_renews() -> None:
    rows = MemoryLeaseRows()

    async def work(_lease: HeldLease) -> None:
        await until(lambda: rows.renewals >= 3, "it is renewed")

    assert await LeaseManager(rows, "me", ttl_seconds=0.06).run("sweep", work)


async def test_a_stolen_lease_stops_the_work() -> None:
    rows, stopped = MemoryLeaseRows(), False

    async def work(_lease: HeldLease) -> None:
        nonlocal stopped
        rows.steal("another")
        try:
            await asyncio.Event().wait()
        finally:
            stopped = True

    with pytest.raises(LeaseLostError, match="'sweep'"):
        await LeaseManager(rows, "me", ttl_seconds=0.05).run("sweep", work)
    assert stopped
    assert (rows.holder, rows.token) == ("another", 2)


async def test_an_unreachable_database_stops_the_work_in_time() -> None:
    rows = MemoryLeaseRows()
    rows.failure = ConnectionError("gone")
    loop = asyncio.get_running_loop()
    began = loop.time()

    async def work(_lease: HeldLease) -> None:
        await asyncio.Event().wait()

    with pytest.raises(LeaseLostError):
        await LeaseManager(rows, "me", ttl_seconds=0.2).run("sweep", work)
    assert 0.15 < loop.time() - began < 2.0


async def test_failing_work_gives_the_lease_back() -> None:
    rows = MemoryLeaseRows()

    async def work(_lease: HeldLease) -> None:
        raise RuntimeError("broken")

    with pytest.raises(RuntimeError, match="broken"):
        await LeaseManager(rows, "me").run("sweep", work)
    assert rows.holder == ""


async def test_a_periodic_job_that_is_not_due_leaves_the_lease_alone() -> None:
    rows, ran, due = MemoryLeaseRows(), [], False

    async def work(lease: HeldLease) -> None:
        ran.append(lease.token)

    async def is_due() -> bool:
        return due

    job = LeaseManager(rows, "me").periodic("job", work, 1.0, is_due=is_due)
    await job.run()
    assert (ran, rows.token) == ([], 0)
    due = True
    await job.run()
    assert ran == [1]
