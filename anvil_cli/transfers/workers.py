"""Thread pools for transfers. Files and parts use separate pools, so a file waiting for its parts cannot block them."""

from __future__ import annotations

import threading
from collections import deque
from collections.abc import Callable, Iterable, Iterator
from functools import partial
from queue import SimpleQueue
from typing import TYPE_CHECKING, Final, TypeVar

from anvil_cli.transfers.pipeline import DownloadPipeline, PrefetchedTask

if TYPE_CHECKING:
    from concurrent.futures import Future, ThreadPoolExecutor

Item = TypeVar("Item")
Result = TypeVar("Result")

_QUEUE_PER_THREAD: Final = 16
"""The maximum number of queued tasks per thread."""
_PIPELINE_QUEUE_SIZE: Final = 2_000
"""The maximum number of tasks queued for the pipeline. Half of them keep it busy while a listing page is fetched."""


class TransferPool:
    def __init__(self, count: int) -> None:
        self._count = count
        self._pools: dict[str, ThreadPoolExecutor] = {}

    def _pool(self, name: str) -> ThreadPoolExecutor:
        """Make a pool on first use, because loading `concurrent.futures` takes longer than copying a small file."""
        if name not in self._pools:
            from concurrent.futures import ThreadPoolExecutor  # noqa: PLC0415

            self._pools.setdefault(name, ThreadPoolExecutor(1 if name == "pipeline" else self._count, name))
        return self._pools[name]

    def close(self) -> None:
        """Wait for the work in progress, and end the threads."""
        for name in ("files", "pipeline", "parts"):
            if name in self._pools:
                self._pools[name].shutdown()

    def parts(self, work: Callable[[Item], Result], items: Iterable[Item]) -> list[Result]:
        """Apply `work` to the items concurrently and return the results in order. A failure cancels pending items."""
        from concurrent.futures import wait  # noqa: PLC0415

        futures = [self._pool("parts").submit(work, item) for item in items]
        try:
            for future in futures:
                future.result()
        except BaseException:
            for future in futures:
                future.cancel()
            wait(futures)
            raise
        return [future.result() for future in futures]

    def in_order(self, work: Callable[[Item], Result], items: Iterable[Item], *, ahead: int) -> Iterator[Result]:
        """Apply `work` concurrently and yield the results in order, with at most `ahead` items in memory."""
        running: deque[Future[Result]] = deque()
        for item in items:
            running.append(self._pool("parts").submit(work, item))
            if len(running) >= ahead:
                yield running.popleft().result()
        while running:
            yield running.popleft().result()

    def run(self, tasks: Iterable[Callable[[], None]]) -> None:
        """Run file tasks concurrently. Each task reports its own result, and an exception aborts the whole run."""
        from concurrent.futures import as_completed  # noqa: PLC0415

        pipeline = DownloadPipeline(self._count)
        aborted = threading.Event()
        backlog = _Backlog(self._pool("files"), self._count, self._count * _QUEUE_PER_THREAD, aborted)
        piped = _Backlog(self._pool("pipeline"), 1, _PIPELINE_QUEUE_SIZE, aborted, when_empty=pipeline.finish)
        try:
            try:
                for task in tasks:
                    if isinstance(task, PrefetchedTask) and pipeline.takes():
                        piped.add(partial(pipeline.add, task))
                    else:
                        backlog.add(task)
                    if aborted.is_set():
                        break
            except BaseException:
                aborted.set()
                raise
            finally:
                backlog.close()
                piped.close()
            for thread in as_completed([*backlog.threads, *piped.threads]):
                thread.result()
        finally:
            aborted.set()


class _Backlog:
    """A bounded queue of tasks for a thread pool.

    A blocked producer is woken once for many tasks, because a future per task would add 10% to the cost of a small
    file.
    """

    def __init__(
        self,
        pool: ThreadPoolExecutor,
        count: int,
        capacity: int,
        aborted: threading.Event,
        *,
        when_empty: Callable[[], None] = lambda: None,
    ) -> None:
        """Create a queue of up to `capacity` tasks for `count` threads. No task starts after `aborted` is set."""
        self._pool = pool
        self._count = count
        self._capacity = capacity
        self._given_up = aborted
        self._when_empty = when_empty
        self._tasks: SimpleQueue[Callable[[], None] | None] = SimpleQueue()
        self._has_room = threading.Event()
        self.threads: list[Future[None]] = []

    def add(self, task: Callable[[], None]) -> None:
        """Queue a task, blocking while the queue is full."""
        if len(self.threads) < self._count:
            self.threads.append(self._pool.submit(self._work))
        self._tasks.put(task)
        if self._tasks.qsize() >= self._capacity:
            self._has_room.clear()
            # Either may have changed before the event was cleared.
            if not self._is_half_empty() and not self._given_up.is_set():
                self._has_room.wait()

    def close(self) -> None:
        for _ in range(self._count):  # An interrupt in `add` can leave a started thread out of `threads`.
            self._tasks.put(None)

    def _work(self) -> None:
        """Run tasks until the queue is closed and empty, or the run is aborted."""
        try:
            while (task := self._next()) is not None and not self._given_up.is_set():
                if not self._has_room.is_set() and self._is_half_empty():
                    self._has_room.set()
                task()
            if not self._given_up.is_set():
                self._when_empty()
        except BaseException:
            self._given_up.set()
            raise
        finally:
            self._has_room.set()

    def _next(self) -> Callable[[], None] | None:
        if self._tasks.empty() and not self._given_up.is_set():
            self._when_empty()
        return self._tasks.get()

    def _is_half_empty(self) -> bool:
        return self._tasks.qsize() <= self._capacity // 2
