"""Threads for files, and others for the parts of large ones: whoever waits for parts keeps none of them waiting."""

from __future__ import annotations

import threading
from collections import deque
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor, as_completed, wait
from queue import SimpleQueue
from typing import Final, TypeVar

Item = TypeVar("Item")
Result = TypeVar("Result")

_WAITING_FOR_EACH: Final = 16
"""Items that are taken from a long list before a thread is free for them."""


class Workers:
    def __init__(self, count: int) -> None:
        self._count = count
        self._files = ThreadPoolExecutor(count, "files")
        self._parts = ThreadPoolExecutor(count, "parts")

    def parts(self, work: Callable[[Item], Result], items: Iterable[Item]) -> list[Result]:
        """In the order of the items. The first failure ends what has not begun."""
        futures = [self._parts.submit(work, item) for item in items]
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
        """As `parts`, for items that are large: at most `ahead` of them are in memory."""
        running: deque[Future[Result]] = deque()
        for item in items:
            running.append(self._parts.submit(work, item))
            if len(running) >= ahead:
                yield running.popleft().result()
        while running:
            yield running.popleft().result()

    def run(self, tasks: Iterable[Callable[[], None]]) -> None:
        """Files side by side. Each task reports what became of it; what one raises ends them all."""
        backlog = _Backlog(self._count * _WAITING_FOR_EACH)
        threads: list[Future[None]] = []
        try:
            for task in tasks:
                if len(threads) < self._count:
                    threads.append(self._files.submit(backlog.work))
                if not backlog.add(task):
                    break
        except BaseException:
            backlog.give_up()
            raise
        finally:
            backlog.close(len(threads))
        try:
            for thread in as_completed(threads):
                thread.result()
        finally:
            backlog.give_up()


class _Backlog:
    """Tasks that wait for a thread. Who adds them is woken for many at once: a future for each would cost a tenth of
    what a small file does."""

    def __init__(self, most: int) -> None:
        self._most = most
        self._tasks: SimpleQueue[Callable[[], None] | None] = SimpleQueue()
        self._has_room = threading.Event()
        self._is_given_up = False

    def add(self, task: Callable[[], None]) -> bool:
        """Waits while it is full. False where no more will be done."""
        self._tasks.put(task)
        if self._tasks.qsize() >= self._most:
            self._has_room.clear()
            if not self._is_short() and not self._is_given_up:  # either may have come about before it was cleared
                self._has_room.wait()
        return not self._is_given_up

    def work(self) -> None:
        """Until it is closed and empty, or given up."""
        try:
            while (task := self._tasks.get()) is not None and not self._is_given_up:
                if not self._has_room.is_set() and self._is_short():
                    self._has_room.set()
                task()
        except BaseException:
            self.give_up()
            raise

    def close(self, threads: int) -> None:
        for _ in range(threads):
            self._tasks.put(None)

    def give_up(self) -> None:
        """What has not begun does not begin."""
        self._is_given_up = True
        self._has_room.set()

    def _is_short(self) -> bool:
        return self._tasks.qsize() <= self._most // 2
