"""Schedules all timers of the protocol core in one heap.

Timers cannot be cancelled. Each callback checks whether it is still needed.
"""

from __future__ import annotations

import heapq
from collections.abc import Callable
from typing import Any


class Timers:
    def __init__(self) -> None:
        self._heap: list[tuple[float, int, Callable[..., None], tuple[Any, ...]]] = []
        self._count = 0

    def at(self, due: float, call: Callable[..., None], *arguments: object) -> None:
        """Schedule `call(now, *arguments)` for the time `due`. Timers with the same time run in scheduling order."""
        self._count += 1
        heapq.heappush(self._heap, (due, self._count, call, arguments))

    def next_due(self) -> float | None:
        return self._heap[0][0] if self._heap else None

    def run(self, now: float) -> None:
        """Run the due callbacks. Timers that they add wait for the next call, which guarantees termination."""
        last = self._count
        later = []
        while self._heap and self._heap[0][0] <= now:
            entry = heapq.heappop(self._heap)
            if entry[1] > last:
                later.append(entry)
            else:
                entry[2](now, *entry[3])
        for entry in later:
            heapq.heappush(self._heap, entry)
