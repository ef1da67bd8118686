"""Makes room at a listener's connection limit, so that unused connections cannot keep other clients out."""

from __future__ import annotations

import math
from typing import Any, Final

SEARCH_INTERVAL_SECONDS: Final = 0.1
"""The minimum time between two searches, each of which visits every connection."""


class Evictor:
    """Closes the connection that has been unused for the longest time.

    A connection that can be evicted has `unused_since`, which is a loop time or None while it is in use, and `evict()`.
    """

    def __init__(self, connections: set[Any], min_unused_seconds: float) -> None:
        self._connections = connections
        self._min_unused_seconds = min_unused_seconds
        self._candidates: list[Any] = []
        self._searched_at = -math.inf

    def make_room(self, now: float) -> bool:
        """Close one connection, and return whether there was an unused one."""
        if self._evict_candidate(now):
            return True
        if now - self._searched_at < SEARCH_INTERVAL_SECONDS:
            return False
        self._searched_at = now
        unused = (each for each in self._connections if self._is_unused(each, now))
        self._candidates = sorted(unused, key=lambda each: each.unused_since, reverse=True)
        return self._evict_candidate(now)

    def _evict_candidate(self, now: float) -> bool:
        while self._candidates:
            connection = self._candidates.pop()
            if connection in self._connections and self._is_unused(connection, now):
                self._connections.discard(connection)
                connection.evict()
                return True
        return False

    def _is_unused(self, connection: Any, now: float) -> bool:
        since: float | None = getattr(connection, "unused_since", None)
        return since is not None and now - since >= self._min_unused_seconds
