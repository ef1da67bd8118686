"""The steward's periodic jobs for metadata snapshots.

Every node watches for changes and reports the age of the snapshot. The node that gets the lease does the work.
"""

from __future__ import annotations

import asyncio
import time
from typing import Final

from anvil_durability.backup.targets.base import BackupFailed
from anvil_durability.databases.in_thread import in_thread
from anvil_durability.options import DurabilityOptions
from anvil_durability.snapshots.catalog import LEASE_NAME, SnapshotCatalog, SnapshotSchedule
from anvil_durability.snapshots.contents import DatabaseState, read_state
from anvil_durability.snapshots.maintenance import SnapshotMaintenance, find_problem
from dataplane.errors import Unavailable
from dataplane.jobs.scans.passes import PassRows
from dataplane.tasks.lease_state import HeldLease
from dataplane.tasks.leased import LeaseManager
from dataplane.tasks.registry import PeriodicJob
from dataplane.telemetry import metrics
from dataplane.transport.base import ShardTransport

_POLL_SECONDS: Final = 30.0
_TIMEOUT_SECONDS: Final = 24 * 3600
"""The time after which a snapshot is aborted, so that a hung one does not hold the lease indefinitely."""


def snapshot_jobs(
    options: DurabilityOptions, transport: ShardTransport, rows: PassRows, keeper: LeaseManager, *, version: str
) -> list[PeriodicJob]:
    """Return the jobs, or none if snapshots are switched off. Each snapshot records `version`, that of Anvil.

    The age has a job of its own, so that it keeps growing while a snapshot hangs.
    """
    if not options.metadata_snapshot_interval_seconds:
        return []
    job = SnapshotJob(options, transport, rows, version)
    every_seconds = poll_seconds(options.metadata_snapshot_interval_seconds)
    return [
        keeper.periodic(LEASE_NAME, job.work, every_seconds, is_due=job.is_due),
        PeriodicJob(f"{LEASE_NAME}-age", job.report_age, every_seconds),
    ]


def poll_seconds(interval_seconds: float) -> float:
    """Return the interval at which a node looks whether a snapshot is due."""
    return min(_POLL_SECONDS, max(0.5, interval_seconds / 4))


class SnapshotJob:
    def __init__(self, options: DurabilityOptions, transport: ShardTransport, rows: PassRows, version: str) -> None:
        self._options = options
        self._version = version
        self._transport = transport
        self._rows = rows
        self._schedule = SnapshotSchedule(
            options.metadata_snapshot_interval_seconds,
            options.metadata_snapshot_time_percent,
            options.scrub_interval_seconds,
        )
        self._first_seen_change: tuple[str, float] | None = None
        """The catalog's fingerprint, and when this node first saw that the databases differ from it."""
        self._pending_monotonic: float | None = None

    async def is_due(self) -> bool:
        catalog, state = await self._read_state()
        if catalog.pending_since is None and catalog.fingerprint != state.fingerprint:
            return True  # Record the time of the change for the other nodes.
        if catalog.is_snapshot_due(state.now, self._schedule):
            return True
        return catalog.is_check_due(state.now, self._schedule) and not await self._check_passes(catalog, state.now)

    async def _check_passes(self, catalog: SnapshotCatalog, now: float) -> bool:
        """Return whether a routine check finds nothing to do, and therefore needs neither the lease nor a commit.

        In a cluster, the lease is what keeps every node from checking.
        """
        is_routine = not (catalog.discarded or catalog.damaged or catalog.is_scrub_due(now, self._schedule))
        if self._transport.spans_nodes or not is_routine:
            return False
        return await find_problem(self._transport, catalog, full=False) is None

    async def work(self, lease: HeldLease) -> None:
        catalog, state = await self._read_state()
        if (since := self._pending_since(catalog, state)) is not None:
            catalog.note_change(since)
        upkeep = SnapshotMaintenance(
            self._options,
            self._transport,
            self._rows,
            lease,
            version=self._version,
            schedule=self._schedule,
            catalog=catalog,
            state=state,
        )
        try:
            async with asyncio.timeout(_TIMEOUT_SECONDS):
                await upkeep.run()
        except BackupFailed as error:
            raise Unavailable(f"No metadata snapshot was written: {error}") from error

    async def report_age(self) -> None:
        """Update the snapshot age metric.

        While the database is down, the age of the last known change keeps growing.
        """
        try:
            catalog, state = await self._read_state()
            since = self._pending_since(catalog, state)
            self._pending_monotonic = None if since is None else time.monotonic() - (state.now - since)
        finally:
            pending = self._pending_monotonic
            metrics.METADATA_SNAPSHOT_AGE.set(0 if pending is None else max(0.0, time.monotonic() - pending))

    def _pending_since(self, catalog: SnapshotCatalog, state: DatabaseState) -> float | None:
        """Return the time of the oldest unsaved change, even if no node has been able to record it."""
        if catalog.pending_since is not None or catalog.fingerprint == state.fingerprint:
            return catalog.pending_since
        if self._first_seen_change is None or self._first_seen_change[0] != catalog.fingerprint:
            self._first_seen_change = catalog.fingerprint, state.now
        return self._first_seen_change[1]

    async def _read_state(self) -> tuple[SnapshotCatalog, DatabaseState]:
        catalog = SnapshotCatalog.from_cursor(await self._rows.read_cursor(LEASE_NAME))
        state = await in_thread(read_state, self._options.secret_keys[1])
        catalog.correct_clock(state.now)
        return catalog, state
