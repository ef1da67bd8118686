"""The worker loop, which claims due tasks, renews their leases while they run and records their results.

Each kind has its own loop, so that a slow kind cannot starve another. Idle kinds share one polling query, which wakes
those that have tasks. If a worker dies or cannot reach the queue, another one claims its tasks, so every kind must be
idempotent.
"""

from __future__ import annotations

import asyncio
import logging
import random
from collections.abc import Callable, Iterable, Sequence

from dataplane.runtime.clock import SYSTEM_CLOCK, Clock
from dataplane.tasks.changes import CommitWatcher
from dataplane.tasks.periodic import log_failure, run_periodically, wait_for_change
from dataplane.tasks.queue import ClaimedTask, TaskQueue
from dataplane.tasks.registry import (
    LONG_IDLE_INTERVAL_SECONDS,
    FailedWithPriority,
    PeriodicJob,
    TaskDefinition,
    TaskPostponed,
    TaskRegistry,
)
from dataplane.tasks.rules import PollInterval, TaskLease
from dataplane.tasks.waiting import cancel_and_wait, pause, wait_for_first
from dataplane.telemetry import metrics

logger = logging.getLogger("dataplane.tasks.worker")

UNREACHABLE_WAIT_SECONDS = 5.0
PAUSED_WAIT_SECONDS = 1.0
MEASURE_EVERY_SECONDS = 15.0
MEASURE_IDLE_FACTOR = 100.0
STOP_GRACE_SECONDS = 10.0
RELEASE_TIMEOUT_SECONDS = 2.0
MAX_ERROR_CHARACTERS = 2000

PERMANENT_ERRORS = (ArithmeticError, AssertionError, AttributeError, LookupError, TypeError, ValueError)
"""The exceptions that indicate a bug or an invalid payload, as opposed to a temporary outage."""


class TaskWorker:
    """Runs the tasks of all kinds in a registry until it is stopped."""

    def __init__(
        self,
        queue: TaskQueue,
        registry: TaskRegistry,
        *,
        clock: Clock = SYSTEM_CLOCK,
        jitter: Callable[[], float] = random.random,
        pacing: Callable[[], PollInterval] = PollInterval,
        changes: CommitWatcher | None = None,
    ) -> None:
        """Create the worker. `changes` tracks the queue's database, so that an empty queue is rarely polled."""
        self._queue = queue
        self._registry = registry
        self._clock = clock
        self._jitter = jitter
        self._pacing = pacing
        self._changes = changes or CommitWatcher()
        self._wakes = {kind.name: asyncio.Event() for kind in registry}

    async def run(self, stop: asyncio.Event) -> None:
        """Run tasks until `stop` is set.

        Running tasks then get a grace period and are returned to the queue after it.
        """
        async with asyncio.TaskGroup() as group:
            group.create_task(self._measure(stop))
            group.create_task(self._wake_kinds(stop))
            for kind in self._registry:
                group.create_task(self._run_kind(kind, stop))

    async def _run_kind(self, kind: TaskDefinition, stop: asyncio.Event) -> None:
        running: dict[asyncio.Task[None], ClaimedTask] = {}  # A batch is represented by its first task.
        pacing = self._pacing()
        wake = self._wakes[kind.name]
        try:
            while not stop.is_set():
                wait_seconds = None
                wake.clear()
                if not kind.wanted():
                    wait_seconds = PAUSED_WAIT_SECONDS
                elif len(running) < kind.concurrency:
                    lease = TaskLease(self._clock.monotonic(), kind.lease_seconds)
                    claimed = await self._claim(kind, list(running.values()))
                    wait_seconds = UNREACHABLE_WAIT_SECONDS if claimed is None else pacing.after(len(claimed))
                    batches = [claimed] if claimed and kind.batching else [[task] for task in claimed or ()]
                    running |= {asyncio.create_task(self._attempt(kind, batch, lease)): batch[0] for batch in batches}
                    if claimed and kind.batching and len(claimed) < kind.batching.size:
                        await pause(stop, kind.batching.gather_seconds)
                if wait_seconds is not None and pacing.idle:
                    await wait_for_first(stop, running, None, wake)
                else:
                    await wait_for_first(stop, running, wait_seconds)
                running = {attempt: task for attempt, task in running.items() if not attempt.done()}
            if running:
                await asyncio.wait(running, timeout=STOP_GRACE_SECONDS)
        finally:
            for task in running:
                task.cancel()
            await asyncio.gather(*running, return_exceptions=True)

    async def _wake_kinds(self, stop: asyncio.Event) -> None:
        """Poll the queue and wake the idle kinds that have tasks."""
        while not stop.is_set():
            wait_seconds = self._pacing().longest_seconds
            seen, is_empty = self._changes.count, False
            try:
                found = await self._queue.kinds_with_tasks(list(self._wakes))
            except Exception as error:
                logger.warning("Cannot read the task queue", extra={"reason": repr(error)})
                wait_seconds = UNREACHABLE_WAIT_SECONDS
            else:
                for name in found:
                    self._wakes[name].set()
                is_empty = not found
            await pause(stop, wait_seconds)
            if is_empty:
                await wait_for_change(stop, self._changes, seen, LONG_IDLE_INTERVAL_SECONDS)

    async def _claim(self, kind: TaskDefinition, running: Sequence[ClaimedTask]) -> Sequence[ClaimedTask] | None:
        """Claim one batch, or a task for each free slot. Return None if the queue is unavailable."""
        try:
            return await self._queue.claim(
                kind.name,
                kind.batching.size if kind.batching else kind.concurrency - len(running),
                kind.lease_seconds,
                kind.settle_seconds,
                kind.total,
                running=running,
                one_bucket=kind.batching is not None and kind.batching.one_bucket,
            )
        except Exception as error:
            log_failure(logger, "Cannot claim tasks", error, kind=kind.name)
            return None

    async def _attempt(self, kind: TaskDefinition, tasks: Sequence[ClaimedTask], lease: TaskLease) -> None:
        began = self._clock.monotonic()
        try:
            outcomes = await self._run(kind, tasks, lease)
        except Exception as error:
            # The tasks become available again when their leases expire.
            log_failure(logger, "Cannot record a task's result", error, kind=kind.name, task=tasks[0].id)
            return
        seconds = self._clock.monotonic() - began
        for outcome in outcomes:
            metrics.TASK_RUNS.labels(kind.name, outcome).inc()
            metrics.TASK_SECONDS.labels(kind.name).observe(seconds / len(tasks))

    async def _run(self, kind: TaskDefinition, tasks: Sequence[ClaimedTask], lease: TaskLease) -> list[str]:
        """Run a task or batch while its lease is held, record the results and return their labels for the metrics."""
        first, max_attempts = tasks[0], kind.retry.max_attempts
        if spent := [task for task in tasks if max_attempts is not None and task.tries > max_attempts]:
            # The last attempt left no result: the task may be what crashes its workers.
            outcomes = [
                await self._fail(kind, task, f"no result after {task.tries - 1} attempts: the worker exited or hung")
                for task in spent
            ]
            others = [task for task in tasks if task not in spent]
            return outcomes + (await self._run(kind, others, lease) if others else [])
        if (now := self._clock.monotonic()) >= lease.renew_at:
            # The claim was slow, for example behind a paused worker's lock, so its lease may already have expired.
            lease = TaskLease(now, kind.lease_seconds)
            held = await self._queue.renew(tasks, kind.lease_seconds)
            if len(held) < len(tasks) or self._clock.monotonic() >= lease.stop_at:
                logger.warning("Task lease lost before the task ran", extra={"kind": kind.name, "task": first.id})
                return ["lost"] * len(tasks)
        working = asyncio.ensure_future(_perform(kind, tasks))
        renewing = asyncio.ensure_future(self._renew_lease(kind, tasks, lease))
        try:
            await asyncio.wait({working, renewing}, timeout=kind.longest_seconds, return_when=asyncio.FIRST_COMPLETED)
            is_done, is_lost = working.done(), renewing.done()
        except asyncio.CancelledError:
            await cancel_and_wait(working, renewing)
            await self._release(kind, tasks)
            raise
        await cancel_and_wait(working, renewing)
        if not is_done and is_lost:
            logger.warning("Task lease lost while the task ran", extra={"kind": kind.name, "task": first.id})
            return ["lost"] * len(tasks)
        if not is_done or working.cancelled():
            reason = "cancelled" if is_done else f"timed out after {kind.longest_seconds:g} s"
            return [await self._fail(kind, task, reason) for task in tasks]
        errors = working.result() if (error := working.exception()) is None else [error] * len(tasks)
        return await self._record_all(kind, list(zip(tasks, errors, strict=True)))

    async def _record_all(
        self, kind: TaskDefinition, results: Sequence[tuple[ClaimedTask, BaseException | None]]
    ) -> list[str]:
        recorded: dict[int, str] = {}
        if len(results) > 1:
            done = await self._queue.complete_many([task for task, error in results if error is None])
            delays = [(task, str(e), e.seconds, e.priority) for task, e in results if isinstance(e, TaskPostponed)]
            recorded = dict.fromkeys(done, "done") | dict.fromkeys(await self._queue.release_many(delays), "postponed")
        return [recorded.get(task.id) or await self._record(kind, task, error) for task, error in results]

    async def _record(self, kind: TaskDefinition, task: ClaimedTask, error: BaseException | None) -> str:
        if error is None:
            return "done" if await self._queue.complete(task) else "lost"
        if isinstance(error, TaskPostponed):
            released = await self._queue.release(task, str(error), error.seconds, priority=error.priority)
            return "postponed" if released else "lost"
        if permanent := isinstance(error, PERMANENT_ERRORS):
            extra = {"kind": kind.name, "task": task.id}
            logger.error("Task failed with a non-retryable error", exc_info=error, extra=extra)
        if isinstance(error, FailedWithPriority):  # Its reason is written for operators, and needs no class name.
            return await self._fail(kind, task, str(error), permanent=permanent, priority=error.priority)
        return await self._fail(kind, task, f"{type(error).__name__}: {error}", permanent=permanent, priority=None)

    async def _renew_lease(self, kind: TaskDefinition, tasks: Sequence[ClaimedTask], lease: TaskLease) -> None:
        """Renew the tasks' leases repeatedly, and return when one is lost."""
        while (now := self._clock.monotonic()) < lease.stop_at:
            await asyncio.sleep(lease.next_renewal(now) - now)
            requested_at = self._clock.monotonic()
            if requested_at >= lease.stop_at:
                return
            try:
                async with asyncio.timeout(lease.stop_at - requested_at):
                    held = await self._queue.renew(tasks, kind.lease_seconds)
            except Exception as error:
                reason = repr(error)
                logger.warning(
                    "Task lease renewal failed", extra={"kind": kind.name, "task": tasks[0].id, "reason": reason}
                )
                continue
            if len(held) < len(tasks):
                return
            lease = TaskLease(requested_at, kind.lease_seconds)

    async def _fail(
        self,
        kind: TaskDefinition,
        task: ClaimedTask,
        reason: str,
        *,
        permanent: bool = False,
        priority: int | None = None,
    ) -> str:
        retry_seconds = kind.retry.after_failure(task.tries, self._jitter(), permanent=permanent)
        if not await self._queue.fail(task, reason[:MAX_ERROR_CHARACTERS], retry_seconds, priority=priority):
            return "lost"
        logger.log(
            logging.ERROR if retry_seconds is None else logging.WARNING,
            "Task failed permanently" if retry_seconds is None else "Task failed; it will be retried",
            extra={
                "kind": kind.name,
                "task": task.id,
                "tries": task.tries,
                "retry_seconds": retry_seconds,
                "reason": reason,
            },
        )
        return "dead" if retry_seconds is None else "failed"

    async def _release(self, kind: TaskDefinition, tasks: Sequence[ClaimedTask]) -> None:
        """Return tasks to the queue, so that they do not have to wait for their leases to expire."""
        try:
            async with asyncio.timeout(RELEASE_TIMEOUT_SECONDS):
                for task in tasks:
                    await self._queue.release(task)
        except Exception as error:
            reason = repr(error)
            logger.warning("Cannot release a task", extra={"kind": kind.name, "task": task.id, "reason": reason})

    async def _measure(self, stop: asyncio.Event) -> None:
        # Report an empty queue as 0 from the start, instead of omitting the series.
        seen = {(kind.name, "pending") for kind in self._registry}
        while not stop.is_set():
            began, changed, is_empty = self._clock.monotonic(), self._changes.count, False
            try:
                counts = {(each.kind, each.state): each for each in await self._queue.counts()}
            except Exception as error:
                log_failure(logger, "Cannot count the tasks", error)
            else:
                # Reset the series that no longer have tasks to 0.
                for kind, state in seen | counts.keys():
                    count = counts.get((kind, state))
                    metrics.TASK_QUEUE_LENGTH.labels(kind, state).set(count.count if count else 0)
                    if state == "pending":
                        metrics.TASK_OLDEST_SECONDS.labels(kind).set(count.oldest_seconds if count else 0)
                seen |= counts.keys()
                is_empty = not counts
            # Counting a long queue is slow and every process does it, so wait in proportion to the time it took.
            await pause(stop, max(MEASURE_EVERY_SECONDS, MEASURE_IDLE_FACTOR * (self._clock.monotonic() - began)))
            if is_empty:
                await wait_for_change(stop, self._changes, changed, LONG_IDLE_INTERVAL_SECONDS)


async def _perform(kind: TaskDefinition, tasks: Sequence[ClaimedTask]) -> Sequence[BaseException | None]:
    if kind.batching is not None:
        return await kind.batching.run([task.payload for task in tasks])
    await kind.run(tasks[0].payload)
    return [None]


async def run_tasks(
    queue: TaskQueue,
    registry: TaskRegistry,
    periodic: Iterable[PeriodicJob],
    stop: asyncio.Event,
    changes: CommitWatcher | None = None,
) -> None:
    """Run the task worker and all periodic jobs until `stop` is set. Without `changes`, they never slow down."""
    changes = changes or CommitWatcher()
    async with asyncio.TaskGroup() as group:
        group.create_task(TaskWorker(queue, registry, changes=changes).run(stop))
        for job in periodic:
            group.create_task(run_periodically(job, stop, changes))
