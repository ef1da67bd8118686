"""Connects the deletion of blobs to everything that can delay it."""

from __future__ import annotations

from functools import partial

from anvil_site.configuration.options import Options
from anvil_site.node.engine import Engine
from anvil_site.node.features.storage.past_states import recoverable_period, recovery_window
from dataplane.jobs.cleanup.delete_object import DeleteObjectHandler
from dataplane.jobs.cleanup.snapshot_holds import SnapshotHolds
from dataplane.metadata.redundancy.backup_rows import BackupRows
from dataplane.metadata.redundancy.client_load_rows import ClientLoadRows
from dataplane.metadata.redundancy.held_blobs import HeldBlobRows
from dataplane.metadata.redundancy.removal_rows import RemovalRows
from dataplane.tasks.registry import PeriodicJob

LOW_SPACE_SHARE = 0.1
"""The share of free space on any store below which deletions do not yield to clients."""


def deletions(options: Options, engine: Engine) -> tuple[DeleteObjectHandler, list[PeriodicJob]]:
    """Return the handler that deletes blobs, and the jobs that end their waits."""
    pool = engine.metadata.pool
    window = recovery_window(options, pool)
    snapshots = SnapshotHolds(
        HeldBlobRows(pool),
        partial(recoverable_period, options, pool),
        engine.stores.conditions,
        grace_seconds=options.delete_grace_seconds,
        interval_seconds=options.metadata_snapshot_interval_seconds,
    )

    async def should_yield(blobs_per_second: float) -> bool:
        stores = engine.stores.conditions().values()
        is_short = any(0 <= store.free_bytes < LOW_SPACE_SHARE * store.total_bytes for store in stores)
        if is_short or not await ClientLoadRows(pool).is_busy():
            return False
        return not await RemovalRows(pool).is_falling_behind(options.delete_grace_seconds, blobs_per_second)

    handler = DeleteObjectHandler(
        engine.metadata,
        engine.transport,
        grace_seconds=options.delete_grace_seconds,
        held=BackupRows(pool).held,
        snapshots=snapshots,
        window=window,
        should_yield=should_yield,
    )
    return handler, [window.periodic_job(options.delete_grace_seconds), snapshots.periodic_job()]
