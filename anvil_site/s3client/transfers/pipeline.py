"""Many small downloads in one thread, which asks for the next ones before it takes an answer.

Threads would change at each of a file's dozen calls of the system, and that costs more than the calls. Must not know:
what is asked.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from contextlib import AbstractContextManager
from dataclasses import dataclass
from time import monotonic
from typing import Final

WORTH_FROM: Final = 200
"""So many go to threads first: these open their connections side by side."""
SLOW_SECONDS: Final = 0.002
"""For a file, without the wait for its answer."""
_SLOW_AHEAD: Final = 50
"""So many more slow files than quick ones, and threads do better: as on a network's disk."""

Asked = AbstractContextManager[None]
"""Entered when the answer has begun to arrive."""


@dataclass(frozen=True, slots=True)
class Foreseen:
    """A task whose request can be sent before it begins. It does without, too."""

    ask: Callable[[], Asked]
    task: Callable[[], None]

    def __call__(self) -> None:
        self.task()


class Pipeline:
    """`takes` is for the thread that finds tasks, the rest for the one that does them."""

    def __init__(self, depth: int) -> None:
        """So many are asked for at least, and twice as many at most."""
        self._depth = depth
        self._asked: deque[tuple[Asked, Foreseen, float]] = deque()
        self._offered = 0
        self._slow = 0

    def takes(self) -> bool:
        """Whether the next task is for it."""
        self._offered += 1
        return self._offered > WORTH_FROM and self._slow < _SLOW_AHEAD

    def add(self, foreseen: Foreseen) -> None:
        if len(self._asked) == 2 * self._depth:
            for _ in range(self._depth):  # in a row: the requests that follow reach the store together
                self._finish_one()
        began = monotonic()
        self._asked.append((foreseen.ask(), foreseen, monotonic() - began))

    def finish(self) -> None:
        while self._asked:
            self._finish_one()

    def _finish_one(self) -> None:
        asked, foreseen, seconds = self._asked.popleft()
        with asked:
            began = monotonic()
            foreseen()
        is_slow = seconds + monotonic() - began > SLOW_SECONDS
        self._slow = max(0, self._slow + (1 if is_slow else -1))
