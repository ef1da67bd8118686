"""Tells the region that this worker is serving clients, so that repairs on all nodes leave the drives to them."""

from __future__ import annotations

import contextlib
from collections.abc import Callable

from dataplane.errors import Unavailable
from dataplane.metadata.redundancy.client_load_rows import ClientLoadRows
from dataplane.tasks.registry import PeriodicJob
from dataplane.telemetry import metrics

INTERVAL_SECONDS = 2.0
MIN_REQUESTS = 5
"""The number of requests per interval that counts as load. A monitoring probe stays below it."""


class ClientLoadReporter:
    def __init__(self, rows: ClientLoadRows, is_transferring: Callable[[], bool]) -> None:
        self._rows = rows
        self._is_transferring = is_transferring
        self._requests = 0

    def periodic_job(self) -> PeriodicJob:
        return PeriodicJob("report-client-load", self.run, INTERVAL_SECONDS, is_aligned=True)

    async def run(self) -> None:
        before = self._requests
        self._requests = metrics.counter_total(metrics.S3_REQUESTS) + metrics.counter_total(metrics.NATIVE_REQUESTS)
        if self._requests - before >= MIN_REQUESTS or self._is_transferring():
            with contextlib.suppress(Unavailable):  # Repairs cannot run without the database either.
                await self._rows.mark_busy()
