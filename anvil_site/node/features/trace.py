"""Live request tracing across nodes. Workers record requests in the database while a trace is being watched."""

from __future__ import annotations

import asyncio
import logging
from contextlib import suppress
from typing import Final

from control.directory.invalidation import followers
from control.services.invalidations import Changed
from dataplane.metadata.statistics.trace_rows import KEPT_SECONDS, TraceRows
from dataplane.telemetry.live_trace import Trace, Wanted
from dataplane.telemetry.traffic import Traffic

logger = logging.getLogger(__name__)

WRITE_EVERY_SECONDS: Final = 0.5
LOOK_EVERY_SECONDS: Final = 3.0
"""The interval at which the watchers and their filters are reloaded during a trace."""


class TraceDesk:
    """The request tracer of one worker. It does not query the database until it is notified of a watcher."""

    def __init__(self, rows: TraceRows, node: str, traffic: Traffic) -> None:
        self._rows = rows
        self._node = node
        self._traffic = traffic
        self._trace = Trace()
        self._wanted = asyncio.Event()

    async def run(self) -> None:
        """Wait for watchers and trace requests for them, until cancelled."""
        followers[Changed.TRACE] = self._wanted.set
        while True:
            await self._wanted.wait()
            try:
                await self._serve()
            except Exception as error:  # A tracing failure must not affect requests or statistics.
                logger.warning("Tracing of requests stopped", extra={"reason": str(error)})
            finally:
                self._traffic.watcher = None

    async def _serve(self) -> None:
        """Record matching requests until no watchers remain."""
        loop = asyncio.get_running_loop()
        self._wanted.clear()
        while watchers := await self._rows.watchers():
            self._trace.watched = {watcher: Wanted(**wanted) for watcher, wanted in watchers.items()}
            self._traffic.watcher = self._trace.note
            look_at = loop.time() + LOOK_EVERY_SECONDS
            while loop.time() < look_at and not self._wanted.is_set():
                with suppress(TimeoutError):
                    async with asyncio.timeout(WRITE_EVERY_SECONDS):
                        await self._wanted.wait()
                if taken := self._trace.take():
                    await self._rows.add(self._node, taken)
            self._wanted.clear()
            await self._rows.clean()
        self._traffic.watcher = None
        with suppress(TimeoutError):
            async with asyncio.timeout(KEPT_SECONDS + 1):
                await self._wanted.wait()
        await self._rows.clean()
