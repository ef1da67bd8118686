"""What one process of a node knows of the cluster, in the words of the engine.

The steward hears it from the agent, a worker from the steward (`membership_feed`). A node without CLUSTER_SECRET is a
cluster of its own. Must not know: how members are found.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Mapping

from anvil_site.configuration.options import Options
from anvil_site.node.state.primary_store import find_layout
from dataplane.contracts import Peer
from gossip.addresses import known_addresses
from gossip.view import SeenMember, View

OnPeers = Callable[[Mapping[str, Peer]], None]


def must_wait(options: Options) -> str:
    """Why the node is not ready before it has reached another one; "" where it may be alone.

    It may where it was told of none, is the first, or has been a member before: a cluster that was switched off as a
    whole has to come up again, in whatever order.
    """
    is_told = options.bootstrap_addrs or options.cluster_dns_name or options.cluster_kubernetes_selector
    if options.cluster_secret is None or not is_told or options.init_cluster:
        return ""
    if find_layout(options.storage_paths).known_members.exists():
        return ""
    return "the node has not reached its cluster yet"


def unheard(options: Options) -> str:
    """Why a worker is not ready before it was told who lives: it would look for shards in vain."""
    return must_wait(options) or (
        "" if options.cluster_secret is None else "the steward has not reported the cluster members yet"
    )


class Membership:
    """Alone until `show` says otherwise."""

    def __init__(self, waiting: str = "") -> None:
        """`waiting`: why the node must not serve before the first view comes."""
        self.waiting = waiting
        self.peers: Mapping[str, Peer] = {}
        self.states: Mapping[str, int] = {"alive": 1}
        """How many members are in each state, the node itself too."""
        self.apart = 0
        """How many nodes of the region live and are not reached."""
        self._listeners: list[OnPeers] = []
        self._heard = False

    def subscribe(self, on_peers: OnPeers) -> None:
        """`on_peers` gets the nodes of the same region but this one, by their ids: with the first view, which says
        whether there are any, and whenever they change."""
        self._listeners.append(on_peers)
        if self._heard:
            on_peers(self.peers)

    def alive(self) -> int:
        return self.states.get("alive", 0)

    def show(self, view: View) -> None:
        self.waiting = view.waiting
        self.states = Counter(member.state for member in view.members)
        self.apart = len(view.apart)
        region = view.me.region
        peers = {
            member.node_id: _peer(member)
            for member in view.members[1:]
            if member.region == region and member.is_present
        }
        if peers != self.peers or not self._heard:
            self.peers, self._heard = peers, True
            for tell in self._listeners:
                tell(peers)


def _peer(member: SeenMember) -> Peer:
    """Shards go over TCP to the port that gossip has for UDP."""
    addresses = tuple((address.host, address.port) for address in known_addresses(member.addresses))
    return Peer(member.node_id, addresses, suspect=member.state == "suspect")
