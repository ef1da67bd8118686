"""The worker loop over a queue in memory."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

import pytest
from prometheus_client import REGISTRY

from dataplane.errors import MetadataUnavailable
from dataplane.tasks import periodic
from dataplane.tasks import worker as worker_module
from dataplane.tasks.periodic import run_periodically
from dataplane.tasks.registry import PeriodicJob, TaskDefinition, TaskPayload, TaskPostponed, TaskRegistry
from dataplane.tasks.rules import PollInterval, RetryPolicy
from dataplane.tasks.worker import TaskWorker, run_tasks
from tests.support.doubles.memory_tasks import MemoryTaskQueue
from tests.support.waiting import until


@asynccontextmanager
async def working(queue: MemoryTaskQueue, *kinds: TaskDefinition) -> AsyncIterator[asyncio.Event]:
    stop = asyncio.Event()
    worker = TaskWorker(queue, TaskRegistry(kinds), jitter=lambda: 0.0, pacing=lambda: PollInterval(0.001, 0.002))
    task = asyncio.create_task(worker.run(stop))
    try:
        yield stop
    finally:
        stop.set()
        await task


async def test_tasks_are_run_and_completed() -> None:
    queue, seen = MemoryTaskQueue(), []

    async def run(payload: TaskPayload) -> None:
        seen.append(payload["number"])

    for number in range(20):
        queue.add("Kind", number=number)
    queue.add("Other", number=99)
    async with working(queue, TaskDefinition("Kind", run, concurrency=3)):
        await until(lambda: len(queue.tasks) == 1)
    assert sorted(seen) == list(range(20))
    labels = {"kind": "Kind", "outcome": "done"}
    assert (REGISTRY.get_sample_value("anvil_task_runs_total", labels) or 0) >= 20


async def test_concurrency_is_bounded() -> None:
    queue, running, most, go_on = MemoryTaskQueue(), 0, 0, asyncio.Event()

    async def run(_payload: TaskPayload) -> None:
        nonlocal running, most
        running += 1
        most = max(most, running)
        await go_on.wait()
        running -= 1

    for _ in range(7):
        queue.add("Kind")
    async with working(queue, TaskDefinition("Kind", run, concurrency=2)):
        await until(lambda: running == 2)
        go_on.set()
        await until(lambda: not queue.tasks)
    assert most == 2


async def test_a_failed_task_waits_and_comes_back() -> None:
    queue, attempts = MemoryTaskQueue(), 0

    async def run(_payload: TaskPayload) -> None:
        nonlocal attempts
        attempts += 1
        if attempts == 1:
            raise RuntimeError("the store is away")

    task = queue.add("Kind")
    async with working(queue, TaskDefinition("Kind", run)):
        await until(lambda: bool(task.last_error))
        assert task.last_error == "RuntimeError: the store is away"
        assert task.due == queue.clock.seconds + 1.0
        queue.clock.seconds += 1.0
        await until(lambda: not queue.tasks)
    assert attempts == 2


async def test_a_postponed_task_waits_as_long_as_it_says_and_loses_no_attempt() -> None:
    queue, attempts = MemoryTaskQueue(), 0

    async def run(_payload: TaskPayload) -> None:
        nonlocal attempts
        attempts += 1
        if attempts == 1:
            raise TaskPostponed("a backup reads it", 60.0)

    task = queue.add("Kind")
    async with working(queue, TaskDefinition("Kind", run, retry=RetryPolicy(max_attempts=1))):
        await until(lambda: bool(task.last_error))
        assert (task.last_error, task.due) == ("a backup reads it", queue.clock.seconds + 60.0)
        queue.clock.seconds += 60.0
        await until(lambda: not queue.tasks)
    assert attempts == 2


async def test_a_task_dies_with_its_last_error() -> None:
    queue = MemoryTaskQueue()

    async def run(_payload: TaskPayload) -> None:
        raise RuntimeError("x" * 5000)

    task = queue.add("Kind")
    async with working(queue, TaskDefinition("Kind", run, retry=RetryPolicy(max_attempts=1))):
        await until(lambda: task.dead)
    assert len(task.last_error) == worker_module.MAX_ERROR_CHARACTERS


async def test_what_no_try_can_mend_dies_even_of_a_kind_that_never_gives_up() -> None:
    queue = MemoryTaskQueue()

    async def run(payload: TaskPayload) -> None:
        if payload["away"]:
            raise OSError("the store is away")

    broken, patient = queue.add("Kind"), queue.add("Kind", away=True)
    broken.attempts = patient.attempts = 9
    async with working(queue, TaskDefinition("Kind", run, retry=RetryPolicy(max_attempts=None))):
        await until(lambda: bool(broken.last_error and patient.last_error))
    assert (broken.dead, broken.last_error) == (True, "KeyError: 'away'")
    assert not patient.dead


async def test_an_attempt_does_not_take_for_ever() -> None:
    queue = MemoryTaskQueue()

    async def run(_payload: TaskPayload) -> None:
        await asyncio.Event().wait()

    task = queue.add("Kind")
    async with working(queue, TaskDefinition("Kind", run, longest_seconds=0.05)):
        await until(lambda: bool(task.last_error))
    assert task.last_error == "timed out after 0.05 s"


async def test_long_work_renews_its_task() -> None:
    queue, go_on = MemoryTaskQueue(), asyncio.Event()

    async def run(_payload: TaskPayload) -> None:
        await go_on.wait()

    task = queue.add("Kind")
    async with working(queue, TaskDefinition("Kind", run, lease_seconds=0.06)):
        await until(lambda: queue.renewals >= 5)
        assert task.attempts == 1
        go_on.set()
        await until(lambda: not queue.tasks)


async def test_who_lost_a_task_stops_and_records_nothing() -> None:
    queue, stopped = MemoryTaskQueue(), False

    async def run(_payload: TaskPayload) -> None:
        nonlocal stopped
        queue.steal(task)
        try:
            await asyncio.Event().wait()
        finally:
            stopped = True

    task = queue.add("Kind")
    async with working(queue, TaskDefinition("Kind", run, lease_seconds=0.06)):
        await until(lambda: stopped)
    assert (task.attempts, task.last_error) == (2, "")
    labels = {"kind": "Kind", "outcome": "lost"}
    assert (REGISTRY.get_sample_value("anvil_task_runs_total", labels) or 0) >= 1


async def test_an_unreachable_queue_stops_the_work_in_time() -> None:
    queue, begun, stopped = MemoryTaskQueue(), 0.0, 0.0
    loop = asyncio.get_running_loop()

    async def run(_payload: TaskPayload) -> None:
        nonlocal begun, stopped
        begun = loop.time()
        queue.failure = ConnectionError("gone")
        try:
            await asyncio.Event().wait()
        finally:
            stopped = loop.time()

    queue.add("Kind")
    async with working(queue, TaskDefinition("Kind", run, lease_seconds=0.3)):
        await until(lambda: bool(stopped))
    assert 0.2 < stopped - begun < 2.0


async def test_what_kills_its_workers_dies_unrun() -> None:
    queue, runs = MemoryTaskQueue(), 0

    async def run(_payload: TaskPayload) -> None:
        nonlocal runs
        runs += 1

    task = queue.add("Kind")
    task.attempts = 3
    async with working(queue, TaskDefinition("Kind", run, retry=RetryPolicy(max_attempts=3))):
        await until(lambda: task.dead)
    assert runs == 0
    assert task.last_error == "no result after 3 attempts: the worker exited or hung"


async def test_a_kind_is_bounded_across_workers() -> None:
    queue, running, most, go_on = MemoryTaskQueue(), 0, 0, asyncio.Event()

    async def run(_payload: TaskPayload) -> None:
        nonlocal running, most
        running += 1
        most = max(most, running)
        await go_on.wait()
        running -= 1

    for _ in range(9):
        queue.add("Kind")
    kind = TaskDefinition("Kind", run, concurrency=2, total=3)
    async with working(queue, kind), working(queue, kind):
        await until(lambda: running == 3)
        go_on.set()
        await until(lambda: not queue.tasks)
    assert most == 3


async def test_a_task_settles_before_its_first_attempt() -> None:
    queue, seen = MemoryTaskQueue(), []

    async def run(payload: TaskPayload) -> None:
        seen.append(payload)

    queue.add("Kind")
    queue.add("Eager")
    async with working(queue, TaskDefinition("Kind", run, settle_seconds=60.0), TaskDefinition("Eager", run)):
        await until(lambda: len(queue.tasks) == 1)
        queue.clock.seconds += 60.0
        await until(lambda: not queue.tasks)
    assert len(seen) == 2


async def test_a_slow_kind_does_not_starve_another() -> None:
    queue, stuck = MemoryTaskQueue(), asyncio.Event()

    async def slow(_payload: TaskPayload) -> None:
        await stuck.wait()

    async def quick(_payload: TaskPayload) -> None: ...

    queue.add("Slow")
    queue.add("Quick")
    async with working(queue, TaskDefinition("Slow", slow, concurrency=1), TaskDefinition("Quick", quick)):
        await until(lambda: [task.kind for task in queue.tasks.values()] == ["Slow"])
        stuck.set()
        await until(lambda: not queue.tasks)


async def test_a_stop_lets_running_tasks_end() -> None:
    queue, begun, go_on = MemoryTaskQueue(), asyncio.Event(), asyncio.Event()

    async def run(_payload: TaskPayload) -> None:
        begun.set()
        await go_on.wait()

    queue.add("Kind")
    async with working(queue, TaskDefinition("Kind", run)) as stop:
        await begun.wait()
        stop.set()
        go_on.set()
    assert queue.tasks == {}


async def test_a_stop_does_not_wait_for_ever(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(worker_module, "STOP_GRACE_SECONDS", 0.01)
    queue, begun = MemoryTaskQueue(), asyncio.Event()

    async def run(_payload: TaskPayload) -> None:
        begun.set()
        await asyncio.Event().wait()

    task = queue.add("Kind")
    async with working(queue, TaskDefinition("Kind", run)):
        await begun.wait()
    # Nobody failed it: it was given back, for another worker to begin at once.
    assert (task.running, task.due, task.attempts - task.forgiven) == (False, queue.clock.seconds, 0)
    assert task.last_error == ""


async def test_an_unreachable_queue_is_asked_again(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(worker_module, "UNREACHABLE_WAIT_SECONDS", 0.001)
    queue, asked = MemoryTaskQueue(), 0
    claim = queue.claim

    async def counted(*arguments, **named):  # type: ignore[no-untyped-def]
        nonlocal asked
        asked += 1
        return await claim(*arguments, **named)

    queue.claim = counted  # type: ignore[method-assign]
    queue.failure = ConnectionError("gone")

    async def run(_payload: TaskPayload) -> None: ...

    queue.add("Kind")
    async with working(queue, TaskDefinition("Kind", run)):
        await until(lambda: asked > 3)
        queue.failure = None
        await until(lambda: not queue.tasks)


@pytest.mark.parametrize(
    ("failure", "has_traceback"),
    [
        (MetadataUnavailable("gone"), False),
        (ExceptionGroup("of a job's parts", [MetadataUnavailable("gone")]), False),
        (ExceptionGroup("of a job's parts", [MetadataUnavailable("gone"), KeyError("ours")]), True),
        (KeyError("ours"), True),
    ],
)
async def test_a_database_that_is_away_is_worth_no_traceback(
    failure: Exception, has_traceback: bool, caplog: pytest.LogCaptureFixture
) -> None:
    async def run(_payload: TaskPayload) -> None: ...

    queue = MemoryTaskQueue()
    queue.failure = failure
    async with working(queue, TaskDefinition("Kind", run)):
        await until(lambda: "Cannot claim tasks" in caplog.text)
    assert ("Traceback" in caplog.text) == has_traceback


async def test_the_queue_is_measured(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(worker_module, "MEASURE_EVERY_SECONDS", 0.001)
    queue = MemoryTaskQueue()
    task = queue.add("Measured")
    labels = {"kind": "Measured", "state": "pending"}
    async with working(queue):
        await until(lambda: REGISTRY.get_sample_value("anvil_task_queue_length", labels) == 1)
        del queue.tasks[task.id]
        await until(lambda: REGISTRY.get_sample_value("anvil_task_queue_length", labels) == 0)


async def test_a_queue_that_was_never_used_has_length_0() -> None:
    async def run(_payload: TaskPayload) -> None:
        pytest.fail("there is nothing to run")

    labels = {"kind": "NeverUsed", "state": "pending"}
    async with working(MemoryTaskQueue(), TaskDefinition("NeverUsed", run)):
        await until(lambda: REGISTRY.get_sample_value("anvil_task_queue_length", labels) == 0)


async def test_periodic_jobs_run_again_after_a_failure() -> None:
    runs, stop = 0, asyncio.Event()

    async def run() -> None:
        nonlocal runs
        runs += 1
        if runs == 1:
            raise RuntimeError("once")
        if runs == 3:
            stop.set()

    await run_periodically(PeriodicJob("job", run, 0.001), stop)
    assert runs == 3


async def test_a_long_periodic_job_is_cut_off_when_the_process_stops(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(periodic, "PERIODIC_GRACE_SECONDS", 0.01)
    stop, ended = asyncio.Event(), []

    async def run() -> None:
        stop.set()
        try:
            await asyncio.Event().wait()
        finally:
            ended.append(True)

    async with asyncio.timeout(5):
        await run_periodically(PeriodicJob("job", run, 0.001), stop)
    assert ended == [True]


async def test_a_periodic_job_may_end_while_the_process_stops() -> None:
    stop, ended = asyncio.Event(), []

    async def run() -> None:
        stop.set()
        await asyncio.sleep(0)
        ended.append(True)

    await run_periodically(PeriodicJob("job", run, 0.001), stop)
    assert ended == [True]


async def test_run_tasks_does_both_until_stopped() -> None:
    queue, stop, done = MemoryTaskQueue(), asyncio.Event(), []

    async def run(payload: TaskPayload) -> None:
        done.append(payload)

    async def tick() -> None:
        done.append("tick")

    queue.add("Kind")
    task = asyncio.create_task(
        run_tasks(queue, TaskRegistry([TaskDefinition("Kind", run)]), [PeriodicJob("job", tick, 60.0)], stop)
    )
    await until(lambda: len(done) == 2 and not queue.tasks)
    stop.set()
    await task


async def test_a_kind_that_is_not_wanted_waits(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(worker_module, "PAUSED_WAIT_SECONDS", 0.001)
    queue, seen, looks, wanted = MemoryTaskQueue(), [], 0, False

    def is_wanted() -> bool:
        nonlocal looks
        looks += 1
        return wanted

    async def run(payload: TaskPayload) -> None:
        seen.append(payload["number"])

    queue.add("Kind", number=1)
    async with working(queue, TaskDefinition("Kind", run, wanted=is_wanted)):
        await until(lambda: looks > 5)
        assert seen == []
        wanted = True
        await until(lambda: seen == [1])


async def test_idle_kinds_share_one_question_and_wake_for_a_task() -> None:
    queue, seen = MemoryTaskQueue(), []

    async def run(payload: TaskPayload) -> None:
        seen.append(payload["number"])

    kinds = [TaskDefinition(f"Kind{number}", run) for number in range(9)]
    async with working(queue, *kinds):
        await until(lambda: queue.questions > 10)
        claims, questions = queue.claims, queue.questions
        await until(lambda: queue.questions > questions + 10)
        assert queue.claims == claims
        queue.add("Kind7", number=7)
        await until(lambda: seen == [7] and not queue.tasks)
