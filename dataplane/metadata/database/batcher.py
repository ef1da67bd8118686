"""Micro-batching: items that arrive while a statement is running are sent together in the next one.

An idle batcher sends an item immediately. A failed batch is retried item by item, so that one bad request does not fail
the others. If more items wait than fit in a batch, tenants and apps take turns.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Hashable, Sequence
from dataclasses import dataclass
from typing import cast

from dataplane.contracts.standby import BucketSwitching
from dataplane.errors import Overloaded, Unavailable
from dataplane.runtime.fairness.fair_queue import Entry, FairQueue
from dataplane.runtime.fairness.requester import NO_REQUESTER, Flow, current_requester
from dataplane.telemetry import tracing


@dataclass(frozen=True, slots=True)
class BatchLimits:
    """The limits of a batcher. In measurements on two cores, more concurrency or larger batches gained nothing."""

    flights: int = 2
    batch_items: int = 64
    batch_bytes: int = 1 << 20
    """The maximum size of a batch. PostgreSQL spills larger ones to temporary files (work_mem)."""
    queue_items: int = 4096
    queue_bytes: int = 64 << 20
    queue_seconds: float = 15.0
    """The maximum time in the queue. Older items are rejected, because the client has given up or will retry."""


DEFAULT_LIMITS = BatchLimits()


class Batcher[Item, Outcome]:
    """Queues items and passes them to `run` in batches.

    `run(items)` returns one outcome per item, in order. Items with the same `identity` never share a batch.
    """

    def __init__(
        self,
        name: str,
        run: Callable[[Sequence[Item]], Awaitable[Sequence[Outcome]]],
        *,
        identity: Callable[[Item], Hashable] | None = None,
        weight_bytes: Callable[[Item], int] | None = None,
        limits: BatchLimits = DEFAULT_LIMITS,
    ) -> None:
        self._name = name
        self._title = f"metadata {name}"
        self._run = run
        self._identity = identity
        self._weight_bytes = weight_bytes
        self._limits = limits
        self._queue: FairQueue[tuple[Item, int, asyncio.Future[Outcome], float]] = FairQueue()
        self._arrivals: list[tuple[Flow, tuple[Item, int, asyncio.Future[Outcome], float]]] = []
        """The items since the last batch. They enter the fair queue only if they cannot all be sent together."""
        self._queued_items = self._queued_bytes = 0
        self._senders: set[asyncio.Task[None]] = set()

    def submit(self, item: Item) -> asyncio.Future[Outcome]:
        """Queue an item and return a future for its outcome.

        Raises `Overloaded` if the queue is full. Cancelling the future drops the item unless it was already sent.
        """
        limits = self._limits
        weight = self._weight_bytes(item) if self._weight_bytes else 0
        if self._queued_items >= limits.queue_items or self._queued_bytes + weight > limits.queue_bytes:
            raise Overloaded(f"the queue of {self._name}")
        loop = asyncio.get_running_loop()
        future: asyncio.Future[Outcome] = loop.create_future()
        self._arrivals.append((current_requester.get().flow, (item, weight, future, loop.time())))
        self._queued_items += 1
        self._queued_bytes += weight
        tracing.tracer.trace_future(self._title, future)
        if len(self._senders) < limits.flights:
            sender = loop.create_task(self._send_batches(), name=self._title)
            self._senders.add(sender)
            sender.add_done_callback(self._senders.discard)  # It may be canceled before it starts.
        return future

    async def drain(self) -> None:
        """Wait until the queue is empty and no batch is in flight."""
        while self._senders:
            await asyncio.wait(self._senders)

    async def _send_batches(self) -> None:
        tracing.tracer.leave()
        current_requester.set(NO_REQUESTER)  # A batch does not belong to the request that started its task.
        try:
            while self._queued_items:
                batch = self._next_batch()
                if batch:
                    await self._send(batch)
        finally:
            # Deregister as soon as the queue is empty. A caller may submit again before the done callback runs, and its
            # item would be left to a task that has ended.
            self._senders.discard(cast("asyncio.Task[None]", asyncio.current_task()))

    def _next_batch(self) -> list[tuple[Item, asyncio.Future[Outcome]]]:
        limits, arrivals, self._arrivals = self._limits, self._arrivals, []
        stale_before = asyncio.get_running_loop().time() - limits.queue_seconds
        batch = [(item, future) for _, (item, _, future, at) in arrivals if at >= stale_before and not future.done()]
        count, identity = len(batch), self._identity
        if (
            count == self._queued_items <= limits.batch_items
            and self._queued_bytes <= limits.batch_bytes
            and (identity is None or count == 1 or len({identity(item) for item, _ in batch}) == count)
        ):
            self._queued_items = self._queued_bytes = 0
            return batch
        for flow, waiting in arrivals:
            self._queue.push(flow, waiting)
        return self._take_in_turns(stale_before)

    def _take_in_turns(self, stale_before: float) -> list[tuple[Item, asyncio.Future[Outcome]]]:
        limits = self._limits
        batch: list[tuple[Item, asyncio.Future[Outcome]]] = []
        size_bytes = 0
        seen: set[Hashable] = set()
        later: list[Entry[tuple[Item, int, asyncio.Future[Outcome], float]]] = []
        queue = self._queue
        while queue and len(batch) < limits.batch_items:
            entry = queue.pop()
            item, weight, future, submitted_at = entry.item
            if batch and size_bytes + weight > limits.batch_bytes:
                later.append(entry)
                break
            if submitted_at < stale_before and not future.done():
                future.set_exception(Overloaded(f"the queue of {self._name}"))
            if future.done():
                self._queued_bytes -= weight
                continue
            if self._identity is not None:
                identity = self._identity(item)
                if identity in seen:
                    later.append(entry)
                    continue
                seen.add(identity)
            self._queued_bytes -= weight
            size_bytes += weight
            batch.append((item, future))
        queue.restore(later)
        self._queued_items = len(queue)
        return batch

    async def _send(self, batch: list[tuple[Item, asyncio.Future[Outcome]]]) -> None:
        try:
            outcomes = await self._run([item for item, _ in batch])
        except Exception as error:  # Errors go to the callers and must not end this task.
            if len(batch) == 1 or (isinstance(error, Unavailable) and not isinstance(error, BucketSwitching)):
                for _, future in batch:
                    if not future.done():
                        future.set_exception(error)
                return
            for entry in batch:
                await self._send([entry])
            return
        except BaseException:
            for _, future in batch:
                future.cancel()
            raise
        for (_, future), outcome in zip(batch, outcomes, strict=True):
            if not future.done():
                future.set_result(outcome)
