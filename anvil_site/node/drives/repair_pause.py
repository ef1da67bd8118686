"""Pauses this node's repair and rebalancing jobs at an operator's request, and saves their progress in the database."""

from __future__ import annotations

import logging

from django.db import Error

from anvil_durability.databases.in_thread import in_thread
from control.services.repair import redundancy, repair_pause, repair_rate, repair_totals
from control.services.repair.repair_totals import RepairTotals
from dataplane.jobs.redundancy.rebalance import RebalanceJob
from dataplane.jobs.redundancy.repair_blob import RepairHandler
from dataplane.tasks.registry import IDLE_INTERVAL_SECONDS, LONG_IDLE_INTERVAL_SECONDS, PeriodicJob
from dataplane.telemetry import metrics

logger = logging.getLogger("anvil_site.node.drives.repair_pause")

POLL_INTERVAL_SECONDS = 2.0


class RepairPause:
    """Pauses and resumes repair and rebalancing according to the state in the database.

    The last known state applies while the database is unavailable. No shards move until the state has been read once.
    """

    def __init__(self, region: str, blobs: RepairHandler, rebalance: RebalanceJob, *, may_rebalance: bool) -> None:
        """Create the switch.

        Rebalancing runs only if `may_rebalance`, the node's option, is set and there is no pause.
        """
        self._region = region
        self._blobs = blobs
        self._rebalance = rebalance
        self._may_rebalance = may_rebalance
        self._paused: bool | None = None
        self._set(paused=None)

    def set_rebalance(self, wanted: bool) -> None:
        self._may_rebalance = wanted
        self._set(paused=self._paused)

    def periodic_job(self) -> PeriodicJob:
        return PeriodicJob(
            "obey-pause", self.run, POLL_INTERVAL_SECONDS, LONG_IDLE_INTERVAL_SECONDS, reads_only_topology=True
        )

    async def run(self) -> None:
        """Read the pause state and apply it. May raise django.db.Error."""
        pause = await in_thread(lambda: repair_pause.current(self._region))
        if (pause is not None) != bool(self._paused):
            logger.info("Repairs resumed" if pause is None else str(pause))
        self._set(paused=pause is not None)

    async def look(self) -> None:
        """Apply the pause state before the jobs start, logging a database error instead of raising it."""
        try:
            await self.run()
        except Error as error:
            logger.warning("Cannot read whether repairs are paused", extra={"reason": str(error)})

    def _set(self, *, paused: bool | None) -> None:
        self._paused = paused
        self._blobs.wanted = paused is False
        self._rebalance.wanted = self._may_rebalance and paused is False
        metrics.HEALING_PAUSED.set(bool(paused))


class RepairProgressReporter:
    """Adds this steward's repair counts to the shared totals, and refreshes the repair rate and redundancy status."""

    def __init__(self, region: str) -> None:
        self._region = region
        self._reported = _current_counts()

    def periodic_job(self) -> PeriodicJob:
        return PeriodicJob("report-healing", self.run, repair_rate.INTERVAL_SECONDS, IDLE_INTERVAL_SECONDS)

    async def run(self) -> None:
        counted = _current_counts()
        done = RepairTotals(
            repaired=counted.repaired - self._reported.repaired,
            moved=counted.moved - self._reported.moved,
            written_bytes=counted.written_bytes - self._reported.written_bytes,
        )
        await in_thread(lambda: repair_totals.add(done))
        self._reported = counted
        await in_thread(repair_rate.sample)
        await in_thread(lambda: redundancy.refresh_metrics(self._region))


def _current_counts() -> RepairTotals:
    """Return the repair and rebalancing counts since this process started."""
    return RepairTotals(
        repaired=metrics.counter_total(metrics.REPAIR_SHARDS_REPAIRED),
        moved=metrics.counter_total(metrics.REPAIR_SHARDS_MOVED)
        + metrics.counter_total(metrics.REBALANCE_MOVED_SHARDS),
        written_bytes=metrics.counter_total(metrics.REPAIR_WRITTEN_BYTES)
        + metrics.counter_total(metrics.REBALANCE_WRITTEN_BYTES),
    )
