"""Records the access that each node's options give, so that a starting node does not end what another one gives.

Nodes may have different files under one path, or different versions of a file during a rolling restart.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from django.db import transaction
from django.db.models import QuerySet

from control.deployment import get_deployment
from control.models import Node, NodeState
from control.services.origin import NODE_ACTOR_PREFIX, AuditOrigin
from control.services.topology.node_names import name_of

FILE: Final = "APPLY_FILE"
BUCKETS: Final = "DEFAULT_BUCKETS"


def record(origin: AuditOrigin, option: str, identifiers: Iterable[str]) -> None:
    """Replace what this option of the starting node gives."""
    with transaction.atomic():
        for node in Node.objects.select_for_update(no_key=True).filter(node_id=_node_id(origin)):
            others = (each for each in node.applied_access or () if not each.startswith(f"{option} "))
            claims = sorted({*others, *(f"{option} {each}" for each in identifiers)})
            if claims != node.applied_access:
                Node.objects.filter(pk=node.pk).update(applied_access=claims)


class OtherNodes:
    """The claims of the region's other nodes. A stopped node counts until it is removed."""

    def __init__(self, origin: AuditOrigin, option: str) -> None:
        self._option = option
        self._claims = {
            name_of(node): None if node.applied_access is None else set(node.applied_access) for node in _others(origin)
        }

    def may_give(self, identifier: str) -> list[str]:
        """Return the nodes that give this access, or that have not started since the upgrade from 0.4.0."""
        claim = f"{self._option} {identifier}"
        return [name for name, claims in self._claims.items() if claims is None or claim in claims]

    def give_alone(self, identifier: str) -> list[str]:
        """Return the nodes that give this access, if others use the option and do not give it."""
        claim, prefix = f"{self._option} {identifier}", f"{self._option} "
        users = {name: own for name, own in self._claims.items() if own and any(x.startswith(prefix) for x in own)}
        givers = [name for name, own in users.items() if claim in own]
        return givers if len(givers) < len(users) else []


def _others(origin: AuditOrigin) -> QuerySet[Node]:
    nodes = Node.objects.filter(region__name=get_deployment().regional.region).exclude(state=NodeState.REMOVED)
    return nodes.exclude(node_id=_node_id(origin))


def _node_id(origin: AuditOrigin) -> str:
    return origin.actor.removeprefix(NODE_ACTOR_PREFIX)
