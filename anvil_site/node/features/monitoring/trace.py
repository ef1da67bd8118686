"""Live request tracing across nodes. Workers record requests in the database while a trace is being watched."""

from __future__ import annotations

import asyncio
import logging
from contextlib import suppress
from typing import Final

from control.directory.invalidation import notification_callbacks
from control.services.invalidations import InvalidationKind
from dataplane.metadata.statistics.trace_rows import RETENTION_SECONDS, TraceRows
from dataplane.telemetry.live_trace import LiveTrace, TraceFilter
from dataplane.telemetry.traffic import TrafficCounter

logger = logging.getLogger("anvil_site.node.features.monitoring.trace")

WRITE_INTERVAL_SECONDS: Final = 0.5
POLL_INTERVAL_SECONDS: Final = 3.0
"""The interval at which the watchers and their filters are reloaded during a trace."""


class TraceCollector:
    """The request tracer of one worker. It does not query the database until it is notified of a watcher."""

    def __init__(self, rows: TraceRows, node: str, traffic: TrafficCounter) -> None:
        self._rows = rows
        self._node = node
        self._traffic = traffic
        self._trace = LiveTrace()
        self._wakeup = asyncio.Event()

    async def run(self) -> None:
        """Wait for watchers and trace requests for them, until cancelled."""
        notification_callbacks[InvalidationKind.TRACE] = self._wakeup.set
        while True:
            await self._wakeup.wait()
            try:
                await self._serve()
            except Exception as error:  # A tracing failure must not affect requests or statistics.
                logger.warning("Tracing of requests stopped", extra={"reason": str(error)})
            finally:
                self._traffic.watcher = None

    async def _serve(self) -> None:
        """Record matching requests until no watchers remain."""
        loop = asyncio.get_running_loop()
        self._wakeup.clear()
        while watchers := await self._rows.watchers():
            self._trace.watched = {watcher: TraceFilter(**filters) for watcher, filters in watchers.items()}
            self._traffic.watcher = self._trace.note
            reload_at = loop.time() + POLL_INTERVAL_SECONDS
            while loop.time() < reload_at and not self._wakeup.is_set():
                with suppress(TimeoutError):
                    async with asyncio.timeout(WRITE_INTERVAL_SECONDS):
                        await self._wakeup.wait()
                if taken := self._trace.take():
                    await self._rows.add(self._node, taken)
            self._wakeup.clear()
            await self._rows.clean()
        self._traffic.watcher = None
        with suppress(TimeoutError):
            async with asyncio.timeout(RETENTION_SECONDS + 1):
                await self._wakeup.wait()
        await self._rows.clean()
