"""Collects the statistics for the console's charts.

Each worker records its own traffic. One steward per region records stored data and drive usage.
"""

from __future__ import annotations

import asyncio
import logging
from datetime import UTC, datetime, timedelta
from typing import Final

from anvil_durability.databases.in_thread import in_thread
from anvil_site.node.features.monitoring.trace import TraceCollector
from anvil_site.node.features.monitoring.usage import UsageWriter
from control.statistics import sources
from control.statistics.sources import DriveUsage
from dataplane.errors import DomainError
from dataplane.metadata.statistics.statistics_rows import REQUEST_MINUTES, StatisticsRows, interval_start
from dataplane.metadata.statistics.trace_rows import TraceRows
from dataplane.runtime.clock import SYSTEM_CLOCK, Clock
from dataplane.tasks.lease_state import HeldLease
from dataplane.tasks.leased import LeaseManager
from dataplane.tasks.registry import PeriodicJob
from dataplane.telemetry.traffic import RequestTotals, TrafficCounter

logger = logging.getLogger("anvil_site.node.features.monitoring.statistics")

FIRST_WRITE_DELAY_SECONDS: Final = 5.0
"""The delay before statistics are written for the first request after an idle period."""
WRITE_INTERVAL_SECONDS: Final = 60.0
ROWS_PER_WRITE: Final = 500
"""All workers update the same rows, so each transaction may lock only a few of them."""
MAX_BUFFERED_ROWS: Final = 50_000
"""The maximum number of rows buffered while the database is unavailable (about 20 MB)."""

MEASURE_INTERVAL_SECONDS: Final = 300.0
MEASURE_IDLE_SECONDS: Final = 3600.0
OVERLAP_SECONDS: Final = 60.0
"""The overlap between measurements. A change in bucket usage can become visible this long after its timestamp."""
MIN_CHANGE_FRACTION: Final = 0.001
"""The fraction of a drive's capacity by which its usage must change before a new row is written.

This filters out small writes by other programs.
"""


class TrafficWriter:
    """The writer of one worker's request statistics. It writes nothing while there are no requests."""

    def __init__(self, rows: StatisticsRows, node_id: str, clock: Clock = SYSTEM_CLOCK) -> None:
        self._rows = rows
        self._node_id = node_id
        self._clock = clock
        self._has_traffic = asyncio.Event()
        self.traffic = TrafficCounter(self._has_traffic.set)
        self.usage = UsageWriter(rows.pool)
        self._unwritten: dict[tuple[datetime, str], RequestTotals] = {}

    async def run(self) -> None:
        """Write statistics and usage, and serve request traces, until cancelled. Then flush the remaining counts."""
        async with asyncio.TaskGroup() as group:
            group.create_task(TraceCollector(TraceRows(self._rows.pool), self._node_id, self.traffic).run())
            group.create_task(self._write_all())
            group.create_task(self.usage.run())

    async def _write_all(self) -> None:
        try:
            while True:
                await self._has_traffic.wait()
                await asyncio.sleep(FIRST_WRITE_DELAY_SECONDS)
                await self.write()
                await asyncio.sleep(WRITE_INTERVAL_SECONDS - FIRST_WRITE_DELAY_SECONDS)
        finally:
            await self.write()

    async def write(self) -> None:
        """Flush the request counters to the database.

        If it is unavailable, buffer them with their original timestamps.
        """
        self._has_traffic.clear()
        now = self._clock.now()
        for subject, sums in self.traffic.take(self._node_id).items():
            self._unwritten.setdefault((interval_start(now, REQUEST_MINUTES), subject), RequestTotals()).add(sums)
        keys = sorted(self._unwritten)
        try:
            for start in range(0, len(keys), ROWS_PER_WRITE):
                batch = {key: self._unwritten[key] for key in keys[start : start + ROWS_PER_WRITE]}
                await self._rows.add(batch)
                for key in batch:
                    del self._unwritten[key]
        except DomainError as error:
            if len(self._unwritten) <= MAX_BUFFERED_ROWS:
                self._has_traffic.set()
                return
            logger.warning("Statistics of requests lost", extra={"rows": len(self._unwritten), "reason": str(error)})
        self._unwritten = {}


class StatisticsJob:
    """A periodic job that measures stored data and drive usage, and downsamples old statistics."""

    def __init__(self, rows: StatisticsRows, region: str, clock: Clock = SYSTEM_CLOCK) -> None:
        self._rows = rows
        self._region = region
        self._clock = clock
        self._measured_at = datetime(2000, 1, 1, tzinfo=UTC)
        self._spaces: dict[str, DriveUsage] = {}
        """The drive measurements that this process last wrote."""

    def periodic_job(self, keeper: LeaseManager) -> PeriodicJob:
        return keeper.periodic(
            "statistics", self.run, MEASURE_INTERVAL_SECONDS, is_due=self.is_due, rest_seconds=MEASURE_IDLE_SECONDS
        )

    async def is_due(self) -> bool:
        return (
            await self._rows.has_changed(self._measured_at)
            or await self._rows.needs_downsampling(self._clock.now())
            or bool(await self._changed_spaces())
        )

    async def run(self, lease: HeldLease) -> None:
        now = self._clock.now()
        tenants = await in_thread(lambda: sources.tenants_of_buckets(self._region))
        await self._rows.measure_stored(tenants, self._measured_at, await in_thread(sources.tenant_ids))
        self._measured_at = now - timedelta(seconds=OVERLAP_SECONDS)
        if spaces := await self._changed_spaces():
            await self._rows.measure_drives(spaces)
            self._spaces |= {space.subject: space for space in spaces}
        await self._rows.downsample(lease, now)

    async def _changed_spaces(self) -> list[DriveUsage]:
        spaces = await in_thread(lambda: sources.drive_usage(self._region))
        return [space for space in spaces if self._has_changed(space)]

    def _has_changed(self, space: DriveUsage) -> bool:
        known = self._spaces.get(space.subject)
        if known is None or known.capacity_bytes != space.capacity_bytes:
            return True
        return abs(known.used_bytes - space.used_bytes) > MIN_CHANGE_FRACTION * space.capacity_bytes
