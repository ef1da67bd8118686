"""A shared memory budget with a bounded wait queue, for use on a single event loop.

Requests are served in order, so small ones cannot starve a large one. Each party has its own queue and the parties take
turns, so a light user does not wait behind another's whole backlog. Requests are rejected if the queue is too long or
the wait times out.
"""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Hashable
from typing import Final

from dataplane.errors import Overloaded

FOR_EACH_FREE: Final = 7
"""The number of queue slots that one party may occupy for each slot that remains free."""


class ByteBudget:
    """A semaphore measured in bytes.

    Call `await take(n)` before using memory, and pass its result to `give` afterwards.
    """

    __slots__ = ("_lines", "_max_waiting", "_total_bytes", "_wait_seconds", "_what", "used_bytes")

    def __init__(
        self, what: str, total_bytes: int, *, max_waiting: int | None = None, wait_seconds: float | None = None
    ) -> None:
        """Create a budget that is called `what` in error messages.

        Leave `max_waiting` as None if the number of callers is already bounded, and `wait_seconds` as None if the queue
        always advances.
        """
        if total_bytes < 1:
            raise ValueError(f"a budget of {total_bytes} bytes for {what}")
        self._what = what
        self._total_bytes = total_bytes
        self._max_waiting = max_waiting
        self._wait_seconds = wait_seconds
        self._lines: dict[Hashable, deque[tuple[int, asyncio.Future[None]]]] = {}
        """The non-empty wait queues by party, in the order in which they will be served."""
        self.used_bytes = 0

    @property
    def total_bytes(self) -> int:
        return self._total_bytes

    @property
    def waiting(self) -> int:
        return sum(map(len, self._lines.values()))

    def try_take(self, count: int) -> int:
        """Reserve bytes without waiting and return the amount, or 0 if they do not fit or others are waiting.

        A request larger than the budget reserves the whole budget.
        """
        count = min(count, self._total_bytes)
        if self._lines or self.used_bytes + count > self._total_bytes:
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
        line = self._lines.get(party, ())
        if self._max_waiting is not None and len(line) >= FOR_EACH_FREE * (self._max_waiting - self.waiting):
            raise Overloaded(f"the line for {self._what}")
        return await self._wait(min(count, self._total_bytes), party)

    def give(self, count: int) -> None:
        self.used_bytes -= count
        self._serve()

    async def _wait(self, count: int, party: Hashable) -> int:
        turn: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        self._lines.setdefault(party, deque()).append((count, turn))
        try:
            async with asyncio.timeout(self._wait_seconds):
                await turn
        except BaseException as error:
            if turn.done() and not turn.cancelled():
                self.give(count)  # The reservation was granted at the same time.
            else:
                turn.cancel()
                self._step_out(party, turn)
                self._serve()  # This waiter may have blocked smaller ones.
            if isinstance(error, TimeoutError):
                raise Overloaded(f"the line for {self._what}") from None
            raise
        return count

    def _step_out(self, party: Hashable, turn: asyncio.Future[None]) -> None:
        left = deque(entry for entry in self._lines.get(party, ()) if entry[1] is not turn)
        if left:
            self._lines[party] = left
        else:
            self._lines.pop(party, None)

    def _serve(self) -> None:
        while self._lines:
            party, line = next(iter(self._lines.items()))
            count, turn = line[0]
            if self.used_bytes + count > self._total_bytes:
                return
            line.popleft()
            del self._lines[party]
            if line:
                self._lines[party] = line  # Move this party to the back.
            if not turn.done():
                self.used_bytes += count
                turn.set_result(None)
