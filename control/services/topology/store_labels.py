"""Names a store's condition with the one word that the console and the tables of commands display."""

from __future__ import annotations

from collections.abc import Collection

from django.db import DatabaseError, InterfaceError

from control.deployment import get_deployment_or_none
from control.models import Store
from dataplane.contracts.storage import StoreState
from dataplane.jobs.store_metrics import FULL_BYTES
from dataplane.metadata.redundancy.shard_counts import awaiting_repair_by_store, stores_awaiting_repair


def store_label(store: Store, *, is_lost: bool, rebuilding: Collection[int] = ()) -> str:
    """Return `healthy`, `rebuilding`, `slow`, `full`, `read-only`, `lost`, `leaving` or `removed`."""
    if is_lost:
        return "lost"
    if store.state != StoreState.ACTIVE:
        return store.state
    if store.read_only:
        return "read-only"
    if store.last_seen_at is not None and store.free_bytes < FULL_BYTES:
        return "full"
    return "slow" if store.is_slow else "rebuilding" if store.number in rebuilding else "healthy"


def rebuilding_stores(region: str) -> frozenset[int]:
    """Return the numbers of the stores that have shards awaiting repair, as far as this node can find out."""
    deployment = get_deployment_or_none()
    if deployment is None or deployment.regional.region != region:
        return frozenset()
    try:
        return stores_awaiting_repair(awaiting_repair_by_store())
    except DatabaseError, InterfaceError:
        return frozenset()
