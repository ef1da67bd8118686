"""Tells the jobs that remove data which past states of the database must still find it."""

from __future__ import annotations

from anvil_durability.node_state.primary_store import find_layout
from anvil_durability.snapshots.catalog import NO_SNAPSHOTS
from anvil_durability.snapshots.period import snapshot_period
from anvil_site.configuration.options import Options
from dataplane.jobs.cleanup.recovery_window import RecoveryWindow
from dataplane.metadata.database.pool import MetadataPool
from dataplane.metadata.redundancy.removal_rows import RemovalRows


async def recoverable_period(options: Options, pool: MetadataPool) -> tuple[float, float]:
    return await snapshot_period(pool) if options.metadata_snapshot_interval_seconds else NO_SNAPSHOTS


def recovery_window(options: Options, pool: MetadataPool) -> RecoveryWindow:
    return RecoveryWindow(RemovalRows(pool), find_layout(options.storage_paths).root, options.recovery_window_seconds)
