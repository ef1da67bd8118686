"""Spreads the responses to rejected requests over the iterations of the event loop.

Thousands of clients that retry at once would otherwise be rejected in every iteration. Each accepted request needs
several iterations, so it would take many seconds, and so would a health check.
"""

from __future__ import annotations

import asyncio
from time import thread_time
from typing import Final

from dataplane.runtime.fairness.fair_queue import FairQueue
from dataplane.runtime.fairness.requester import Flow

MIN_PER_ITERATION: Final = 32
MAX_PER_ITERATION: Final = 256
BUSY_SECONDS_PER_REFUSAL: Final = 0.0005
"""Between those limits, an iteration sends one response for each such amount of CPU time that the last one took."""


class RefusalQueue:
    """The rejected requests of one worker. Tenants take turns."""

    def __init__(self) -> None:
        self._queue: FairQueue[asyncio.Future[None]] = FairQueue()
        self._left = MIN_PER_ITERATION
        self._loop: asyncio.AbstractEventLoop | None = None
        """The loop in which the next iteration is scheduled, if any."""

    async def wait(self, flow: Flow) -> None:
        """Return when the response may be sent, which is at once unless many requests are being rejected."""
        loop = asyncio.get_running_loop()
        if self._loop is not loop:
            self._loop, self._left = loop, MIN_PER_ITERATION
            loop.call_soon(self._next_iteration, loop, thread_time())
        if self._left:
            self._left -= 1
            return
        turn: asyncio.Future[None] = loop.create_future()
        self._queue.push(flow, turn)
        await turn

    def _next_iteration(self, loop: asyncio.AbstractEventLoop, began: float) -> None:
        if not self._queue:
            self._loop = None
            return
        now = thread_time()
        self._left = min(max(int((now - began) / BUSY_SECONDS_PER_REFUSAL), MIN_PER_ITERATION), MAX_PER_ITERATION)
        while self._left and self._queue:
            if not (turn := self._queue.pop().item).done():
                turn.set_result(None)
                self._left -= 1
        loop.call_soon(self._next_iteration, loop, now)
