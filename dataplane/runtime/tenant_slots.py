"""A small number of slots for expensive work, of which no tenant can hold all."""

from __future__ import annotations

from collections.abc import AsyncIterator, Hashable
from contextlib import asynccontextmanager
from weakref import WeakValueDictionary

from dataplane.runtime.budget import ByteBudget


class TenantSlots:
    """Gives one tenant `per_tenant` slots, and keeps one more for the others. Use it on a single event loop."""

    def __init__(self, what: str, per_tenant: int, *, max_waiting: int, wait_seconds: float | None = None) -> None:
        """Create slots that are called `what` in error messages. `max_waiting` applies to each tenant."""
        self._what, self._per_tenant = what, per_tenant
        self._max_waiting, self._wait_seconds = max_waiting, wait_seconds
        self._all = ByteBudget(what, per_tenant + 1, wait_seconds=wait_seconds)
        self._shares: WeakValueDictionary[Hashable, ByteBudget] = WeakValueDictionary()

    @asynccontextmanager
    async def hold(self, tenant: Hashable) -> AsyncIterator[None]:
        """Wait for a slot, and hold it. Raises `Overloaded` if too many wait, or if the wait is too long."""
        if (share := self._shares.get(tenant)) is None:
            share = self._shares[tenant] = ByteBudget(
                self._what, self._per_tenant, max_waiting=self._max_waiting, wait_seconds=self._wait_seconds
            )
        await share.take(1)
        try:
            await self._all.take(1)
            try:
                yield
            finally:
                self._all.give(1)
        finally:
            share.give(1)
