"""Discovers the other nodes of the region from the addresses that they register in the global database.

Only recently seen nodes are used, so that a node running on a copy of the database does not contact the original
cluster.
"""

from __future__ import annotations

import logging
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from datetime import datetime

from anvil_site.databases.in_thread import in_thread
from control.services.topology import nodes
from control.services.topology.nodes import Sighting
from gossip.addresses import ClusterAddress, known_addresses
from gossip.view import View

logger = logging.getLogger(__name__)

LOOK_EVERY_SECONDS = 10.0


class RegisteredNodes:
    """A discovery source for registered nodes that are not members yet.

    It also adds the unreachable nodes to each membership view.
    """

    def __init__(self, region: str, node_id: str, tell: Callable[[View], None]) -> None:
        self._region = region
        self._node_id = node_id
        self._tell = tell
        self._view: View | None = None
        self._members: frozenset[str] = frozenset({node_id})
        self._found: Mapping[str, Sighting] = {}
        self._since: dict[str, datetime] = {}
        """The last-seen time that each non-member had when it was first found to be missing."""
        self._doubted: frozenset[str] = frozenset()
        self._apart: tuple[str, ...] = ()

    def __call__(self) -> Sequence[ClusterAddress]:
        return [address for sighting in self._strangers().values() for address in known_addresses(sighting.addresses)]

    def show(self, view: View) -> None:
        self._view = view
        present = (member.node_id for member in view.members if member.is_present)
        self._members = frozenset((self._node_id, *present))
        self._apart = tuple(node for node in self._apart if node not in self._members)
        self._tell(replace(view, apart=self._apart))

    async def look(self, on_found: Callable[[], None]) -> None:
        """Reload the registered nodes, and call `on_found` if there is a new one to contact.

        May raise django.db.Error.
        """
        before = self._found
        self._found = await in_thread(lambda: nodes.seen_lately(self._region))
        strangers = self._strangers()
        self._judge(strangers)
        if not strangers.keys() <= before.keys():
            on_found()

    def _strangers(self) -> Mapping[str, Sighting]:
        return {node: sighting for node, sighting in self._found.items() if node not in self._members}

    def _judge(self, strangers: Mapping[str, Sighting]) -> None:
        """Determine which registered nodes are alive but unreachable.

        Such a node has reported to the database since it went missing, and is still not a member at the following
        check. A killed node does not report again, and a starting node soon becomes a member.
        """
        self._since = {node: self._since.get(node, sighting.seen_at) for node, sighting in strangers.items()}
        doubted = frozenset(node for node, sighting in strangers.items() if sighting.seen_at > self._since[node])
        apart = tuple(sorted(doubted & self._doubted))
        self._doubted = doubted
        if apart == self._apart:
            return
        if new := [node for node in apart if node not in self._apart]:
            logger.warning(
                "Nodes that use the same databases are unreachable: allow UDP and TCP to their addresses, and give "
                "all nodes the same CLUSTER_SECRET",
                extra={"nodes": new, "addresses": [address for node in new for address in strangers[node].addresses]},
            )
        self._apart = apart
        if self._view is not None:
            self.show(self._view)
