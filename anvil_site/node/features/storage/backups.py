"""Connects backups and restores to the node's options and to the stores of its cluster."""

from __future__ import annotations

import asyncio
import os
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from functools import partial
from typing import Final

from anvil_durability.backup.cluster_stores import BackupSource, ClusterStores, RestoreDestination
from anvil_durability.backup.content.shared_copy import BackupBatchHandler
from anvil_durability.server_keys.rewrap_state import read_rewrap_state
from anvil_site import __version__
from anvil_site.configuration.options import Options
from anvil_site.configuration.resources import usable_resources
from anvil_site.node.cluster.membership import Membership
from anvil_site.node.cluster.membership_feed import feed_path, fetch_view
from anvil_site.node.engine import Engine, open_engine, tenant_share_lookup, write_settings
from anvil_site.node.inspection import local_stores, open_inspection
from anvil_site.node.processes.running_node import RunningNode
from dataplane.crypto.keys import KeyRing
from dataplane.tasks.registry import TaskDefinition
from dataplane.tiers.retries import PATIENT

_POOL_SIZE: Final = 2
_MEMBERSHIP_TIMEOUT_SECONDS: Final = 10.0


def backup_source(options: Options) -> BackupSource:
    return BackupSource(
        options, __version__, partial(_open_for_reading, options), lambda: read_rewrap_state().missing_ids
    )


def backup_task(options: Options, engine: Engine) -> TaskDefinition:
    stores = ClusterStores(engine.metadata.pool, engine.transport, engine.tiers)
    memory_limit = usable_resources(os.environ).memory_bytes
    return BackupBatchHandler(stores, KeyRing(*options.secret_keys), memory_limit).task_kind()


def restore_destination(options: Options, node: RunningNode) -> RestoreDestination:
    open_stores = partial(_open_for_writing, options, node)
    return RestoreDestination(options, open_stores, write_settings(options), tenant_share_lookup(options.region))


@asynccontextmanager
async def _open_for_reading(options: Options) -> AsyncIterator[ClusterStores]:
    async with open_inspection(options, await asyncio.to_thread(local_stores, options)) as opened:
        yield ClusterStores(opened.pool, opened.transport, opened.tiers)


@asynccontextmanager
async def _open_for_writing(options: Options, node: RunningNode) -> AsyncIterator[ClusterStores]:
    """Open an engine that can reach the stores of this node and of all live peers."""
    async with open_engine(options, node, pool_size=_POOL_SIZE, tier_retries=PATIENT) as engine:
        if node.cluster_addresses:
            membership = Membership()
            membership.subscribe(engine.set_peers)
            membership.show(
                await asyncio.to_thread(fetch_view, feed_path(node.socket_dir), _MEMBERSHIP_TIMEOUT_SECONDS)
            )
            await engine.stores.refresh()
        yield ClusterStores(engine.metadata.pool, engine.transport, engine.tiers)
