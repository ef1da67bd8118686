"""Refuses small writes while packing is behind, which bounds the bodies that wait in the database."""

from __future__ import annotations

import time
from collections.abc import Awaitable, Callable

from dataplane.contracts.objects import NewVersion
from dataplane.contracts.packs import MAX_UNPACKED_BYTES
from dataplane.errors import Overloaded

REFRESH_SECONDS = 1.0


class StagingGate:
    """Each process has one instance. At most one write per `REFRESH_SECONDS` asks the database."""

    def __init__(self, slowed_buckets: Callable[[], Awaitable[frozenset[int]]]) -> None:
        self._slowed_buckets = slowed_buckets
        self._slowed: frozenset[int] = frozenset()
        self._refresh_at = 0.0

    async def admit(self, new: NewVersion) -> None:
        """Raise `Overloaded` if the version would add to its bucket's backlog."""
        if new.inline is None or new.size <= MAX_UNPACKED_BYTES:
            return
        if (now := time.monotonic()) >= self._refresh_at:
            self._refresh_at = now + REFRESH_SECONDS
            self._slowed = await self._slowed_buckets()
        if new.bucket_id in self._slowed:
            raise Overloaded("The backlog of small objects to pack")
