"""Assembles a node's scans: a scrub and an orphan sweep for each store, and one loss sweep.

Each store has a single background thread, so it serves at most one background read at a time.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Protocol

from dataplane.contracts.storage import StoreRecord
from dataplane.jobs.scans.findings import DamageReporter
from dataplane.jobs.scans.losses import LossRows, LossSweep
from dataplane.jobs.scans.orphan_rules import OrphanRules
from dataplane.jobs.scans.orphans import OrphanRows, OrphanSweep
from dataplane.jobs.scans.passes import PassRows, PassRunner
from dataplane.jobs.scans.scrub import StoreScrub
from dataplane.jobs.throttle import Throttle
from dataplane.runtime.clock import SYSTEM_CLOCK, Clock
from dataplane.shards.store.files import StoreDirectory
from dataplane.shards.store.walk import StoreWalk
from dataplane.tasks.leased import LeaseManager
from dataplane.tasks.registry import PeriodicJob
from dataplane.transport.background_executor import BackgroundExecutor
from dataplane.transport.base import ShardFailure, ShardTransport, StoreFailed

MARKER_TIMEOUT_SECONDS = 2.0
"""The timeout for reading a store's marker, which includes the wait for the store's other scans."""

UNAVAILABLE_AFTER_SECONDS = 60.0
"""The time after which a store that keeps missing that timeout counts as unavailable."""

_UNAVAILABLE = "away"


@dataclass(frozen=True, slots=True)
class PassSettings:
    scrub_bytes_per_second: float
    """The scrub's read rate limit, per store."""
    scrub_interval_seconds: float
    sweep_interval_seconds: float
    orphan_grace_seconds: float


class SweepRows(OrphanRows, LossRows, Protocol):
    """The queries for both sweeps, implemented by `dataplane.metadata.redundancy.sweep_rows.RepairScanRows`."""


class RepairReports(DamageReporter, Protocol):
    """A buffer of damage reports, implemented by `dataplane.jobs.redundancy.repair_queue.RepairQueue`."""

    async def flush(self) -> None:
        """Wait until all reports so far are durable."""
        ...


@dataclass(frozen=True, slots=True)
class ScanTarget:
    """A local store with the thread and throttle that its passes share."""

    directory: StoreDirectory
    lane: BackgroundExecutor
    throttle: Throttle


class StorePasses:
    """The scrub and sweep jobs of a node. Call `close()` to stop their threads."""

    def __init__(
        self,
        stores: Sequence[StoreRecord],
        known_since: Mapping[int, float],
        transport: ShardTransport,
        *,
        rows: SweepRows,
        reports: RepairReports,
        leases: PassRows,
        keeper: LeaseManager,
        settings: PassSettings,
        clock: Clock = SYSTEM_CLOCK,
    ) -> None:
        """Set up the stores. `known_since` maps store numbers to registration times in Unix seconds."""
        self._transport = transport
        self._known_since = known_since
        self._rows = rows
        self._reports = reports
        self._settings = settings
        self._passes = PassRunner(leases, keeper, settle=reports.flush, clock=clock)
        self._busy_since: dict[int, float] = {}
        self.stores = [
            ScanTarget(
                StoreDirectory(store.number, Path(store.path), store.id),
                BackgroundExecutor(f"quiet-{store.number}"),
                Throttle(settings.scrub_bytes_per_second, clock=clock),
            )
            for store in stores
        ]

    def close(self) -> None:
        for store in self.stores:
            store.lane.close()

    def set_scrub_rate(self, bytes_per_second: float) -> None:
        for store in self.stores:
            store.throttle.set(bytes_per_second)

    def scrub(self, store: ScanTarget) -> StoreScrub:
        return StoreScrub(
            store.directory,
            store.lane,
            self._rows,
            reports=self._reports,
            passes=self._passes,
            throttle=store.throttle,
            interval_seconds=self._settings.scrub_interval_seconds,
        )

    def orphan_sweep(self, store: ScanTarget) -> OrphanSweep:
        return OrphanSweep(
            store.directory,
            store.lane,
            self._rows,
            reports=self._reports,
            transport=self._transport,
            passes=self._passes,
            rules=OrphanRules(self._settings.orphan_grace_seconds, self._known_since[store.directory.number]),
            interval_seconds=self._settings.sweep_interval_seconds,
        )

    def loss_sweep(self) -> LossSweep:
        return LossSweep(
            self._transport,
            self._rows,
            self.marks,
            reports=self._reports,
            passes=self._passes,
            interval_seconds=self._settings.sweep_interval_seconds,
        )

    def periodic(self) -> list[PeriodicJob]:
        return [
            *(self.scrub(store).periodic_job() for store in self.stores),
            *(self.orphan_sweep(store).periodic_job() for store in self.stores),
            self.loss_sweep().periodic_job(),
        ]

    async def marks(self) -> dict[int, str]:
        """Return a marker for each store number that changes when the store is recreated or becomes unavailable.

        A store that is only busy has none, because each change starts a sweep of the whole region.
        """
        marks = {}
        for store in self.stores:
            number, now = store.directory.number, self._passes.monotonic()
            try:
                marks[number] = await store.lane.run(
                    partial(_read_marker, store.directory), timeout_seconds=MARKER_TIMEOUT_SECONDS
                )
            except StoreFailed:
                if now - self._busy_since.setdefault(number, now) >= UNAVAILABLE_AFTER_SECONDS:
                    marks[number] = _UNAVAILABLE
            else:
                self._busy_since.pop(number, None)
        return marks


def _read_marker(directory: StoreDirectory) -> str:
    try:
        directory.verify_identity()
        return StoreWalk(directory.path).mark()
    except ShardFailure, OSError:
        return _UNAVAILABLE
