"""Shares the event loop between cheap and costly requests.

A step is what a coroutine does between two suspensions. The steps of costly requests run in fair order until they have
used a time slice. They then pause until the cheap requests that arrived meanwhile have finished, but no longer than
they ran. A cheap request therefore waits for about one step, however many costly requests there are.
"""

from __future__ import annotations

import asyncio
import functools
import types
from collections.abc import Awaitable, Callable, Coroutine, Generator
from time import thread_time
from typing import Any, Final
from weakref import WeakKeyDictionary

from dataplane.runtime.fairness.fair_queue import Entry, FairQueue
from dataplane.runtime.fairness.requester import Flow, current_requester

MIN_SLICE_SECONDS: Final = 0.002
MAX_SLICE_SECONDS: Final = 0.010
"""The limits of a slice. Between them, it equals the CPU time of other work in the last pause."""
PAUSE_ITERATIONS: Final = 3
"""The loop iterations in which a request that has reached its socket gets as far as admission."""
STEPS_PER_ITERATION: Final = 16

_HOLDS_CONNECTION, _STARTED, _NEW = range(3)
"""The ranks within a flow. Finishing a request frees its locks and memory, so that goes before starting another."""


class _Waiter:
    __slots__ = ("future",)
    future: asyncio.Future[None]


class LoopTurns:
    """The scheduler of one event loop."""

    def __init__(self) -> None:
        self._queue: FairQueue[_Waiter] = FairQueue()
        self._unserved: list[Entry[_Waiter]] = []
        """The waiters that were woken but found the slice used up."""
        self._is_dispatching = False
        self._slice_seconds = MIN_SLICE_SECONDS
        self._used_seconds = self._paused_at = 0.0
        self._pause: object | None = None
        """The identity of the current pause, by which callbacks of an earlier one are ignored."""
        self._cheap: set[object] = set()
        """The unfinished cheap requests that have arrived since the last pause."""

    def begin_cheap(self, request: object) -> None:
        self._cheap.add(request)

    def end_cheap(self, request: object) -> None:
        if request in self._cheap:
            self._cheap.remove(request)
            if self._pause is not None and not self._cheap:
                asyncio.get_running_loop().call_soon(self._resume_if_idle, self._pause, 0)

    @property
    def is_contended(self) -> bool:
        return self._is_dispatching or self._pause is not None

    async def wait(self, flow: Flow, rank: int = _NEW) -> None:
        """Wait for the flow's next turn."""
        loop, waiter = asyncio.get_running_loop(), _Waiter()
        entry = self._queue.push(flow, waiter, rank)
        if not self.is_contended:
            self._is_dispatching = True
            loop.call_soon(self._dispatch)
        while True:
            waiter.future = loop.create_future()
            await waiter.future
            if self._pause is None:
                return
            self._unserved.append(entry)

    def charge(self, seconds: float) -> None:
        """Record the CPU time of a costly step, and begin a pause if the slice is used up."""
        self._used_seconds += seconds
        if self._used_seconds >= self._slice_seconds and self._pause is None:
            self._pause, self._paused_at = object(), thread_time()
            asyncio.get_running_loop().call_soon(self._begin_pause, self._pause)

    def _begin_pause(self, pause: object) -> None:
        asyncio.get_running_loop().call_later(self._used_seconds, self._resume, pause)
        self._resume_if_idle(pause, PAUSE_ITERATIONS)

    def _resume_if_idle(self, pause: object, iterations_left: int) -> None:
        if iterations_left:
            asyncio.get_running_loop().call_soon(self._resume_if_idle, pause, iterations_left - 1)
        elif not self._cheap:
            self._resume(pause)

    def _resume(self, pause: object) -> None:
        if pause is not self._pause:
            return
        self._slice_seconds = min(max(thread_time() - self._paused_at, MIN_SLICE_SECONDS), MAX_SLICE_SECONDS)
        self._pause, self._used_seconds = None, 0.0
        self._cheap.clear()
        if not self._is_dispatching:
            self._dispatch()

    def _dispatch(self) -> None:
        self._queue.restore(self._unserved)
        self._unserved.clear()
        self._is_dispatching = self._pause is None and bool(self._queue)
        if self._is_dispatching:
            for _ in range(min(len(self._queue), STEPS_PER_ITERATION)):
                if not (future := self._queue.pop().item.future).done():
                    future.set_result(None)
            asyncio.get_running_loop().call_soon(self._dispatch)  # This runs directly after the woken steps.


_schedulers: WeakKeyDictionary[asyncio.AbstractEventLoop, LoopTurns] = WeakKeyDictionary()


def loop_turns() -> LoopTurns:
    """Return the scheduler of the running loop."""
    loop = asyncio.get_running_loop()
    return _schedulers.get(loop) or _schedulers.setdefault(loop, LoopTurns())


@types.coroutine
def in_turns[Result](work: Awaitable[Result]) -> Generator[Any, None, Result]:
    """Await `work` in the current task. While its requester is costly, each of its steps waits for a turn."""
    turns, steps, rank = loop_turns(), work.__await__(), _NEW
    error: BaseException | None = None
    while True:
        requester = current_requester.get()
        is_costly = requester.is_costly
        if is_costly and error is None and turns.is_contended:
            try:
                yield from turns.wait(requester.flow, _HOLDS_CONNECTION if requester.connections else rank).__await__()
            except BaseException as cancellation:
                error = cancellation
        began = thread_time()
        try:
            awaited = steps.send(None) if error is None else steps.throw(error)
        except StopIteration as stop:
            result: Result = stop.value
            return result
        finally:
            if is_costly and not isinstance(error, GeneratorExit):
                rank = _STARTED
                turns.charge(thread_time() - began)
            error = None
        try:
            yield awaited
        except BaseException as thrown:
            error = thrown
        del awaited


def takes_turns[**Arguments, Result](
    function: Callable[Arguments, Awaitable[Result]],
) -> Callable[Arguments, Coroutine[Any, Any, Result]]:
    """Apply `in_turns` to each call of a coroutine function."""

    @functools.wraps(function)
    async def call(*arguments: Arguments.args, **keywords: Arguments.kwargs) -> Result:
        return await in_turns(function(*arguments, **keywords))

    return call


async def end_step() -> None:
    """Suspend a costly request, so that a long computation is divided into several steps."""
    if current_requester.get().is_costly:
        await asyncio.sleep(0)
