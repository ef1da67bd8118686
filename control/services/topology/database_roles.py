"""Assigns the database role to the members of a cluster. Their database agents then move the data."""

from __future__ import annotations

from collections.abc import Collection

from django.db.models import QuerySet

from control.deployment import get_deployment
from control.models import ClusterMember, MemberRole, Node, NodeState
from control.services import audit
from control.services.origin import AuditOrigin
from control.services.topology.cluster_members import (
    active_members,
    membership_lock,
    own_members,
    remove_member,
    set_role,
)
from dataplane.errors import InvalidArgument


def get_member(name: str) -> ClusterMember:
    """Return a member, even if it was removed. Raises `InvalidArgument`."""
    if (member := own_members().filter(name=name).first()) is None:
        names = ", ".join(each.name for each in active_members())
        raise InvalidArgument("name", name, f"the cluster has no such member. Its members are: {names}.")
    return member


def fill_vacancy(name: str, database_nodes: int, *, origin: AuditOrigin) -> None:
    """Give the member the database role if the cluster has too few database nodes."""
    with membership_lock():
        if len(_database_members()) < database_nodes and name in _spare_members():
            set_role(name, MemberRole.DATABASE, origin=origin)


def make_sole_database_node(name: str, *, origin: AuditOrigin) -> None:
    with membership_lock():
        for other in set(_database_members()) - {name}:
            set_role(other, MemberRole.STORAGE, origin=origin)
        set_role(name, MemberRole.DATABASE, origin=origin)


def release_role(
    name: str, successor: str | None, *, available: Collection[str], needs_successor: bool, origin: AuditOrigin
) -> str | None:
    """Move a member's database role to one of the `available` storage nodes, and return that node's name.

    The call changes nothing if the member does not have the role. Raises `InvalidArgument`.
    """
    with membership_lock():
        holders = _database_members()
        if name not in holders:
            if successor is not None and successor not in holders:
                raise InvalidArgument("name", name, f"it is not one of the database nodes: {', '.join(holders)}.")
            return successor
        spares = [spare for spare in _spare_members() if spare in available]
        if successor is not None and successor not in spares:
            raise InvalidArgument(
                "to",
                successor,
                "the successor must be a running storage node that has etcd and Patroni and is not draining. Such "
                f"nodes: {', '.join(spares) or 'none'}.",
            )
        successor = successor or next(iter(spares), None)
        if successor is None and (needs_successor or len(holders) == 1):
            raise InvalidArgument(
                "name",
                name,
                "no running storage node with etcd and Patroni can take over its database role. Add one with "
                "`anvil cluster join` first.",
            )
        set_role(name, MemberRole.STORAGE, origin=origin)
        if successor is not None:
            set_role(successor, MemberRole.DATABASE, origin=origin)
        return successor


def remove_with_node(node: Node, *, origin: AuditOrigin) -> None:
    """Remove the node's member, if it has one. Raises `InvalidArgument` if it still has the database role."""
    with membership_lock():
        for member in _members_of(node).filter(removed_at=None):
            if member.role == MemberRole.DATABASE:
                advice = f"it runs the cluster's database. Use `anvil cluster remove {member.name}`."
                raise InvalidArgument("node", node.node_id, advice)
            remove_member(member.name, origin=origin)


def readmit_with_node(node: Node, *, origin: AuditOrigin) -> None:
    """Undo the removal of the node's member. Raises `InvalidArgument` if another member has taken its address."""
    for member in _members_of(node).exclude(removed_at=None):
        with membership_lock():
            for other in active_members():
                if (other.address, other.port) == (member.address, member.port):
                    advice = f"the member {other.name} now has its address. Remove that member first."
                    raise InvalidArgument("node", node.node_id, advice)
            member.removed_at, member.role = None, MemberRole.STORAGE.value
            member.save(update_fields=["removed_at", "role"])
            audit.record(origin, "cluster_member.readmit", member.name)


def _members_of(node: Node) -> QuerySet[ClusterMember]:
    """Return the node's member, if any. Raises `InvalidArgument` if it is in the cluster of another region."""
    rows = ClusterMember.objects.filter(node_id=node.node_id)
    if any(row.cluster != get_deployment().cluster for row in rows):
        raise InvalidArgument("node", node.node_id, f"it belongs to {node.region.name!r}. Ask a node of that region.")
    return rows


def _database_members() -> list[str]:
    return [member.name for member in active_members() if member.role == MemberRole.DATABASE]


def _spare_members() -> list[str]:
    active = set(Node.objects.filter(state=NodeState.ACTIVE).values_list("node_id", flat=True))
    return [each.name for each in active_members() if each.role == MemberRole.STORAGE and each.node_id in active]
