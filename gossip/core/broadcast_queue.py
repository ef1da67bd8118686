"""Queues gossip updates for a limited number of transmissions, sending the least transmitted first.

The queue holds one update per subject. A newer update replaces the older one.
"""

from __future__ import annotations


class NewsQueue:
    def __init__(self, max_news: int) -> None:
        self._max_news = max_news
        self._times_told: dict[bytes, int] = {}
        self._waiting: list[dict[bytes, bytes]] = [{}]
        """The updates, grouped by transmission count and in arrival order within each group."""
        self._least_bytes = 0
        """A lower bound on the size of the queued updates. The search stops when less space than this remains."""

    def __len__(self) -> int:
        return len(self._times_told)

    def put(self, subject: bytes, news: bytes) -> None:
        """Queue a packed update. If the queue is full, drop the update that was sent most often."""
        self._drop(subject)
        if len(self) >= self._max_news:
            most_told = next(waiting for waiting in reversed(self._waiting) if waiting)
            self._drop(next(iter(most_told)))
        self._least_bytes = min(self._least_bytes, len(news)) if self._times_told else len(news)
        self._times_told[subject] = 0
        self._waiting[0][subject] = news

    def take(self, room_bytes: int, times: int) -> list[bytes]:
        """Return the updates to send in `room_bytes`. An update leaves the queue after `times` transmissions."""
        if not self._times_told:
            return []
        taken = self._fitting(room_bytes)
        for told, subject, news in taken:
            del self._waiting[told][subject]
            if told + 1 < times:
                if told + 1 == len(self._waiting):
                    self._waiting.append({})
                self._times_told[subject] = told + 1
                self._waiting[told + 1][subject] = news
            else:
                del self._times_told[subject]
        return [news for _, _, news in taken]

    def _fitting(self, room_bytes: int) -> list[tuple[int, bytes, bytes]]:
        """Return the transmission count, subject and data of the updates that fit in `room_bytes`."""
        found: list[tuple[int, bytes, bytes]] = []
        for told, waiting in enumerate(self._waiting):
            for subject, news in waiting.items():
                size = len(news)
                if size <= room_bytes:
                    room_bytes -= size
                    found.append((told, subject, news))
                    if room_bytes < self._least_bytes:
                        return found
        return found

    def _drop(self, subject: bytes) -> None:
        told = self._times_told.pop(subject, None)
        if told is not None:
            del self._waiting[told][subject]
