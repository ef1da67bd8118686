"""A shared memory budget with a bounded wait queue, for use on a single event loop.

Requests are served in fair order (`FairQueue`), so a light user does not wait behind another's whole backlog, and small
requests cannot starve a large one. Requests are rejected if the queue is too long or the wait times out.
"""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Hashable
from typing import Final

from dataplane.errors import Overloaded
from dataplane.runtime.fairness.fair_queue import FairQueue
from dataplane.runtime.fairness.requester import current_requester

SLOTS_PER_FREE_SLOT: Final = 7
"""The number of queue slots that one app may occupy for each slot that remains free."""


class ByteBudget:
    """A semaphore measured in bytes.

    Call `await take(n)` before using memory, and pass its result to `give` afterwards.
    """

    __slots__ = (
        "__weakref__",
        "_max_waiting",
        "_name",
        "_queue",
        "_slots",
        "_total_bytes",
        "_wait_seconds",
        "used_bytes",
    )

    def __init__(
        self, what: str, total_bytes: int, *, max_waiting: int | None = None, wait_seconds: float | None = None
    ) -> None:
        """Create a budget that is called `what` in error messages.

        Leave `max_waiting` as None if the number of callers is already bounded, and `wait_seconds` as None if the queue
        always advances.
        """
        if total_bytes < 1:
            raise ValueError(f"a budget of {total_bytes} bytes for {what}")
        self._name = what
        self._total_bytes = total_bytes
        self._max_waiting = max_waiting
        self._wait_seconds = wait_seconds
        self._queue: FairQueue[tuple[int, asyncio.Future[None]]] = FairQueue()
        self._slots: Counter[Hashable] = Counter()
        """The number of waiters of each app that count towards `max_waiting`."""
        self.used_bytes = 0

    @property
    def total_bytes(self) -> int:
        return self._total_bytes

    @property
    def waiting(self) -> int:
        return len(self._queue)

    @property
    def has_other_waiters(self) -> bool:
        """Whether a flow other than the caller's is waiting."""
        return len(self._queue) > self._queue.count(current_requester.get().flow)

    def try_take(self, count: int) -> int:
        """Reserve bytes without waiting and return the amount, or 0 if they do not fit or others are waiting.

        A request larger than the budget reserves the whole budget.
        """
        count = min(count, self._total_bytes)
        if self._queue or self.used_bytes + count > self._total_bytes:
            return 0
        self.used_bytes += count
        return count

    async def take(self, count: int, *, needs_slot: bool = True) -> int:
        """Wait to reserve bytes and return the amount. Raises `Overloaded` if the queue is full or the wait times out.

        A caller that holds no memory while it waits can pass `needs_slot=False` to be exempt from the queue's limit.
        """
        taken = self.try_take(count)
        if taken or not count:
            return taken
        if self._max_waiting is None or not needs_slot:
            return await self._wait(count, self._wait_seconds)
        app = current_requester.get().flow[:2]
        if self._slots[app] >= SLOTS_PER_FREE_SLOT * (self._max_waiting - self._slots.total()):
            raise Overloaded(f"the line for {self._name}")
        self._slots[app] += 1
        try:
            return await self._wait(count, self._wait_seconds)
        finally:
            self._slots[app] -= 1
            if not self._slots[app]:
                del self._slots[app]

    async def take_again(self, count: int, *, is_urgent: bool) -> int:
        """Reserve bytes for work that has begun and must not be rejected. Urgent work goes first within its flow."""
        return self.try_take(count) or await self._wait(count, None, rank=-is_urgent)

    def give(self, count: int) -> None:
        self.used_bytes -= count
        self._wake_waiters()

    async def _wait(self, count: int, timeout_seconds: float | None, rank: int = 0) -> int:
        count = min(count, self._total_bytes)
        waiter: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        entry = self._queue.push(current_requester.get().flow, (count, waiter), rank)
        try:
            async with asyncio.timeout(timeout_seconds):
                await waiter
        except BaseException as error:
            if waiter.done() and not waiter.cancelled():
                self.give(count)  # The reservation was granted at the same time.
            else:
                self._queue.discard(entry)
                self._wake_waiters()  # This waiter may have blocked smaller ones.
            if isinstance(error, TimeoutError):
                raise Overloaded(f"the line for {self._name}") from None
            raise
        return count

    def _wake_waiters(self) -> None:
        while self._queue and self.used_bytes + self._queue.peek().item[0] <= self._total_bytes:
            count, waiter = self._queue.pop().item
            if not waiter.done():
                self.used_bytes += count
                waiter.set_result(None)
