"""Queues gossip updates for a limited number of transmissions, sending the least transmitted first.

The queue holds one update per subject. A newer update replaces the older one.
"""

from __future__ import annotations


class BroadcastQueue:
    def __init__(self, max_news: int) -> None:
        self._max_updates = max_news
        self._send_counts: dict[bytes, int] = {}
        self._waiting: list[dict[bytes, bytes]] = [{}]
        """The updates, grouped by transmission count and in arrival order within each group."""
        self._min_bytes = 0
        """A lower bound on the size of the queued updates. The search stops when less space than this remains."""

    def __len__(self) -> int:
        return len(self._send_counts)

    def put(self, subject: bytes, broadcasts: bytes) -> None:
        """Queue a packed update. If the queue is full, drop the update that was sent most often."""
        self._drop(subject)
        if len(self) >= self._max_updates:
            max_sent = next(waiting for waiting in reversed(self._waiting) if waiting)
            self._drop(next(iter(max_sent)))
        self._min_bytes = min(self._min_bytes, len(broadcasts)) if self._send_counts else len(broadcasts)
        self._send_counts[subject] = 0
        self._waiting[0][subject] = broadcasts

    def take(self, available_bytes: int, times: int) -> list[bytes]:
        """Return the updates to send in `available_bytes`. An update leaves the queue after `times` transmissions."""
        if not self._send_counts:
            return []
        taken = self._select(available_bytes)
        for send_count, subject, update in taken:
            del self._waiting[send_count][subject]
            if send_count + 1 < times:
                if send_count + 1 == len(self._waiting):
                    self._waiting.append({})
                self._send_counts[subject] = send_count + 1
                self._waiting[send_count + 1][subject] = update
            else:
                del self._send_counts[subject]
        return [update for _, _, update in taken]

    def _select(self, available_bytes: int) -> list[tuple[int, bytes, bytes]]:
        """Return the transmission count, subject and data of the updates that fit in `available_bytes`."""
        found: list[tuple[int, bytes, bytes]] = []
        for send_count, waiting in enumerate(self._waiting):
            for subject, update in waiting.items():
                size = len(update)
                if size <= available_bytes:
                    available_bytes -= size
                    found.append((send_count, subject, update))
                    if available_bytes < self._min_bytes:
                        return found
        return found

    def _drop(self, subject: bytes) -> None:
        send_count = self._send_counts.pop(subject, None)
        if send_count is not None:
            del self._waiting[send_count][subject]
