"""Common code for starting and stopping client threads and recording their responses."""

from __future__ import annotations

import threading
from abc import ABC, abstractmethod
from collections import Counter


class ClientThreads(ABC):
    """`count` threads are in `_work` from `start` to `stop`, each with a seed of its own."""

    def __init__(self, seed: str, count: int) -> None:
        self._stop = threading.Event()
        self._lock = threading.Lock()
        self.answers: Counter[str] = Counter()
        self.violations: list[str] = []
        self._threads = [
            threading.Thread(target=self._work, args=(f"{seed}/{number}",), name=f"client-{number}")
            for number in range(count)
        ]

    def start(self) -> None:
        for thread in self._threads:
            thread.start()

    def stop(self) -> None:
        self._stop.set()
        for thread in self._threads:
            thread.join()

    @abstractmethod
    def _work(self, seed: str) -> None:
        """Until `_stop` is set."""
