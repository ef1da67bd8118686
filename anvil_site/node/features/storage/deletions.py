"""Connects the deletion of blobs to everything that can delay it."""

from __future__ import annotations

from functools import partial

from anvil_site.configuration.options import Options
from anvil_site.node.engine import Engine
from anvil_site.node.features.storage.past_states import recoverable_period
from dataplane.jobs.cleanup.delete_object import DeleteObjectHandler
from dataplane.jobs.cleanup.recovery_window import RecoveryWindow
from dataplane.metadata.redundancy.backup_rows import BackupRows
from dataplane.metadata.redundancy.client_load_rows import ClientLoadRows
from dataplane.metadata.redundancy.removal_rows import RemovalRows

LOW_SPACE_SHARE = 0.1
"""The share of free space on any store below which deletions do not yield to clients."""


def deletion_handler(options: Options, engine: Engine, window: RecoveryWindow) -> DeleteObjectHandler:
    pool = engine.metadata.pool

    async def should_yield(blobs_per_second: float) -> bool:
        stores = engine.stores.conditions().values()
        is_short = any(0 <= store.free_bytes < LOW_SPACE_SHARE * store.total_bytes for store in stores)
        if is_short or not await ClientLoadRows(pool).is_busy():
            return False
        return not await RemovalRows(pool).is_falling_behind(options.delete_grace_seconds, blobs_per_second)

    return DeleteObjectHandler(
        engine.metadata,
        engine.transport,
        grace_seconds=options.delete_grace_seconds,
        held=BackupRows(pool).held,
        snapshot_period=partial(recoverable_period, options, pool),
        window=window,
        should_yield=should_yield,
    )
