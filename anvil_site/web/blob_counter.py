"""Lets a health check depend on a count of blobs."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable

from anvil_durability.databases.in_thread import in_thread
from anvil_site.web.health import CACHE_SECONDS, HealthCheckFailed
from control.services.topology.shard_counts import PAUSE_FACTOR


class BlobCounter:
    """Counts the blobs that are affected by the loss of certain stores.

    A count scans the blob table and probes are unauthenticated, so a result is reused in proportion to its cost.
    """

    def __init__(self, count: Callable[[frozenset[int]], int], problem: str) -> None:
        self._count = count
        self._problem = problem
        self._stores: frozenset[int] = frozenset()
        self._task: asyncio.Task[int] | None = None
        self._expires_at = 0.0

    async def require_none(self, stores: frozenset[int]) -> None:
        if self._task is None or (
            self._task.done() and (stores != self._stores or time.monotonic() > self._expires_at)
        ):
            self._stores, self._expires_at = stores, 0.0
            self._task = asyncio.create_task(in_thread(self._timed_count, stores))
        if stores != self._stores:
            raise HealthCheckFailed("the affected objects are still being counted; try again")
        if await asyncio.shield(self._task):  # The count continues if the probe times out.
            raise HealthCheckFailed(self._problem)

    def _timed_count(self, stores: frozenset[int]) -> int:
        started_at = time.monotonic()
        count = self._count(stores)
        now = time.monotonic()
        self._expires_at = now + max(CACHE_SECONDS, PAUSE_FACTOR * (now - started_at))
        return count
