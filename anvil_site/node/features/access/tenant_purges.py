"""Sets up the steward's jobs for purged and confined tenants, and works out how long this region keeps traces."""

from __future__ import annotations

import asyncio
from datetime import UTC, datetime, timedelta
from functools import partial
from typing import Final

from django.db.models import Q

from anvil_durability.databases.in_thread import in_thread
from anvil_durability.snapshots.catalog import KEPT_SNAPSHOTS, LEASE_NAME, SnapshotCatalog
from anvil_durability.snapshots.job import poll_seconds
from anvil_site.configuration.options import Options
from anvil_site.node.features.monitoring.statistics import MEASURE_IDLE_SECONDS
from control.global_copy.link import LINK
from control.services.tenancy import confinement, regional_purge
from control.services.tenancy.purge_traces import Lifetimes
from dataplane.contracts.packs import DEFAULT_WAIT_SECONDS
from dataplane.jobs.cleanup.snapshot_holds import MAX_WAIT_SECONDS
from dataplane.metadata.journal.journal_periods import width_for
from dataplane.metadata.models import ClosedTenantRow, LeaseRow, TierRow
from dataplane.metadata.statistics.log_rows import RETENTION_DAYS
from dataplane.metadata.statistics.statistics_rows import DOWNSAMPLE_STEPS
from dataplane.tasks.lease_state import HeldLease
from dataplane.tasks.leased import LeaseManager
from dataplane.tasks.registry import IDLE_INTERVAL_SECONDS, LONG_IDLE_INTERVAL_SECONDS, PeriodicJob

NAME: Final = "tenant-purges"
_EVERY_SECONDS: Final = 2.0
_SIGN_OF_LIFE_SECONDS: Final = 5.0


def tenant_jobs(options: Options, keeper: LeaseManager) -> list[PeriodicJob]:
    async def work(_lease: HeldLease) -> None:
        """Take turns until none can go on. They lock what they change, so they need no token."""
        advance = partial(regional_purge.advance, options.region, partial(_lifetimes, options))
        has_more = True
        while has_more:
            turn = asyncio.ensure_future(in_thread(advance))
            try:
                while not (await asyncio.wait([turn], timeout=_SIGN_OF_LIFE_SECONDS))[0]:
                    await in_thread(regional_purge.show_life, options.region)
                has_more = turn.result()
            finally:
                turn.cancel()

    async def announce() -> None:
        if LINK.region is not None:
            await in_thread(confinement.announce_vector_tenants, options.region)

    is_due = partial(in_thread, _is_due, options)
    return [
        keeper.periodic(NAME, work, _EVERY_SECONDS, is_due=is_due, rest_seconds=LONG_IDLE_INTERVAL_SECONDS),
        PeriodicJob("vector-tenants", announce, _EVERY_SECONDS, LONG_IDLE_INTERVAL_SECONDS),
    ]


def _is_due(options: Options) -> bool:
    """Delete the closures that no snapshot predates, which have kept snapshots coming. Return whether there is work."""
    if not (closures := list(ClosedTenantRow.objects.all())):
        return regional_purge.is_ordered()
    catalog, now = _catalog(), datetime.now(UTC).timestamp()
    oldest = catalog.period(is_writing=bool(catalog.discarded))[0]
    if not options.metadata_snapshot_interval_seconds:
        oldest = now
    for closure in closures:
        if closure.ended is not None and closure.ended.timestamp() < oldest:
            ClosedTenantRow.objects.filter(pk=closure.pk, ended=closure.ended).delete()
    return regional_purge.is_ordered() or any(closure.ended is None for closure in closures)


def _catalog() -> SnapshotCatalog:
    cursor = LeaseRow.objects.filter(name=LEASE_NAME).values_list("cursor", flat=True).first()
    return SnapshotCatalog.from_cursor(cursor)


def _lifetimes(options: Options) -> Lifetimes:
    """Return upper bounds, which include the time until each job next looks. The entry names what can delay one."""
    catalog, grace = _catalog(), options.delete_grace_seconds
    snapshots = held = 0.0
    if interval := options.metadata_snapshot_interval_seconds:
        # The pause after a snapshot grows with its duration. One that has just begun may still have the tenant.
        pause = catalog.not_before - (catalog.started_at or catalog.not_before)
        snapshots = (KEPT_SNAPSHOTS + 1) * (max(interval, pause) + poll_seconds(interval)) + IDLE_INTERVAL_SECONDS
        held = snapshots + max(interval / 2, min(MAX_WAIT_SECONDS, snapshots / 4))
    shards = 2 * grace + max(held, options.recovery_window_seconds) + IDLE_INTERVAL_SECONDS
    # A body that was being packed, or has just moved to a pack, is released by the next compaction.
    packing = DEFAULT_WAIT_SECONDS if options.pack_after_seconds is None else options.pack_after_seconds
    retention = timedelta(seconds=options.journal_retention_seconds)
    is_tier_stuck = TierRow.objects.filter(Q(paused=True) | Q(problem__gt="")).exists()
    clients = DOWNSAMPLE_STEPS[1]  # This step drops the rows of single clients.
    return Lifetimes(
        journal_seconds=(retention + 1.5 * width_for(retention)).total_seconds(),
        log_seconds=timedelta(days=RETENTION_DAYS).total_seconds(),
        statistics_seconds=clients.after.total_seconds() + 60 * clients.into_minutes + MEASURE_IDLE_SECONDS,
        snapshot_seconds=None if catalog.kept and not interval else snapshots,
        shard_seconds=shards,
        pack_seconds=shards + options.recovery_window_seconds + (packing or LONG_IDLE_INTERVAL_SECONDS),
        tier_seconds=None if is_tier_stuck else (shards + grace + IDLE_INTERVAL_SECONDS) * TierRow.objects.exists(),
    )
