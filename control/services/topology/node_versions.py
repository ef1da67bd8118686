"""Keeps nodes of version 0.1 away from data that they cannot read."""

from __future__ import annotations

from django.db import transaction

from control.models import Node, NodeState, Region

_OLD_VERSION_PREFIX = "0.1."


def is_old_version(version: str) -> bool:
    return version.startswith(_OLD_VERSION_PREFIX)


def old_nodes(region: str) -> list[str]:
    """Return the IDs of the nodes that last started with version 0.1."""
    nodes = Node.objects.filter(region__name=region, version__startswith=_OLD_VERSION_PREFIX)
    return list(nodes.exclude(state=NodeState.REMOVED).values_list("node_id", flat=True))


def exclude_old_nodes(region: str) -> list[str]:
    """Return the region's old nodes. If there are none, permanently prevent version 0.1 from starting in it.

    Call this before writing a format that it cannot read. A database trigger refuses its registration.
    """
    if Region.objects.filter(name=region, refuses_old_nodes=True).exists():
        return old_nodes(region)
    with transaction.atomic():
        row = Region.objects.select_for_update(no_key=True).get(name=region)
        nodes = old_nodes(region)
        if not nodes:
            row.refuses_old_nodes = True
            row.save(update_fields=["refuses_old_nodes"])
    return nodes
