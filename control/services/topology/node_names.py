"""Names nodes in messages as `anvil cluster status` lists them."""

from __future__ import annotations

from control.models import ClusterMember, Node


def name_of(node: Node) -> str:
    """Return the node's name in a self-managed cluster, or else its host name, or else its ID."""
    member = ClusterMember.objects.filter(node_id=node.node_id).values_list("name", flat=True).last()
    return member or node.hostname or node.node_id
