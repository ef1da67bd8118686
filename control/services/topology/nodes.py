"""Registers nodes and stores at startup. Liveness is tracked separately, by gossip."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Any

from django.db import transaction
from django.db.models import F, Max
from django.db.models.functions import Now

from control.models import Cell, Node, NodeState, Region, Store
from control.naming import validate_region_name
from control.services import audit
from control.services.lookup import get_region
from control.services.origin import AuditOrigin
from dataplane.contracts.storage import StoreRecord, StoreState
from dataplane.errors import InvalidArgument, NodeRemoved, NoSuchResource, QuotaExceeded

STORE_NUMBER_LIMIT = 32_767
"""The highest store number, limited by the smallint type used in blob rows."""
LOST_AFTER_SECONDS = 180.0
"""The time without a report after which a store counts as lost. A working store is reported every minute."""
_MAX_SEEN = 256

_NODE_AUDITED = ("node_id", "hostname", "api_address", "version")
_STORE_AUDITED = ("store_id", "number", "weight", "capacity_bytes", "read_only")


@dataclass(frozen=True, slots=True)
class NodeLastSeen:
    """The last time a node reported a working store, and the node's addresses."""

    seen_at: datetime
    addresses: Sequence[str]
    """The multiaddrs advertised to peers, in order of preference."""


def register_node(
    node_id: str,
    *,
    region: str,
    origin: AuditOrigin,
    cell: str = "",
    hostname: str = "",
    api_address: str = "",
    cluster_addresses: Sequence[str] = (),
    version: str = "",
) -> Node:
    """Register a node or update its details. The region must exist, and the cell is created if necessary.

    Changes to the start time and cluster addresses are not audited, so a restart adds no entry. Raises `NodeRemoved`
    for a removed node.
    """
    if not 1 <= len(node_id) <= 64:
        raise InvalidArgument("node id", node_id, "1 to 64 characters are allowed.")
    region_row = get_region(region)
    details = {
        "hostname": hostname[:255],
        "api_address": api_address[:255],
        "cluster_addresses": list(cluster_addresses),
        "version": version[:64],
    }
    with transaction.atomic():
        cell_row = _cell(region_row, cell, origin) if cell else None
        node, created = Node.objects.get_or_create(
            node_id=node_id, defaults={"region": region_row, "cell": cell_row, **details}
        )
        if not created:
            node = Node.objects.select_for_update().get(pk=node.pk)
        if node.region_id != region_row.pk:
            raise InvalidArgument(
                "region",
                region,
                f"the node {node_id} belongs to {node.region.name!r}; a node cannot change its region.",
            )
        if node.state == NodeState.REMOVED:
            raise NodeRemoved(node_id)
        before = None if created else _node_snapshot(node)
        node.cell = cell_row
        for field, value in details.items():
            setattr(node, field, value)
        node.started_at = Now()
        node.save(update_fields=["cell", *details, "started_at"])
        after = _node_snapshot(node)
        if after != before:
            action = "node.register" if created else "node.update"
            audit.record(origin, action, node_id, before=before, after=after)
    node.refresh_from_db()
    return node


def register_store(
    store_id: str,
    *,
    node: Node,
    origin: AuditOrigin,
    capacity_bytes: int = 0,
    weight: float | None = None,
    number: int | None = None,
) -> int:
    """Register a store and return its number in the region, which never changes even if the drive moves to another
    node.

    The weight is the capacity in TiB unless it is passed here or was set by an operator. A store that joins a draining
    node is marked as leaving. A store that was drained with one node becomes active when it moves to an active node.
    `number` is the one that the regional database has recorded, which a restored global database may have forgotten.
    Raises `InvalidArgument` for a store from another region.
    """
    if not 1 <= len(store_id) <= 64:
        raise InvalidArgument("store id", store_id, "1 to 64 characters are allowed.")
    if weight is None:
        weight = weight_of(capacity_bytes)
    if weight <= 0:
        raise InvalidArgument("weight", weight, "it must be more than 0; a store is emptied by draining it.")
    with transaction.atomic():
        # The lock serializes store numbering within the region.
        region = Region.objects.select_for_update(no_key=True).filter(pk=node.region_id).first()
        if region is None:
            raise NoSuchResource("region", str(node.region_id))
        store = Store.objects.select_for_update(of=("self",)).select_related("region").filter(store_id=store_id).first()
        if store is None:
            store = Store.objects.create(
                store_id=store_id,
                region=region,
                number=number or _next_number(region),
                node=node,
                weight=weight,
                capacity_bytes=capacity_bytes,
                **_state_on(node),
            )
            audit.record(origin, "store.register", store_id, after=_store_snapshot(store))
            return store.number
        if store.region_id != region.pk:
            raise InvalidArgument(
                "store", store_id, f"it holds data of the region {store.region.name!r}; wipe it to use it elsewhere."
            )
        before = _store_snapshot(store)
        if before["node"] != node.node_id and (store.left_with_node or store.state == StoreState.ACTIVE):
            for field, value in _state_on(node).items():
                setattr(store, field, value)
        store.node, store.weight, store.capacity_bytes = node, store.fixed_weight or weight, capacity_bytes
        store.save(update_fields=["node", "weight", "capacity_bytes", "state", "left_with_node"])
        after = _store_snapshot(store)
        if before["node"] != after["node"]:
            audit.record(origin, "store.move", store_id, before=before, after=after)
    return store.number


def stores_of(region: str) -> list[StoreRecord]:
    """Return the region's stores in number order, without their paths. Stores that are not active are read-only."""
    rows = Store.objects.select_related("node").filter(region__name=region).order_by("number")
    return [
        StoreRecord(
            number=row.number,
            id=row.store_id,
            node_id=row.node.node_id,
            weight=row.weight,
            read_only=row.read_only or row.state != StoreState.ACTIVE,
        )
        for row in rows
    ]


def recently_seen(region: str) -> dict[str, NodeLastSeen]:
    """Return the region's recently seen nodes that have cluster addresses, by ID, using the database clock."""
    rows = (
        Node.objects.filter(region__name=region)
        .exclude(state=NodeState.REMOVED)
        .exclude(cluster_addresses=[])
        .annotate(seen_at=Max("stores__last_seen_at"))
        .filter(seen_at__gt=Now() - timedelta(seconds=LOST_AFTER_SECONDS))
        .order_by("-seen_at")
        .values_list("node_id", "seen_at", "cluster_addresses")
    )
    return {node_id: NodeLastSeen(seen_at, addresses) for node_id, seen_at, addresses in rows[:_MAX_SEEN]}


def weight_of(capacity_bytes: int) -> float:
    """Return a store's default weight: its capacity in TiB, or 1 if the capacity is unknown."""
    return capacity_bytes / 2**40 if capacity_bytes > 0 else 1.0


def _state_on(node: Node) -> dict[str, Any]:
    """Return the state fields for a store that joins the node."""
    leaves = node.state == NodeState.DRAINING
    return {"state": (StoreState.LEAVING if leaves else StoreState.ACTIVE).value, "left_with_node": leaves}


def _next_number(region: Region) -> int:
    number = region.next_store_number
    if number > STORE_NUMBER_LIMIT:
        raise QuotaExceeded("The number of stores a region ever had", STORE_NUMBER_LIMIT)
    Region.objects.filter(pk=region.pk).update(next_store_number=F("next_store_number") + 1)
    return number


def _cell(region: Region, name: str, origin: AuditOrigin) -> Cell:
    validate_region_name(name, argument="cell")
    cell, created = Cell.objects.get_or_create(region=region, name=name)
    if created:
        audit.record(origin, "cell.create", f"{region.name}/{name}", after={"name": name, "region": region.name})
    return cell


def _node_snapshot(node: Node) -> dict[str, object]:
    return {
        **audit.snapshot(node, *_NODE_AUDITED),
        "region": node.region.name,
        "cell": node.cell.name if node.cell else "",
    }


def _store_snapshot(store: Store) -> dict[str, object]:
    return {**audit.snapshot(store, *_STORE_AUDITED), "node": store.node.node_id}
