"""Records usage for invoices and quotas. Each worker writes its counts, and the stewards report for the region."""

from __future__ import annotations

import asyncio
import logging
from datetime import datetime, timedelta
from typing import Final

from anvil_durability.databases.in_thread import in_thread
from control.global_copy.link import LINK
from control.global_copy.source import Source, using
from control.usage import publication
from dataplane.errors import DomainError
from dataplane.metadata.database.pool import MetadataPool
from dataplane.metadata.usage.batches import BatchWriter
from dataplane.metadata.usage.class_totals import ClassRecount
from dataplane.metadata.usage.ledger import LedgerState, UsageLedgerRows, day_of
from dataplane.runtime.clock import SYSTEM_CLOCK
from dataplane.tasks.leased import LeaseManager
from dataplane.tasks.registry import IDLE_INTERVAL_SECONDS, LONG_IDLE_INTERVAL_SECONDS, PeriodicJob
from dataplane.usage.meter import UsageMeter

logger = logging.getLogger("anvil_site.node.features.monitoring.usage")

WRITE_INTERVAL_SECONDS: Final = 5.0
REPORT_INTERVAL_SECONDS: Final = 10.0
_MAX_LEAD: Final = timedelta(hours=1)
"""How far the ledger may be ahead of the clock. Beyond that, the clock was wrong, and the region starts another."""


class UsageWriter:
    """The writer of one worker's counts. It writes nothing while there are no requests."""

    def __init__(self, pool: MetadataPool) -> None:
        self.meter = UsageMeter()
        self._batches = BatchWriter(pool)

    async def run(self) -> None:
        """Write the counts until cancelled, and then those that remain."""
        try:
            while True:
                await asyncio.sleep(WRITE_INTERVAL_SECONDS)
                await self._write()
        finally:
            if error := await self._write():
                logger.warning("The last counts of usage are lost", extra={"reason": str(error)})

    async def _write(self) -> DomainError | None:
        self._batches.add(day_of(SYSTEM_CLOCK.now()), self.meter.take())
        try:
            await self._batches.write()
        except DomainError as error:
            return error
        return None


class UsageJob:
    """Updates the region's ledger, and copies its changes to the global database unless the region is cut off."""

    def __init__(self, pool: MetadataPool) -> None:
        self._ledger = UsageLedgerRows(pool)
        self._classes = ClassRecount(pool)

    def periodic_jobs(self, keeper: LeaseManager) -> list[PeriodicJob]:
        return [
            PeriodicJob("usage-ledger", self.run, REPORT_INTERVAL_SECONDS, IDLE_INTERVAL_SECONDS),
            keeper.periodic(
                "class-usage",
                self._classes.run,
                REPORT_INTERVAL_SECONDS,
                is_due=self._classes.is_due,
                rest_seconds=LONG_IDLE_INTERVAL_SECONDS,
            ),
        ]

    async def run(self, now: datetime | None = None) -> None:
        now = now or await self._ledger.now()
        state = await self._ledger.update(now)
        if not LINK.is_cut_off:
            with using(Source.ORIGINAL):
                await self._publish(state, now)

    async def _publish(self, state: LedgerState, now: datetime) -> None:
        published = await in_thread(publication.find_ledger, state)
        if published.revision > await self._ledger.revision():
            logger.warning("The regional database is older than its usage reports, and starts a new usage ledger")
            await self._ledger.restart(state, now)
            return
        while (page := await self._ledger.page(state, published.revision)) is not None:
            if not await in_thread(publication.add_page, published, page):
                return
        if published.reported_at != state.measured:
            await in_thread(publication.mark_reported, state)
            await self._ledger.prune(state, published.revision)
        if published.ended_at is not None or state.measured > now + _MAX_LEAD:
            await self._ledger.restart(state, now)
