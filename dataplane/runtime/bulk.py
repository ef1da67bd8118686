"""Schedules the work of large transfers so that small requests do not wait for it.

Computation runs in threads of low priority. Steps that remain on the event loop, such as socket I/O, take turns.
See docs/design/decisions.md.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import time
from concurrent.futures import ThreadPoolExecutor

from dataplane.runtime.fairness.fair_queue import FairQueue
from dataplane.runtime.fairness.requester import current_requester
from dataplane.runtime.system_limits.thread_pool import ThreadPool

BULK_BYTES = 256 << 10
"""The size from which a piece counts as bulk data. Its MD5 takes 0.3 ms, and a handoff to a thread about 0.05 ms."""
NICE_INCREMENT = 5
"""This gives a thread a third of the event loop's weight. Less could stall the loop while the thread holds the GIL."""
FREE_ITERATIONS = 3
"""The loop iterations between two turns, in which a small request gets from one socket operation to the next."""
SECONDS_PER_EXTRA_TURN = 0.002
"""The CPU time of other work that earns transfers one more turn, so that a flood of requests cannot starve them."""

_queues: dict[asyncio.AbstractEventLoop, FairQueue[asyncio.Future[None]]] = {}
"""The waiting transfers of each event loop that is handing out turns."""


def bulk_threads(count: int, name: str) -> ThreadPoolExecutor:
    """Return a pool of low priority. Its jobs should release the GIL for nearly all of their time."""
    return ThreadPool(count, name, initializer=_lower_priority)


def _lower_priority() -> None:
    with contextlib.suppress(OSError):
        os.nice(NICE_INCREMENT)  # On Linux, this affects only the calling thread.


def bulk_turn() -> asyncio.Future[None]:
    """Wait for the right to use the event loop for about one segment, until the caller next awaits something."""
    loop = asyncio.get_running_loop()
    if loop not in _queues:
        _queues[loop] = FairQueue()
        loop.call_soon(_admit, loop, 0, time.thread_time())
    turn = loop.create_future()
    _queues[loop].push(current_requester.get().flow, turn)
    return turn


def _admit(loop: asyncio.AbstractEventLoop, iterations_left: int, paused_at: float) -> None:
    if iterations_left:
        loop.call_soon(_admit, loop, iterations_left - 1, paused_at)
        return
    queue, turns = _queues[loop], 1 + int((time.thread_time() - paused_at) / SECONDS_PER_EXTRA_TURN)
    while queue and turns:
        if not (turn := queue.pop().item).cancelled():
            turn.set_result(None)
            turns -= 1
    loop.call_soon(_pause, loop)  # This runs directly after the admitted steps.


def _pause(loop: asyncio.AbstractEventLoop) -> None:
    if _queues[loop]:
        _admit(loop, FREE_ITERATIONS, time.thread_time())
    else:
        del _queues[loop]
