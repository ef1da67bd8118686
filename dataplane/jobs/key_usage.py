"""Estimates how often the server key has been used, since AES-GCM with random nonces is safe for 2^32 uses per key.

Each object write uses the key once and takes a journal sequence number. The growth of that sequence since the key was
first seen is therefore a free upper bound on its objects. Upload parts are not counted: at 5 MiB each, a billion of
them would be 5 PB.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from typing import Any, Protocol

from dataplane.tasks.lease_state import HeldLease
from dataplane.tasks.leased import LeaseManager
from dataplane.tasks.registry import PeriodicJob
from dataplane.telemetry import metrics

NAME = "server-key"
INTERVAL_SECONDS = 3600.0


class CursorRows(Protocol):
    async def save_cursor(self, name: str, holder: str, token: int, cursor: Any) -> bool: ...

    async def read_cursor(self, name: str) -> Any: ...


class KeyUsageJob:
    """A job that estimates the server key's use count and passes it to `enforce_limit`.

    `changes` returns the latest journal sequence number.
    """

    def __init__(
        self,
        key_id: str,
        changes: Callable[[], Awaitable[int]],
        rows: CursorRows,
        enforce_limit: Callable[[int], Awaitable[None]],
    ) -> None:
        self._enforce_limit = enforce_limit
        self._key_id = key_id
        self._changes = changes
        self._rows = rows

    def periodic_job(self, keeper: LeaseManager) -> PeriodicJob:
        return keeper.periodic(NAME, self.run, INTERVAL_SECONDS)

    async def run(self, lease: HeldLease) -> None:
        changes = await self._changes()
        first_changes = await self._rows.read_cursor(NAME) or {}
        if self._key_id not in first_changes:
            # The first key that is tracked may have encrypted all existing objects.
            first_changes[self._key_id] = changes if first_changes else 0
            await self._rows.save_cursor(NAME, lease.holder, lease.token, first_changes)
        uses = changes - first_changes[self._key_id]
        metrics.SERVER_KEY_USES.set(uses)
        await self._enforce_limit(uses)
