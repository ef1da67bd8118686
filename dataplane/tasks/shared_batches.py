"""Spreads the batches of a job that holds a lease over the nodes, through the task queue.

The job's own process, the coordinator, works on batches too. It runs every batch for which no other node reports a
result, so the job also finishes if those nodes are older, fail, hang or cannot do the work.
"""

from __future__ import annotations

import asyncio
import logging
import secrets
import time
from collections import deque
from collections.abc import AsyncGenerator, AsyncIterator, Awaitable, Callable, Iterable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Final

from dataplane.errors import DomainError
from dataplane.metadata.tasks.lease_guard import Lease
from dataplane.metadata.tasks.shared_batch_rows import SharedBatchRows
from dataplane.tasks.registry import TaskDefinition, TaskPayload, TaskPostponed
from dataplane.tasks.rules import RetryPolicy
from dataplane.tasks.waiting import cancel_and_wait

logger = logging.getLogger("dataplane.tasks.shared_batches")

BATCH_ITEMS: Final = 128
BATCH_BYTES: Final = 256 << 20
MIN_BATCH_ITEMS: Final = 4
"""The size below which `BATCH_BYTES` does not end a batch, because a node works on that many items at once."""
MAX_OPEN_BATCHES: Final = 256
"""The number of batches by which the job may run ahead of its oldest unfinished one."""
POLL_SECONDS: Final = 0.2
REST_SECONDS: Final = 60.0
"""The time for which a node takes no batch after it could not finish one."""
STALL_SECONDS: Final = 60.0
"""The time without progress after which the coordinator takes a batch over."""
PROGRESS_REPORTS_PER_STALL: Final = 12
WITHDRAW_SECONDS: Final = 2.0

Counts = Mapping[str, int]
BatchFunction = Callable[[TaskPayload], Awaitable[Counts]]


def split_batches[Item](items: Iterable[Item], size_of: Callable[[Item], int]) -> Iterator[list[Item]]:
    """Yield consecutive batches that are bounded in their number of items and of bytes."""
    batch, size = [], 0
    for item in items:
        batch.append(item)
        size += size_of(item)
        if len(batch) >= BATCH_ITEMS or (size >= BATCH_BYTES and len(batch) >= MIN_BATCH_ITEMS):
            yield batch
            batch, size = [], 0
    if batch:
        yield batch


async def run_batches(
    batches: AsyncIterator[TaskPayload], run: BatchFunction, rows: SharedBatchRows | None, lease: Lease | None
) -> AsyncGenerator[tuple[TaskPayload, Counts]]:
    """Yield each batch with its result, in the given order. Sharing them needs both `rows` and `lease`."""
    if rows is None or lease is None:
        async for batch in batches:
            yield batch, await run(batch)
        return
    coordinator = _Coordinator(batches, run, rows, lease)
    try:
        while await coordinator.advance():
            while coordinator.open and (counts := coordinator.open[0].counts) is not None:
                yield coordinator.open.popleft().payload, counts
    finally:
        await coordinator.close()


@dataclass(slots=True)
class _Batch:
    payload: TaskPayload
    key: str = field(default_factory=lambda: secrets.token_hex(8))
    counts: Counts | None = None


class _Coordinator:
    def __init__(
        self, batches: AsyncIterator[TaskPayload], run: BatchFunction, rows: SharedBatchRows, lease: Lease
    ) -> None:
        self._batches = batches
        self._run = run
        self._rows = rows
        self._lease = lease
        self.open: deque[_Batch] = deque()
        self._offered: dict[str, _Batch] = {}
        self._own: deque[_Batch] = deque()
        """The batches that wait for this process and have no task."""
        self._working: asyncio.Task[None] | None = None

    async def advance(self) -> bool:
        """Collect results, hand out batches and wait briefly. Return False when no batch is left."""
        unclaimed, busy_nodes = await self._poll()
        if self._working is None and not self._own and unclaimed and await self._rows.take_back(unclaimed[0]):
            self._own.append(self._offered.pop(unclaimed.pop(0)))
        # Offering little more than the nodes take keeps the tasks from looking like a backlog.
        await self._add_batches(3 + 2 * busy_nodes - len(unclaimed) - len(self._own))
        if self._working is None and self._own:
            self._working = asyncio.create_task(self._run_own(self._own.popleft()))
        if self._working is not None:
            await asyncio.wait([self._working], timeout=POLL_SECONDS)
            if self._working.done():
                self._working.result()
                self._working = None
        elif self._offered:
            await asyncio.sleep(POLL_SECONDS)
        return bool(self.open)

    async def close(self) -> None:
        if self._working is not None:
            await cancel_and_wait(self._working)
        if self._offered:
            with suppress(DomainError, TimeoutError):  # Nodes also discard the tasks of a job that has ended.
                async with asyncio.timeout(WITHDRAW_SECONDS):
                    await self._rows.withdraw(self._offered)

    async def _poll(self) -> tuple[list[str], int]:
        """Record results. Return the keys of the unclaimed tasks, and the number that are running or just finished."""
        if not self._offered:
            return [], 0
        results = await self._rows.collect(self._offered)
        for key, counts in results.items():
            self._offered.pop(key).counts = counts
        for holder in await self._rows.take_stalled(self._offered, STALL_SECONDS):
            extra = {"kind": self._rows.kind, "holder": holder}
            logger.warning("Taking over a batch on which another node makes no progress", extra=extra)
        running = await self._rows.running(self._offered)
        # A task that is gone without a result has stalled, was returned by a node or was discarded by an operator.
        self._own.extend(self._offered.pop(key) for key in list(self._offered) if key not in running)
        return [key for key in self._offered if not running[key]], sum(running.values()) + len(results)

    async def _add_batches(self, count: int) -> None:
        for _ in range(min(count, MAX_OPEN_BATCHES - len(self.open))):
            if (payload := await anext(self._batches, None)) is None:
                return
            self.open.append(batch := _Batch(payload))
            if self._working is None and not self._own:
                self._own.append(batch)
            else:
                self._offered[batch.key] = batch
                await self._rows.offer(self._lease, batch.key, payload)

    async def _run_own(self, batch: _Batch) -> None:
        batch.counts = await self._run(batch.payload)


class SharedBatchHandler:
    """Runs the batches that a job on another node offers. A batch that raises an exception is returned to the job."""

    def __init__(self, rows: SharedBatchRows, run: BatchFunction, count_steps: Callable[[], int] | None = None) -> None:
        """Pass `count_steps` if `run` can hang. Its result must keep growing while a batch makes progress."""
        self._count_steps = count_steps
        self._rows = rows
        self._run = run
        self._rests_until = 0.0

    def task_kind(self, wanted: Callable[[], bool] = lambda: True) -> TaskDefinition:
        return TaskDefinition(
            self._rows.kind,
            self.run,
            RetryPolicy(max_attempts=None),
            concurrency=1,
            lease_seconds=30.0,
            wanted=lambda: wanted() and time.monotonic() >= self._rests_until,
        )

    async def run(self, payload: TaskPayload) -> None:
        if payload["format"] != 1 or not await self._rows.is_job_running(payload):
            return
        if "counts" not in payload:
            try:
                counts = await self._run_with_progress(payload)
            except Exception as error:
                logger.info("A batch was returned to its job", extra={"kind": self._rows.kind, "reason": repr(error)})
                self._rests_until = time.monotonic() + REST_SECONDS
                return
            await self._rows.report(payload["key"], counts)
        raise TaskPostponed("", REST_SECONDS)  # The row holds the result until the job collects it.

    async def _run_with_progress(self, payload: TaskPayload) -> Counts:
        if self._count_steps is None:
            return await self._run(payload["batch"])
        recorded = self._count_steps()
        await self._rows.record_progress(payload["key"])
        working = asyncio.ensure_future(self._run(payload["batch"]))
        try:
            while not (await asyncio.wait([working], timeout=STALL_SECONDS / PROGRESS_REPORTS_PER_STALL))[0]:
                if (steps := self._count_steps()) != recorded:
                    recorded = steps
                    await self._rows.record_progress(payload["key"])
            return working.result()
        finally:
            await cancel_and_wait(working)
