"""Runs named diagnostic functions on any node of the region, through the peer protocol.

The calls have their own connections, so that a long or failed one does not make reads and writes avoid the peer.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Mapping
from typing import Any

from anvil_site.node.cluster.live_secrets import LiveSecrets
from dataplane.contracts.storage import Peer
from dataplane.transport.base import ShardFailure
from dataplane.transport.peers.auth import PeerKeys
from dataplane.transport.peers.link import PeerFailed, PeerLink, PeerSession
from dataplane.transport.peers.messages import CALL


class NodeCallFailed(Exception):
    """The node is unreachable, or the function failed there."""


class NodeCalls:
    def __init__(self, node_id: str, secrets: LiveSecrets) -> None:
        self.node_id = node_id
        self.functions: dict[str, Callable[..., Awaitable[Any]]] = {}
        """The functions that this node serves. Their arguments and results are JSON values."""
        self._links: dict[str, PeerLink] = {}
        self._session: PeerSession | None = None
        if secrets.accepted:
            self._session = PeerSession(PeerKeys(secrets.accepted), node_id)
            secrets.subscribe(self._session.set_secrets, self._session.is_draining)

    async def close(self) -> None:
        self.set_peers({})
        if self._session is not None:
            await self._session.close()

    def set_peers(self, peers: Mapping[str, Peer]) -> None:
        for node_id in self._links.keys() - peers.keys():
            self._links.pop(node_id).shorten_timeouts()
        for node_id, peer in peers.items():
            if node_id in self._links:
                self._links[node_id].peer = peer
            elif self._session is not None and peer.addresses:
                self._links[node_id] = PeerLink(self._session, peer, lambda *_: None)

    async def call(self, node_id: str, function: str, *arguments: Any, padding: bytes = b"") -> Any:
        """Return the function's result. The peer discards `padding`. Raises `NodeCallFailed`."""
        request = {"function": function, "arguments": arguments}
        if node_id == self.node_id:
            response = await self.serve(request)
        elif node_id not in self._links:
            raise NodeCallFailed(f"the node {node_id} is down or unreachable")
        else:
            try:
                response = (await self._links[node_id].request(CALL, request, [padding])).description
            except PeerFailed as error:
                raise NodeCallFailed(str(error)) from error
        if "error" in response:
            raise NodeCallFailed(response["error"])
        return response["result"]

    async def serve(self, request: Mapping[str, Any]) -> Mapping[str, Any]:
        function = self.functions.get(request["function"])
        if function is None:
            return {"error": f"the node {self.node_id} does not support {request['function']!r}; upgrade it"}
        try:
            return {"result": await function(*request["arguments"])}
        except (NodeCallFailed, ShardFailure, OSError) as error:
            return {"error": str(error)}
