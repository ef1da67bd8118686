"""A shared memory budget with a bounded wait queue, for use on a single event loop.

Requests are served in order, so small ones cannot starve a large one. Each party, such as a tenant, has its own queue
and the parties take turns, so a light user does not wait behind another's whole backlog. Requests are rejected if the
queue is too long or the wait times out.
"""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Hashable
from typing import Final

from dataplane.errors import Overloaded

SLOTS_PER_FREE_SLOT: Final = 7
"""The number of queue slots that one party may occupy for each slot that remains free."""


class ByteBudget:
    """A semaphore measured in bytes.

    Call `await take(n)` before using memory, and pass its result to `give` afterwards.
    """

    __slots__ = ("_max_waiting", "_name", "_queues", "_total_bytes", "_wait_seconds", "used_bytes")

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
        self._queues: dict[Hashable, deque[tuple[int, asyncio.Future[None]]]] = {}
        """The non-empty wait queues by party, in the order in which they will be served."""
        self.used_bytes = 0

    @property
    def total_bytes(self) -> int:
        return self._total_bytes

    @property
    def waiting(self) -> int:
        return sum(map(len, self._queues.values()))

    def try_take(self, count: int) -> int:
        """Reserve bytes without waiting and return the amount, or 0 if they do not fit or others are waiting.

        A request larger than the budget reserves the whole budget.
        """
        count = min(count, self._total_bytes)
        if self._queues or self.used_bytes + count > self._total_bytes:
            return 0
        self.used_bytes += count
        return count

    async def take(self, count: int, party: Hashable = None) -> int:
        """Wait to reserve bytes and return the amount.

        Raises `Overloaded` if the queue is full or the wait times out.
        """
        taken = self.try_take(count)
        if taken or not count:
            return taken
        queue = self._queues.get(party, ())
        if self._max_waiting is not None and len(queue) >= SLOTS_PER_FREE_SLOT * (self._max_waiting - self.waiting):
            raise Overloaded(f"the line for {self._name}")
        return await self._wait(min(count, self._total_bytes), party)

    def give(self, count: int) -> None:
        self.used_bytes -= count
        self._wake_waiters()

    async def _wait(self, count: int, party: Hashable) -> int:
        waiter: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        self._queues.setdefault(party, deque()).append((count, waiter))
        try:
            async with asyncio.timeout(self._wait_seconds):
                await waiter
        except BaseException as error:
            if waiter.done() and not waiter.cancelled():
                self.give(count)  # The reservation was granted at the same time.
            else:
                waiter.cancel()
                self._remove_waiter(party, waiter)
                self._wake_waiters()  # This waiter may have blocked smaller ones.
            if isinstance(error, TimeoutError):
                raise Overloaded(f"the line for {self._name}") from None
            raise
        return count

    def _remove_waiter(self, party: Hashable, waiter: asyncio.Future[None]) -> None:
        left = deque(entry for entry in self._queues.get(party, ()) if entry[1] is not waiter)
        if left:
            self._queues[party] = left
        else:
            self._queues.pop(party, None)

    def _wake_waiters(self) -> None:
        while self._queues:
            party, queue = next(iter(self._queues.items()))
            count, waiter = queue[0]
            if self.used_bytes + count > self._total_bytes:
                return
            queue.popleft()
            del self._queues[party]
            if queue:
                self._queues[party] = queue  # Move this party to the back.
            if not waiter.done():
                self.used_bytes += count
                waiter.set_result(None)
