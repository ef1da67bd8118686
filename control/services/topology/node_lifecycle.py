"""Drains, reactivates and removes registered nodes. Draining a node marks its stores as leaving."""

from __future__ import annotations

from django.db import transaction
from django.db.models import Q, QuerySet

from control.models import Node, NodeState, Store
from control.services import audit
from control.services.lookup import get_region
from control.services.origin import AuditOrigin
from control.services.topology import database_roles, event_targets, shard_counts, stores
from control.services.topology.failure_tolerance import keeping_tolerance
from control.sizes import in_units
from dataplane.contracts.storage import StoreState
from dataplane.errors import InvalidArgument, NodeNotEmpty, NoSuchResource

MIN_ID_PREFIX_LENGTH = 4
"""The minimum length of a prefix that can stand for a node ID."""


def get_node(name: str, *, region: str | None = None) -> Node:
    """Return the node that is uniquely identified by an ID, an ID prefix or a host name."""
    nodes = Node.objects.select_related("region", "cell")
    if region is not None:
        nodes = nodes.filter(region=get_region(region))
    condition = Q(node_id=name) | Q(hostname=name)
    if len(name) >= MIN_ID_PREFIX_LENGTH:
        condition |= Q(node_id__startswith=name)
    found = list(nodes.filter(condition).order_by("node_id"))
    present = [node for node in found if node.state != NodeState.REMOVED]  # A successor may have the same host name.
    exact = [node for node in found if node.node_id == name] or present or found
    if not exact:
        raise NoSuchResource("node", name)
    if len(exact) > 1:
        ids = ", ".join(node.node_id for node in exact[:5])
        raise InvalidArgument("node", name, f"{len(exact)} nodes are called so: {ids}; name one by its id.")
    return exact[0]


def drain(node: Node, *, force: bool = False, is_scaled_down: bool = False, origin: AuditOrigin) -> Node:
    """Start moving a node's shards to other nodes while it continues to serve. The call is idempotent.

    Raises `InvalidArgument` for the last node with stores and, unless `force` is set, if too few nodes would remain for
    a blob that spans all of them.
    """
    with transaction.atomic():
        stores.check_drainable(node, force=force)
        locked = _locked(node)
        if locked.state != NodeState.ACTIVE:
            return locked
        Node.objects.filter(pk=locked.pk).update(is_scaled_down=is_scaled_down)
        _set_state(locked, NodeState.DRAINING, "node.drain", origin)
        for store in _stores_of(locked).filter(state=StoreState.ACTIVE.value):
            stores.leave_with_node(store, origin=origin)
    return locked


def cancel_drain(node: Node, *, origin: AuditOrigin) -> Node:
    """Reactivate a draining or removed node. Shards that have already moved return through rebalancing.

    Stores that were removed before the drain stay removed.
    """
    with transaction.atomic():
        locked = _locked(node)
        database_roles.readmit_with_node(locked, origin=origin)  # A recovery can make a removed member's node active.
        if locked.state == NodeState.ACTIVE:
            return locked
        _set_state(locked, NodeState.ACTIVE, "node.keep", origin)
        for store in _stores_of(locked).filter(left_with_node=True):
            stores.reactivate_with_node(store, origin=origin)
    return locked


def remove(node: Node, *, origin: AuditOrigin) -> Node:
    """Mark a node as removed so that it cannot start again. Raises `NodeNotEmpty` if its stores may hold shards."""
    with keeping_tolerance(node.region.name, origin=origin):
        locked = _locked(node)
        if locked.state == NodeState.REMOVED:
            return locked
        remaining = [store for store in _stores_of(locked) if store.state != StoreState.REMOVED]
        if remaining:
            raise NodeNotEmpty(_name(locked), _describe_remaining(remaining), _advice(locked))
        database_roles.remove_with_node(locked, origin=origin)
        _set_state(locked, NodeState.REMOVED, "node.remove", origin)
        event_targets.disable_undefined(origin=origin)
    return locked


def _locked(node: Node) -> Node:
    rows = Node.objects.select_for_update(of=("self",)).select_related("region", "cell")
    locked = rows.filter(pk=node.pk).first()
    if locked is None:
        raise NoSuchResource("node", node.node_id)
    return locked


def _stores_of(node: Node) -> QuerySet[Store]:
    return Store.objects.select_related("region", "node").filter(node=node).order_by("number")


def _set_state(node: Node, state: NodeState, action: str, origin: AuditOrigin) -> None:
    before = audit.snapshot(node, "state")
    node.state = state.value
    node.save(update_fields=["state"])
    audit.record(origin, action, node.node_id, before=before, after=audit.snapshot(node, "state"))


def _name(node: Node) -> str:
    return node.hostname or node.node_id


def _describe_remaining(remaining: list[Store]) -> str:
    held = shard_counts.count_now([store.number for store in remaining], region=remaining[0].region.name)
    numbers = ", ".join(str(store.number) for store in remaining)
    where = f"store {numbers}" if len(remaining) == 1 else f"stores {numbers}"
    if held is None:
        return f"what is on its {where}"
    return f"{held.shards:,} shards ({in_units(held.bytes)}) on {where}"


def _advice(node: Node) -> str:
    if node.state == NodeState.ACTIVE:
        return f"Drain it first: anvil admin nodes drain --node {node.node_id}"
    return (
        "It is draining: wait until it is empty (anvil admin nodes show has the progress). If it makes no progress, "
        "anvil cluster status says why."
    )
