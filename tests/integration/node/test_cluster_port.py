"""The port for peers: one number for gossip and for shards, and what peers are told of it."""

from __future__ import annotations

import socket

import pytest

from anvil_site.node.cluster.cluster_port import open_cluster_port
from anvil_site.node.processes.sockets import BindFailed
from gossip.addresses import ClusterAddress
from tests.support.ports import free_ports

ANY_PORT = ClusterAddress("ip4", "127.0.0.1", 0)


def test_both_sockets_have_the_number_that_peers_are_told() -> None:
    port = open_cluster_port(ANY_PORT, ())
    with port.shards.socket, port.gossip:
        assert port.gossip.getsockname() == port.shards.socket.getsockname()
        assert port.told == (ClusterAddress("ip4", "127.0.0.1", port.shards.address.port),)


def test_a_number_that_gossip_cannot_have_is_refused_with_the_option() -> None:
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as other:
        other.bind(("127.0.0.1", *free_ports(1)))  # The number must be free for TCP.
        taken = ClusterAddress("ip4", "127.0.0.1", other.getsockname()[1])
        with pytest.raises(BindFailed, match=f"CLUSTER_LISTEN_ADDR {taken}.*UDP and TCP"):
            open_cluster_port(taken, ())


def test_public_addresses_are_told_as_given_and_a_wildcard_never() -> None:
    public = ClusterAddress("dns4", "anvil2", 7444)
    everywhere = ClusterAddress("ip4", "0.0.0.0", 0)
    for given in ((public,), ()):
        port = open_cluster_port(everywhere, given)
        with port.shards.socket, port.gossip:
            assert port.told == given or not port.told[0].is_wildcard
