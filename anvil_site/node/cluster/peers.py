"""Sets up the client and server for shard transfers between nodes. Both exist only if CLUSTER_SECRET is set."""

from __future__ import annotations

import os
import socket
from collections.abc import Callable, Mapping

from anvil_http.limits import ListenerLimits
from anvil_http.multiplexer import MuxProtocol, mux_protocol
from anvil_site.node.cluster.live_secrets import LiveSecrets
from anvil_site.node.processes.running_node import RunningNode
from dataplane.contracts.storage import Peer
from dataplane.jobs.cleanup.expire_spool import EXPIRE_AFTER_SECONDS
from dataplane.runtime.batch_memory import MemoryShares
from dataplane.transport.local import LocalTransport
from dataplane.transport.peers.auth import PeerKeys
from dataplane.transport.peers.link import PeerSession
from dataplane.transport.peers.server import PeerServer
from dataplane.transport.region import RegionTransport

PeersCallback = Callable[[Mapping[str, Peer]], None]

_KEEPALIVE_OPTIONS = {socket.TCP_KEEPIDLE: 30, socket.TCP_KEEPINTVL: 10, socket.TCP_KEEPCNT: 3}
"""TCP keepalive settings that detect a dead host after a minute, so that its unfinished writes are discarded."""


def region_transport(secrets: LiveSecrets, node: RunningNode, own: LocalTransport) -> RegionTransport | None:
    """Create the transport to the region's stores, or return None for a standalone node.

    Call this in the event loop that will use it.
    """
    if not secrets.accepted:
        return None
    session = PeerSession(PeerKeys(secrets.accepted), node.node_id)
    secrets.subscribe(session.set_secrets, session.is_draining)
    return RegionTransport(own, session)


def peer_application(secrets: LiveSecrets, node: RunningNode, own: LocalTransport, transfer_bytes: int) -> PeerServer:
    """Create the server for peers' shard requests."""
    keys = PeerKeys(secrets.accepted)
    secrets.subscribe(keys.replace)
    memory_bytes = MemoryShares(transfer_bytes).peer_bytes
    return PeerServer(own, keys, node.node_id, memory_bytes=memory_bytes, step_seconds=EXPIRE_AFTER_SECONDS)


def peer_protocol(limits: ListenerLimits, listening_fd: int, server: PeerServer) -> type[MuxProtocol]:
    """Return the protocol class for the peer port, and enable TCP keepalive on its socket to detect dead hosts.

    It has the API's connection limit but its own body timeout, because a shard write stays open while its client
    uploads slowly.
    """
    with socket.socket(fileno=os.dup(listening_fd)) as listening:
        listening.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
        for name, value in _KEEPALIVE_OPTIONS.items():
            listening.setsockopt(socket.IPPROTO_TCP, name, value)
    bounds = ListenerLimits(max_connections=limits.max_connections, body_stall_seconds=EXPIRE_AFTER_SECONDS)
    return mux_protocol(bounds, upgrade=server.upgrade)
