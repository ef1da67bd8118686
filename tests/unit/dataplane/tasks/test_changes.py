"""What only reads the databases rests while nothing is committed to them, and misses no change."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

import pytest

from dataplane.runtime.clock import seconds_to_next_multiple
from dataplane.tasks import changes as changes_module
from dataplane.tasks.changes import CommitWatcher
from dataplane.tasks.periodic import run_periodically
from dataplane.tasks.registry import PeriodicJob, TaskDefinition, TaskPayload, TaskRegistry
from dataplane.tasks.rules import PollInterval
from dataplane.tasks.worker import TaskWorker
from tests.support.doubles.memory_tasks import MemoryTaskQueue
from tests.support.waiting import until

LONG_SECONDS = 3600.0


class Job:
    def __init__(self, changes: CommitWatcher, *, changed_meanwhile: bool = False) -> None:
        self.runs = 0
        self._changes = changes
        self._changed_meanwhile = changed_meanwhile

    async def run(self) -> None:
        self.runs += 1
        if self._changed_meanwhile and self.runs == 1:
            self._changes.show("while it ran")


@asynccontextmanager
async def beside(changes: CommitWatcher, *jobs: tuple[Job, float]) -> AsyncIterator[None]:
    """Runs each job every millisecond, or as seldom as the number beside it says."""
    stop = asyncio.Event()
    running = [
        asyncio.create_task(run_periodically(PeriodicJob("job", job.run, 0.001, rest_seconds), stop, changes))
        for job, rest_seconds in jobs
    ]
    yield
    stop.set()
    await asyncio.gather(*running)


async def test_a_job_rests_until_something_changes() -> None:
    changes = CommitWatcher()
    changes.show("1")
    resting, restless = Job(changes), Job(changes)
    async with beside(changes, (resting, LONG_SECONDS), (restless, 0.0)):
        await until(lambda: restless.runs > 20)
        changes.show("1")
        await until(lambda: restless.runs > 40)
        assert resting.runs == 1
        changes.show("2")
        await until(lambda: resting.runs == 2)


async def test_a_change_while_a_job_runs_is_not_missed() -> None:
    changes = CommitWatcher()
    changes.show("1")
    job = Job(changes, changed_meanwhile=True)
    async with beside(changes, (job, LONG_SECONDS)):
        await until(lambda: job.runs == 2)


async def test_nothing_rests_while_nobody_knows_of_changes(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(changes_module, "POLL_SECONDS", 0.001)
    changes, stop = CommitWatcher(), asyncio.Event()
    answers = ["1"]

    async def look() -> str:
        return answers[0]  # raises IndexError without one, as a database that is gone would something else

    job = Job(changes)
    async with beside(changes, (job, LONG_SECONDS)):
        await until(lambda: job.runs > 3)
        watching = asyncio.create_task(changes.watch(look, stop))
        await until(lambda: changes.count > 0)
        answers.clear()
        runs = job.runs
        await until(lambda: job.runs > runs + 3)
        stop.set()
        await watching


async def test_an_empty_queue_is_not_asked_again_before_a_change() -> None:
    queue, changes, stop = MemoryTaskQueue(), CommitWatcher(), asyncio.Event()
    changes.show("1")

    async def run(_payload: TaskPayload) -> None: ...

    worker = TaskWorker(
        queue, TaskRegistry([TaskDefinition("Kind", run)]), pacing=lambda: PollInterval(0.001, 0.002), changes=changes
    )
    working, restless = asyncio.create_task(worker.run(stop)), Job(changes)
    async with beside(changes, (restless, 0.0)):
        await until(lambda: queue.questions > 0 and restless.runs > 20)
        claims, runs = queue.claims, restless.runs
        await until(lambda: restless.runs > runs + 20)
        assert (queue.questions, queue.claims) == (1, claims)
        queue.add("Kind")
        changes.show("2")
        await until(lambda: not queue.tasks)
    stop.set()
    await working


@pytest.mark.parametrize("start", [0.0, 0.004, 17.0, 29.999, 30.0, 45.0, 59.999])
def test_heartbeats_meet_at_the_full_minute_and_are_never_late(start: float) -> None:
    times = [start]
    for _ in range(2):
        seconds = seconds_to_next_multiple(60, lambda: times[-1])
        assert 30 <= seconds <= 60
        times.append(times[-1] + seconds)
    assert times[-1] % 60 < 0.01
