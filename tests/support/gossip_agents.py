"""Runs gossip agents in the test process, each with its own loopback UDP socket."""

from __future__ import annotations

import asyncio
import contextlib
import socket
from collections.abc import Sequence

from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey

from gossip.addresses import ClusterAddress
from gossip.agent import GossipAgent, JoinSettings
from gossip.cluster_secret import derive
from gossip.core.metadata import MemberMetadata
from gossip.identity import NodeKey, format_node_id
from gossip.view import MembershipView
from tests.support.waiting import until

SECRET = "a secret that the nodes of a cluster share"


class AgentProcess:
    """An agent as a node runs it. `view` is the last one it showed."""

    def __init__(self, *secrets: str, key: Ed25519PrivateKey | None = None) -> None:
        self.secrets = secrets or (SECRET,)
        self.key = key or Ed25519PrivateKey.generate()
        self.id = format_node_id(NodeKey(self.key).id)
        self.view: MembershipView | None = None
        self.heard: list[bytes] = []
        self.stop = asyncio.Event()

    def start(self, peers: Sequence[ClusterAddress] = (), *, must_join: bool = False) -> AgentProcess:
        udp = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        udp.bind(("127.0.0.1", 0))
        self.address = ClusterAddress("ip4", *udp.getsockname())
        secrets = [derive(secret) for secret in self.secrets]
        terms = JoinSettings(NodeKey(self.key), secrets, [lambda: tuple(peers)], must_join)
        self.agent = GossipAgent(terms, MemberMetadata((str(self.address),), "eu"), udp, self.show, self.heard.append)
        self.running = asyncio.create_task(self.agent.run(self.stop))
        return self

    def show(self, view: MembershipView) -> None:
        self.view = view

    def states(self) -> dict[str, str]:
        return {member.node_id: member.state for member in self.view.members} if self.view else {}

    def reaches(self, other: AgentProcess) -> bool:
        """Whether it believes the other alive where it is now."""
        assert self.view is not None
        return ("alive", (str(other.address),)) in [(member.state, member.addresses) for member in self.view.members]

    async def sees(self, state: str, *others: AgentProcess, seconds: float = 120.0) -> None:
        def all_are() -> bool:
            return all(self.states().get(other.id) == state for other in others)

        await until(all_are, f"{state} to {self.id}; it sees {self.states()}", seconds)

    async def leave(self) -> None:
        """As when a node is stopped in order."""
        self.stop.set()
        await self.running

    async def end(self) -> None:
        """Without a word to the others."""
        self.running.cancel()
        with contextlib.suppress(asyncio.CancelledError):
            await self.running
