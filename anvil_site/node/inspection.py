"""Gives commands read-only access to a node's metadata, stores and keys, whether or not the node is running."""

from __future__ import annotations

import asyncio
import json
import os
from collections.abc import AsyncIterator, Sequence
from concurrent.futures import wait
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from anvil_durability.databases.configured_urls import urls_by_alias
from anvil_durability.databases.db_router import REGIONAL_ALIAS
from anvil_durability.databases.in_thread import in_thread
from anvil_durability.node_state.primary_store import find_layout
from anvil_durability.storage_layout import StorageLayout
from anvil_site.configuration.options import Options
from anvil_site.node.cluster.live_secrets import open_secrets
from anvil_site.node.cluster.membership import Membership
from anvil_site.node.cluster.membership_feed import feed_path, fetch_view
from anvil_site.node.cluster.peers import region_transport
from anvil_site.node.processes.running_node import read_running_node
from control.services.topology import nodes
from control.services.topology import stores as stores_service
from control.services.topology.failure_tolerance import stripe_policy
from dataplane.contracts.storage import StoreRecord
from dataplane.crypto.envelope import Envelope
from dataplane.crypto.keys import KeyRing
from dataplane.metadata.database.pool import MetadataPool
from dataplane.runtime.daemon_thread import start_in_daemon
from dataplane.shards.store.files import StoreDirectory
from dataplane.shards.store.identity import NotAStore, read_identity
from dataplane.shards.store.layout import SHARDS_DIRECTORY
from dataplane.shards.store.store_health import HANGING_SECONDS
from dataplane.tiers.store import TierStore
from dataplane.transport.base import ShardTransport
from dataplane.transport.local import LocalTransport
from dataplane.transport.region import RegionTransport

POOL_SIZE = 4
MEMBERSHIP_TIMEOUT_SECONDS = 10.0
"""The timeout for fetching the cluster membership, which a newly started node must discover first."""


class StoreNotReadable(Exception):
    """This account cannot read a store. The message gives the path and the remedy."""


@dataclass(frozen=True, slots=True)
class Inspection:
    pool: MetadataPool
    transport: ShardTransport
    """The transport to the local stores and, if the local node is running, to those of its peers."""
    envelope: Envelope
    tiers: TierStore


@asynccontextmanager
async def open_inspection(options: Options, stores: Sequence[StoreRecord]) -> AsyncIterator[Inspection]:
    """Open the metadata and the `stores` returned by `local_stores`. May raise `MetadataUnavailable`."""
    pool = MetadataPool(urls_by_alias(options)[REGIONAL_ALIAS], size=POOL_SIZE, prepare=options.prepared_statements)
    own = LocalTransport([(store, StoreDirectory(store.number, Path(store.path), store.id)) for store in stores])
    async with AsyncExitStack() as stack:
        stack.push_async_callback(pool.close)
        stack.callback(own.close)
        region = await _region(options, own, stack)
        await pool.open()
        ring = KeyRing(*options.secret_keys)
        tiers = TierStore(pool, ring)
        stack.push_async_callback(tiers.close)
        yield Inspection(pool, region or own, Envelope(ring), tiers)


async def _region(options: Options, own: LocalTransport, stack: AsyncExitStack) -> RegionTransport | None:
    """Return a transport to the region's stores, or None if the local node is standalone or stopped.

    Only a running node knows which peers are alive.
    """
    try:
        node = read_running_node(find_layout(options.storage_paths))
        if not node.cluster_addresses:
            return None
        view = await asyncio.to_thread(fetch_view, feed_path(node.socket_dir), MEMBERSHIP_TIMEOUT_SECONDS)
    except OSError, ValueError:
        return None
    region = region_transport(await stack.enter_async_context(open_secrets(options, node)), node, own)
    if region is not None:
        stack.push_async_callback(region.close)
        grace_seconds = options.repair_grace_seconds
        region.apply_store_states(
            await in_thread(lambda: stores_service.conditions(options.region, grace_seconds=grace_seconds))
        )
        region.policy = await in_thread(stripe_policy, options.region, options.min_profile)
        membership = Membership()
        membership.subscribe(region.set_peers)
        membership.show(view)
    return region


def local_stores(options: Options) -> list[StoreRecord]:
    """Return the records of the stores in STORAGE_PATH, including those whose drive is unavailable.

    This uses Django's database connection. Raise `StoreNotReadable` if this account cannot read a store.
    """
    numbers = {store.id: store for store in nodes.stores_of(options.region)}
    known = _known_stores(find_layout(options.storage_paths))
    calls = {path: start_in_daemon("identity", partial(_store_id, path)) for path in options.storage_paths}
    wait(calls.values(), timeout=HANGING_SECONDS)
    found = []
    for path, call in calls.items():
        store_id = call.result() if call.done() else ""
        if store_id not in numbers:
            store_id = known.get(str(path), "")
        if store_id in numbers:
            record = numbers[store_id]
            found.append(StoreRecord(record.number, store_id, record.node_id, str(path)))
    return found


def _store_id(path: Path) -> str:
    """Return the id of the store at `path`, or "" if there is none. Raise `StoreNotReadable`."""
    try:
        _require_readable(path)
        return read_identity(path).id
    except PermissionError as error:
        raise StoreNotReadable(f"{path} cannot be read: run the command as the account that runs the node.") from error
    except NotAStore, OSError:
        return ""


def _require_readable(path: Path) -> None:
    """Raise `StoreNotReadable` if the store is not readable, because all its shards would appear to be lost."""
    for directory in (path, path / SHARDS_DIRECTORY):
        if directory.is_dir() and not os.access(directory, os.R_OK | os.X_OK):
            raise StoreNotReadable(f"{directory} cannot be read: run the command as the account that runs the node.")


def _known_stores(layout: StorageLayout) -> dict[str, str]:
    """Return the node's recorded store ids by path, which identify stores whose drive is unavailable."""
    try:
        return {str(path): str(store_id) for path, store_id in json.loads(layout.known_stores.read_bytes()).items()}
    except OSError, ValueError, AttributeError:
        return {}
