"""Runs work under a lease, which it acquires, renews and releases.

If the lease is lost, the work is stopped before another holder can start.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
from collections.abc import Awaitable, Callable
from typing import Protocol

from dataplane.metadata.tasks.lease_guard import LeaseLostError
from dataplane.runtime.clock import SYSTEM_CLOCK, Clock
from dataplane.tasks.lease_state import HeldLease
from dataplane.tasks.registry import PeriodicJob
from dataplane.telemetry import metrics

logger = logging.getLogger("dataplane.tasks.leased")

__all__ = ["LeaseLostError", "LeaseManager", "LeaseRows"]


class LeaseRows(Protocol):
    """The compare-and-set operations on lease rows, timed by the database clock."""

    async def acquire(self, name: str, holder: str, ttl_seconds: float) -> int | None:
        """Acquire a lease and return a token larger than all earlier ones, or None if another process holds it."""
        ...

    async def renew(self, name: str, holder: str, token: int, ttl_seconds: float) -> bool: ...

    async def release(self, name: str, holder: str, token: int) -> None: ...


class LeaseManager:
    """The lease manager for one process."""

    def __init__(self, rows: LeaseRows, holder: str, *, ttl_seconds: float = 30.0, clock: Clock = SYSTEM_CLOCK) -> None:
        self._rows = rows
        self.holder = holder
        self._ttl_seconds = ttl_seconds
        self._clock = clock

    async def run(self, name: str, work: Callable[[HeldLease], Awaitable[None]]) -> bool:
        """Run `work` under the named lease. Return False if another process holds it or delayed its acquisition too
        long.

        `work` receives the lease and must pass its token with every write (`lease_guard`). This method renews the
        lease, and cancels the work and raises `LeaseLostError` if it is lost. Errors from `work` propagate.
        """
        requested_at = self._clock.monotonic()
        token = await self._rows.acquire(name, self.holder, self._ttl_seconds)
        if token is None:
            return False
        lease = HeldLease(name, self.holder, token, self._ttl_seconds, requested_at)
        if not lease.usable(self._clock.monotonic()):
            # Another write locked the row for so long that too little of the lease remains.
            await self._rows.release(name, self.holder, token)
            return False
        work_task = asyncio.ensure_future(work(lease))
        renew_task = asyncio.ensure_future(self._renew_until_lost(lease))
        try:
            await asyncio.wait({work_task, renew_task}, return_when=asyncio.FIRST_COMPLETED)
            if not work_task.done():
                raise LeaseLostError(f"the lease {name!r} was lost")
            await work_task
        except LeaseLostError:
            metrics.LEASES_LOST.inc()
            raise
        finally:
            for task in (work_task, renew_task):
                task.cancel()
            await asyncio.gather(work_task, renew_task, return_exceptions=True)
            # If the database is unavailable, the lease expires by itself.
            with contextlib.suppress(Exception):
                await self._rows.release(name, self.holder, token)
        return True

    def periodic(
        self,
        name: str,
        work: Callable[[HeldLease], Awaitable[None]],
        every_seconds: float,
        *,
        is_due: Callable[[], Awaitable[bool]] | None = None,
        rest_seconds: float = 0.0,
    ) -> PeriodicJob:
        """Return a periodic job that runs in one process of the region at a time, under the named lease.

        `is_due` is a cheap check that avoids acquiring the lease when there is no work. See `PeriodicJob` for
        `rest_seconds`.
        """

        async def run() -> None:
            if is_due is not None and not await is_due():
                return
            try:
                await self.run(name, work)
            except LeaseLostError as error:
                logger.warning("Job stopped: lease lost", extra={"job": name, "reason": str(error)})

        return PeriodicJob(name, run, every_seconds, rest_seconds)

    async def _renew_until_lost(self, lease: HeldLease) -> None:
        """Renew the lease repeatedly, and return when it is lost."""
        while lease.usable(now := self._clock.monotonic()):
            due = lease.renew_at if now < lease.renew_at else now + self._ttl_seconds / 10
            await asyncio.sleep(max(0.0, min(due, lease.stop_at) - now))
            requested_at = self._clock.monotonic()
            if requested_at < lease.renew_at:
                continue
            try:
                async with asyncio.timeout(max(0.0, lease.stop_at - requested_at)):
                    renewed = await self._rows.renew(lease.name, lease.holder, lease.token, self._ttl_seconds)
            except Exception as error:
                logger.warning("Lease renewal failed", extra={"lease": lease.name, "reason": repr(error)})
                continue
            if not renewed:
                return
            lease = lease.renewed(requested_at)
