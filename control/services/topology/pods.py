"""Keeps objects readable while Kubernetes replaces, restarts and removes the pods of a StatefulSet.

A pod keeps its name when it loses its volume, but runs a new node. The earlier node is that node's predecessor.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Collection
from datetime import timedelta
from typing import Final

from django.db import connection, transaction
from django.db.models import F
from django.db.models.functions import Now

from control.deployment import get_deployment
from control.models import ClusterMember, MemberRole, Node, NodeState, Store
from control.services import audit
from control.services.origin import AuditOrigin
from control.services.topology import cluster_members, database_roles, node_lifecycle, shard_counts
from control.services.topology.lost_stores import lost_stores
from control.services.topology.node_names import name_of
from dataplane.contracts.storage import StoreState

_SCALED_DOWN: Final = "The StatefulSet was scaled down."
_REPLACED: Final = "Its pod has returned with an empty volume."
_STOP_TIME: Final = timedelta(minutes=2)
"""The time after which the other nodes have certainly noticed that a node has stopped."""


def predecessors(node_id: str) -> list[Node]:
    """Return the nodes of the same host name that have not been removed, and have not run since this one exists."""
    node = Node.objects.get(node_id=node_id)
    earlier = Node.objects.filter(region=node.region_id, hostname=node.hostname, started_at__lt=node.created_at)
    silent = earlier.exclude(stores__last_seen_at__gt=node.created_at).exclude(pk=node.pk)
    return list(silent.exclude(state=NodeState.REMOVED).select_related("region"))


def stores_of(nodes: Collection[Node]) -> frozenset[int]:
    """Return the numbers of the nodes' stores that may still hold shards."""
    stores = Store.objects.filter(node__in=nodes).exclude(state=StoreState.REMOVED.value)
    return frozenset(stores.values_list("number", flat=True))


def retire_predecessors(node_id: str, running: Collection[str], *, origin: AuditOrigin) -> bool:
    """Rebuild the predecessors' shards elsewhere, and then remove them. Return whether none is left.

    A node in `running` belongs to a pod of the same name in another namespace or Kubernetes cluster.
    """
    found, origin = predecessors(node_id), dataclasses.replace(origin, reason=_REPLACED)
    for node in (each for each in found if each.node_id not in running):
        if node.state == NodeState.ACTIVE:
            node_lifecycle.drain(node, force=True, origin=origin)
        elif not stores_of([node]):
            node_lifecycle.remove(node, origin=origin)
    return not found


def vacate_address(address: str, public_key: str, *, origin: AuditOrigin) -> None:
    """Remove the member that had a joining pod's address before. The new node then rebuilds its shards."""
    origin = dataclasses.replace(origin, reason=_REPLACED)
    with cluster_members.membership_lock():
        for member in cluster_members.active_members():
            if member.address == address and member.public_key != public_key:
                database_roles.release_role(member.name, None, available=(), needs_successor=False, origin=origin)
                cluster_members.remove_member(member.name, origin=origin)


def leave(node: Node, *, origin: AuditOrigin) -> str:
    """Hand over the shards and the database role of a pod that is no longer wanted. Return what remains to do, or "".

    Raises `InvalidArgument` if the other nodes cannot take them.
    """
    origin = dataclasses.replace(origin, reason=_SCALED_DOWN)
    node_lifecycle.drain(node, is_scaled_down=True, origin=origin)
    if member := ClusterMember.objects.filter(node_id=node.node_id, role=MemberRole.DATABASE).first():
        others = [each.name for each in cluster_members.active_members()]
        database_roles.release_role(member.name, None, available=others, needs_successor=True, origin=origin)
    if stores_of([node]):
        return "Its shards are moving to the other nodes."
    return "Its database role is moving to another node." if _runs_database(node) else ""


def come_back(node: Node, *, origin: AuditOrigin) -> None:
    """Undo `leave`, because the pod is wanted again. A drain that an operator has begun continues."""
    if Node.objects.filter(pk=node.pk, state=NodeState.DRAINING, is_scaled_down=True).exists():
        node_lifecycle.cancel_drain(node, origin=origin)


def request_stop(node: Node, *, origin: AuditOrigin) -> str:
    """Return the reason why the node must keep running, or record that it may stop and return ""."""
    with transaction.atomic(), connection.cursor() as cursor:
        cursor.execute("SELECT pg_advisory_xact_lock(hashtext('anvil pod stops'))")
        if reason := _stopping_node(node) or _database_need(node) or _shard_need(node):
            return reason
        Node.objects.filter(pk=node.pk).update(stop_allowed_at=Now())
        audit.record(origin, "node.allow_stop", node.node_id)
    return ""


def _stopping_node(node: Node) -> str:
    others = Node.objects.filter(region=node.region_id, state=NodeState.ACTIVE).exclude(pk=node.pk)
    other = others.filter(stop_allowed_at__gt=Now() - _STOP_TIME, started_at__lt=F("stop_allowed_at")).first()
    return f"The node {name_of(other)} is stopping." if other else ""


def _runs_database(node: Node) -> bool:
    database = get_deployment().cluster_database()
    return database is not None and any(member.name == name_of(node) for member in database.members)


def _database_need(node: Node) -> str:
    database = get_deployment().cluster_database()
    if database is None or database.tolerated_failures:
        return ""
    # A node that neither votes nor has a current copy contributes nothing, and a restart may be its remedy.
    own = next((member for member in database.members if member.name == name_of(node)), None)
    is_useful = own is not None and (own.is_voter or own.role in ("primary", "standby"))
    return "The database would stop without it." if is_useful or database.primary is None else ""


def _shard_need(node: Node) -> str:
    lost = lost_stores(node.region.name)
    count = shard_counts.count_unreadable(lost | stores_of([node]))
    if count and (count := count - shard_counts.count_unreadable(lost)):
        return f"Some objects cannot be read without it (objects, parts and packs: {count:,})."
    return ""
