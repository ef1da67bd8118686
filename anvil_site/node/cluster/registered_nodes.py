"""Discovers the other nodes of the region from the addresses that they register in the global database.

Only recently seen nodes are used, so that a node running on a copy of the database does not contact the original
cluster.
"""

from __future__ import annotations

import logging
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from datetime import datetime

from anvil_durability.databases.in_thread import in_thread
from control.services.topology import nodes
from control.services.topology.nodes import NodeLastSeen
from gossip.addresses import ClusterAddress, known_addresses
from gossip.view import MembershipView

logger = logging.getLogger("anvil_site.node.cluster.registered_nodes")

POLL_INTERVAL_SECONDS = 10.0


class RegisteredNodes:
    """A discovery source for registered nodes that are not members yet.

    It also adds the unreachable nodes to each membership view.
    """

    def __init__(self, region: str, node_id: str, on_view: Callable[[MembershipView], None]) -> None:
        self._region = region
        self._node_id = node_id
        self._on_view = on_view
        self._view: MembershipView | None = None
        self._members: frozenset[str] = frozenset({node_id})
        self._registered: Mapping[str, NodeLastSeen] = {}
        self._since: dict[str, datetime] = {}
        """The last-seen time that each non-member had when it was first found to be missing."""
        self._suspected: frozenset[str] = frozenset()
        self._unreachable: tuple[str, ...] = ()

    def __call__(self) -> Sequence[ClusterAddress]:
        return [address for sighting in self._non_members().values() for address in known_addresses(sighting.addresses)]

    def show(self, view: MembershipView) -> None:
        self._view = view
        present = (member.node_id for member in view.members if member.is_present)
        self._members = frozenset((self._node_id, *present, *view.removed))
        self._unreachable = tuple(node for node in self._unreachable if node not in self._members)
        self._on_view(replace(view, apart=self._unreachable))

    async def look(self, on_found: Callable[[], None]) -> None:
        """Reload the registered nodes, and call `on_found` if there is a new one to contact.

        May raise django.db.Error.
        """
        before = self._registered
        self._registered = await in_thread(lambda: nodes.recently_seen(self._region))
        non_members = self._non_members()
        self._update_unreachable(non_members)
        if not non_members.keys() <= before.keys():
            on_found()

    def _non_members(self) -> Mapping[str, NodeLastSeen]:
        return {node: sighting for node, sighting in self._registered.items() if node not in self._members}

    def _update_unreachable(self, non_members: Mapping[str, NodeLastSeen]) -> None:
        """Determine which registered nodes are alive but unreachable.

        Such a node has reported to the database since it went missing, and is still not a member at the following
        check. A killed node does not report again, and a starting node soon becomes a member.
        """
        self._since = {node: self._since.get(node, sighting.seen_at) for node, sighting in non_members.items()}
        suspected = frozenset(node for node, sighting in non_members.items() if sighting.seen_at > self._since[node])
        unreachable = tuple(sorted(suspected & self._suspected))
        self._suspected = suspected
        if unreachable == self._unreachable:
            return
        if new := [node for node in unreachable if node not in self._unreachable]:
            logger.warning(
                "Nodes that use the same databases are unreachable: allow UDP and TCP to their addresses, and give "
                "all nodes the same CLUSTER_SECRET",
                extra={"nodes": new, "addresses": [address for node in new for address in non_members[node].addresses]},
            )
        self._unreachable = unreachable
        if self._view is not None:
            self.show(self._view)
