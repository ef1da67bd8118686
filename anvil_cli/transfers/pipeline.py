"""Runs many small downloads in one thread, sending further requests before it reads a response.

With multiple threads, each of the dozen system calls per file causes a thread switch that costs more than the call.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from contextlib import AbstractContextManager
from time import monotonic
from typing import Final

PIPELINE_THRESHOLD: Final = 200
"""The number of downloads given to the thread pool, which connects in parallel, before the pipeline is used."""
SLOW_SECONDS: Final = 0.002
"""The processing time above which a file counts as slow, excluding the wait for the response."""
_MAX_SLOW_EXCESS: Final = 50
"""The excess of slow files over fast ones at which the thread pool takes over, for example on a network drive."""

PendingResponse = AbstractContextManager[None]
"""A request sent in advance. Entering the context waits until the response starts to arrive."""


class PrefetchedTask:
    """A task whose request can optionally be sent before the task starts."""

    def __init__(self, request: Callable[[], PendingResponse], task: Callable[[], None]) -> None:
        self.request, self.task = request, task

    def __call__(self) -> None:
        self.task()


class DownloadPipeline:
    """A queue of downloads whose requests have already been sent.

    The thread that produces tasks calls `takes`. The thread that runs them calls the other methods.
    """

    def __init__(self, depth: int) -> None:
        """Create a pipeline with between `depth` and twice `depth` requests in flight."""
        self._depth = depth
        self._pending: deque[tuple[PendingResponse, PrefetchedTask, float]] = deque()
        self._offered = 0
        self._slow = 0

    def takes(self) -> bool:
        """Return whether the next task should run in the pipeline instead of the thread pool."""
        self._offered += 1
        return self._offered > PIPELINE_THRESHOLD and self._slow < _MAX_SLOW_EXCESS

    def add(self, foreseen: PrefetchedTask) -> None:
        if len(self._pending) == 2 * self._depth:
            for _ in range(self._depth):  # Finish a batch, so that the next requests reach the store together.
                self._finish_one()
        began = monotonic()
        self._pending.append((foreseen.request(), foreseen, monotonic() - began))

    def finish(self) -> None:
        while self._pending:
            self._finish_one()

    def _finish_one(self) -> None:
        response, task, seconds = self._pending.popleft()
        with response:
            began = monotonic()
            task()
        is_slow = seconds + monotonic() - began > SLOW_SECONDS
        self._slow = max(0, self._slow + (1 if is_slow else -1))
