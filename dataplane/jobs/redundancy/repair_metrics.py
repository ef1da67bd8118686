"""Publishes the number of shards awaiting repair as metrics."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Protocol

from dataplane.contracts.storage import RepairReason
from dataplane.tasks.registry import LONG_IDLE_INTERVAL_SECONDS, PeriodicJob
from dataplane.telemetry import metrics

INTERVAL_SECONDS = 15.0


class RepairBacklog(Protocol):
    """The counts of shards awaiting repair, implemented by `dataplane.metadata.redundancy.repair_rows`."""

    async def waiting_shards(self) -> Mapping[RepairReason, int]: ...


class RepairMetricsJob:
    def __init__(self, rows: RepairBacklog) -> None:
        self._rows = rows

    def periodic_job(self) -> PeriodicJob:
        return PeriodicJob("measure-repairs", self.run, INTERVAL_SECONDS, LONG_IDLE_INTERVAL_SECONDS)

    async def run(self) -> None:
        waiting = await self._rows.waiting_shards()
        for reason in RepairReason:
            metrics.REPAIR_WAITING_SHARDS.labels(reason.value).set(waiting.get(reason, 0))
