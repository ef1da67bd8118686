"""Sets up the periodic scans of the node's shard files, from its options and storage engine.

A scrub verifies the content of the files, and a sweep removes orphaned ones.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from django.db import close_old_connections

from anvil_site.configuration.options import Options
from anvil_site.node.engine import Engine
from anvil_site.node.processes.running_node import RunningNode
from control.services.topology import store_ages
from dataplane.jobs.redundancy.repair_queue import RepairQueue
from dataplane.jobs.scans.store_passes import PassSettings, StorePasses
from dataplane.metadata.redundancy.repair_rows import RepairRows
from dataplane.metadata.redundancy.sweep_rows import RepairScanRows
from dataplane.metadata.tasks.lease_rows import LeaseRows
from dataplane.tasks.leased import LeaseManager


@asynccontextmanager
async def open_store_passes(
    options: Options, node: RunningNode, engine: Engine, leases: LeaseRows, keeper: LeaseManager
) -> AsyncIterator[StorePasses]:
    """Yield the scrubs and sweeps of this node's stores. Pending damage reports are saved on exit."""
    pool = engine.metadata.pool
    known_since = await asyncio.to_thread(_known_since, options.region)
    # A sweep sees each shard once, so reports need no deduplication.
    reports = RepairQueue(RepairRows(pool), dedup_seconds=0)
    passes = StorePasses(
        node.stores,
        known_since,
        engine.transport,
        rows=RepairScanRows(pool, has_safe_failovers=node.embedded_database or node.is_member),
        reports=reports,
        leases=leases,
        keeper=keeper,
        settings=PassSettings(
            scrub_bytes_per_second=options.scrub_bytes_per_second,
            scrub_interval_seconds=options.scrub_interval_seconds,
            sweep_interval_seconds=options.sweep_interval_seconds,
            orphan_grace_seconds=options.orphan_grace_seconds,
        ),
    )
    try:
        yield passes
    finally:
        passes.close()
        await reports.close()


def _known_since(region: str) -> dict[int, float]:
    close_old_connections()
    try:
        return store_ages.registration_times(region)
    finally:
        close_old_connections()
