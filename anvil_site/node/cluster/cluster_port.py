"""Binds the cluster port: a UDP socket for gossip and a TCP socket for shards, with the same port number.

The supervisor binds both. The steward inherits the UDP socket, and the workers inherit the TCP socket.
"""

from __future__ import annotations

import errno
import socket
from collections.abc import Sequence
from dataclasses import dataclass

import ifaddr

from anvil_site.configuration.option_kinds import ListenAddress
from anvil_site.node.processes.sockets import BindFailed, BoundSocket, bind
from gossip.addresses import ClusterAddress, address_of

_VARIABLE = "CLUSTER_LISTEN_ADDR"
_TRIES = 20
"""The number of attempts to find an ephemeral port that is free for both UDP and TCP."""


@dataclass(frozen=True, slots=True)
class ClusterPort:
    shards: BoundSocket
    gossip: socket.socket
    told: tuple[ClusterAddress, ...]
    """The addresses advertised to peers, in order of preference."""


def open_cluster_port(listen: ClusterAddress, public: Sequence[ClusterAddress]) -> ClusterPort:
    """Bind the gossip and shard sockets. Raise `BindFailed` on failure."""
    for tries_left in reversed(range(_TRIES)):
        shards = bind(ListenAddress(listen.host, listen.port), _VARIABLE)
        port = shards.address.port
        try:
            gossip = _bind_udp(shards.socket, listen, port)
        except BindFailed as error:
            shards.socket.close()
            in_use = isinstance(error.__cause__, OSError) and error.__cause__.errno == errno.EADDRINUSE
            if not (in_use and listen.port == 0 and tries_left):
                raise
        else:
            return ClusterPort(shards, gossip, tuple(public) or _advertised_addresses(listen, port))
    raise AssertionError("the last try returns or raises")


def _bind_udp(tcp_socket: socket.socket, listen: ClusterAddress, port: int) -> socket.socket:
    gossip = socket.socket(tcp_socket.family, socket.SOCK_DGRAM)
    try:
        gossip.bind(tcp_socket.getsockname())
    except OSError as error:
        gossip.close()
        raise BindFailed(
            f"Cannot bind {_VARIABLE} {ClusterAddress(listen.kind, listen.host, port)}: {error.strerror}. Set "
            f"another port in {_VARIABLE}; it must be free for UDP and TCP."
        ) from error
    gossip.set_inheritable(True)
    return gossip


def _advertised_addresses(listen: ClusterAddress, port: int) -> tuple[ClusterAddress, ...]:
    if not listen.is_wildcard:
        return (ClusterAddress(listen.kind, listen.host, port),)
    return (address_of(_own_address(socket.AF_INET6 if listen.kind == "ip6" else socket.AF_INET), port),)


def _own_address(family: socket.AddressFamily) -> str:
    """Return the source address of the default route, or that of the first interface if there is no route."""
    # These addresses are reserved for documentation (RFC 5737, RFC 3849).
    remote_address = {socket.AF_INET: "192.0.2.1", socket.AF_INET6: "2001:db8::1"}[family]
    with socket.socket(family, socket.SOCK_DGRAM) as probe:
        try:
            probe.connect((remote_address, 9))  # Connecting a UDP socket sends nothing.
            return str(probe.getsockname()[0])
        except OSError:
            pass
    loopback = "::1" if family == socket.AF_INET6 else "127.0.0.1"
    version = 6 if family == socket.AF_INET6 else 4
    for adapter in ifaddr.get_adapters():
        for address in adapter.ips:
            ip = address.ip if isinstance(address.ip, str) else address.ip[0]
            if address.is_IPv4 == (version == 4) and ip != loopback and not ip.startswith("fe80:"):
                return ip
    return loopback
