"""Caches the health and free space of stores, so that an unresponsive store delays callers only briefly.

At most one probe runs per store, and callers wait for it for a limited time. While a probe is overdue, its store is
reported as failed without further waiting.
"""

from __future__ import annotations

import asyncio
import logging
import math
from collections.abc import Awaitable, Callable, Mapping

from dataplane.runtime.clock import Clock
from dataplane.runtime.system_limits.shortages import shortage_of
from dataplane.transport.base import ShardFailure, StoreFailed, StoreSpace

logger = logging.getLogger("dataplane.transport.probes")

SpaceProbe = Callable[[], Awaitable[StoreSpace]]

_WAIT_STEPS = 8
"""A wait consists of this many shorter ones. A pause of the process or the machine uses up only one of them."""


class _Overdue(StoreFailed):
    """A probe has not finished. That keeps requests away from the store, but is no evidence of damage."""


class StoreProbes:
    """Probes stores and caches the results. `probes` maps store numbers to probes, which raise `ShardFailure`."""

    def __init__(
        self, probes: Mapping[int, SpaceProbe], *, fresh_seconds: float, wait_seconds: float, clock: Clock
    ) -> None:
        self._probes = probes
        self._fresh_seconds = fresh_seconds
        self._wait_seconds = wait_seconds
        self._clock = clock
        self._results: dict[int, StoreSpace | ShardFailure] = {}
        self._probed_at = -math.inf
        self._running: dict[int, asyncio.Task[None]] = {}
        self._late: set[int] = set()

    def close(self) -> None:
        for task in self._running.values():
            task.cancel()

    def invalidate(self) -> None:
        """Invalidate the cached results, for example after an operation has failed."""
        self._probed_at = -math.inf

    def known(self) -> Mapping[int, StoreSpace | ShardFailure]:
        """Return the cached results without waiting, and refresh them in the background if they are stale."""
        if self._clock.monotonic() - self._probed_at >= self._fresh_seconds:
            self._probed_at = self._clock.monotonic()
            self._begin()
        return self._results

    async def spaces(self) -> Mapping[int, StoreSpace | ShardFailure]:
        """Return each store's space or failure, waiting a limited time for running probes."""
        self.known()
        awaited = {number: task for number, task in self._running.items() if number not in self._late}
        if awaited:
            await self._wait(awaited)
        return self._results

    async def _wait(self, probes: Mapping[int, asyncio.Task[None]]) -> None:
        for _ in range(_WAIT_STEPS):
            _, pending = await asyncio.wait(probes.values(), timeout=self._wait_seconds / _WAIT_STEPS)
            if not pending:
                return
        for number, task in probes.items():
            if not task.done():
                self._late.add(number)
                self._record(number, _Overdue(f"store {number} timed out after {self._wait_seconds} s"))

    def _begin(self) -> None:
        for number, probe in self._probes.items():
            if number not in self._running:
                self._running[number] = asyncio.create_task(self._probe(number, probe))

    async def _probe(self, number: int, probe: SpaceProbe) -> None:
        try:
            found: StoreSpace | ShardFailure = await probe()
        except ShardFailure as failure:
            found = failure
        except RuntimeError as error:
            if (shortage := shortage_of(error)) is None:
                raise
            # The lack of a thread says nothing about the drive, so an earlier result remains valid.
            reason = f"store {number} cannot be checked. {shortage.message} {shortage.value}"
            found = self._results.get(number) or StoreFailed(reason)
        finally:
            del self._running[number]
            self._late.discard(number)
        self._record(number, found)

    def _record(self, number: int, found: StoreSpace | ShardFailure) -> None:
        before = self._results.get(number)
        self._results[number] = found
        if isinstance(found, StoreSpace):
            if isinstance(before, ShardFailure):
                logger.info("Store is healthy again", extra={"store": number})
        elif isinstance(found, _Overdue):
            if not isinstance(before, ShardFailure):
                logger.warning("Store is slow to answer", extra={"store": number, "reason": str(found)})
        elif isinstance(before, _Overdue) or not isinstance(before, ShardFailure):
            logger.error("Store health check failed", extra={"store": number, "reason": str(found)})
