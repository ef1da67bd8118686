"""The procedures of docs/security/keys.md on real nodes."""

from __future__ import annotations

import asyncio
import json
import os
import socket
import threading
import time
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager, suppress
from typing import Any

import pytest
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey

from anvil_durability.cluster.database.requirements import missing_programs
from anvil_durability.cluster.membership import ClusterFiles
from anvil_durability.node_state.primary_store import find_layout
from anvil_site.node.processes.running_node import read_running_node
from dataplane.contracts.storage import Peer
from dataplane.transport.peers.auth import PeerKeys
from dataplane.transport.peers.link import PeerFailed, PeerLink, PeerSession
from dataplane.transport.peers.messages import LENGTHS
from gossip.cluster_secret import derive
from gossip.identity import NodeKey
from gossip.transport.quic import MemberUnreachable, QuicEndpoint
from tests.cluster.test_database_lifecycle import Cluster, Node
from tests.cluster.test_database_lifecycle import cluster as cluster  # noqa: PLC0414
from tests.support.manual.blocks import shell_block

pytestmark = [
    pytest.mark.long,
    pytest.mark.timeout(1800),
    pytest.mark.skipif(bool(missing_programs()), reason="etcd or Patroni is not installed"),
]


def stored_secret(node: Node) -> str:
    return str(json.loads(ClusterFiles(find_layout(node.stores)).secrets.read_bytes())["CLUSTER_SECRET"])


async def accepting_services(node: Node, secret: str) -> list[str]:
    """Connect to the node as a peer with the secret, and return the services that accept it."""
    address, services = ("127.0.0.1", node.port + 2), []
    session = PeerSession(PeerKeys([secret]), "test")
    link = PeerLink(session, Peer(read_running_node(find_layout(node.stores)).node_id, (address,)), lambda *_: None)
    with suppress(PeerFailed):
        await link.request(LENGTHS, {"names": []})
        services.append("shards")
    link.shorten_timeouts()
    await session.close()
    key, udp = NodeKey(Ed25519PrivateKey.generate()), socket.socket(type=socket.SOCK_DGRAM)
    udp.bind(("127.0.0.1", 0))
    with closing(QuicEndpoint(key, [derive(secret)], on_datagram=lambda *_: None, on_exchange=lambda *_: None)) as port:
        await port.open(udp)
        while True:
            try:
                await port.dial(address)
            except MemberUnreachable as error:
                if "rejected" in str(error):  # Otherwise the steward is starting or busy.
                    return services
            else:
                return [*services, "gossip"]


def check_replaced(nodes: Sequence[Node], old: str) -> None:
    for node in nodes:
        assert asyncio.run(accepting_services(node, stored_secret(nodes[0]))) == ["shards", "gossip"], node.name
        assert asyncio.run(accepting_services(node, old)) == [], node.name


@contextmanager
def running_client(clients: Sequence[Any]) -> Iterator[None]:
    """Write through each node and read through the next, without retries. Any error fails the test."""
    stop, durations = threading.Event(), list[float]()

    def work() -> None:
        while not stop.wait(0.1):
            count, body, began = len(durations), os.urandom(2 << 20), time.monotonic()
            place = {"Bucket": "photos", "Key": f"load-{count % 20}"}
            clients[count % len(clients)].put_object(**place, Body=body)
            assert clients[(count + 1) % len(clients)].get_object(**place)["Body"].read() == body
            durations.append(time.monotonic() - began)

    with ThreadPoolExecutor(1) as pool:
        working, began = pool.submit(work), time.monotonic()
        try:
            yield
        finally:
            stop.set()
        working.result()
    print(f"{len(durations)} writes and reads in {time.monotonic() - began:.0f} s; longest: {max(durations):.1f} s")


def test_the_secret_is_replaced_under_load_and_while_a_node_is_down(cluster: Cluster) -> None:
    first, second, third, _ = cluster.nodes
    nodes, command = cluster.nodes[:3], shell_block("security/keys.md", "rotate-secret", {})
    cluster.form()
    for node in nodes:
        cluster.check(node, 1 << 20)
    old = stored_secret(first)
    with running_client([cluster.s3(node) for node in nodes]):
        second.command(command)
        check_replaced(nodes, old)

    old = stored_secret(first)
    assert "node3 is running" in first.command(f"{command} --skip node3", 1)
    third.stop()
    assert "node3 to accept the new secret" in first.command(f"{command} --wait 0", 1)
    assert "cluster secret is unfinished" in first.command("anvil cluster status", 1)
    cluster.check(first, 1 << 20)
    with running_client([cluster.s3(first), cluster.s3(second)]):
        assert "Resuming" in second.command(f"{command} --skip node3")
    third.environment["CLUSTER_SECRET"] = old
    third.start("serve")
    third.wait_until_ready()
    check_replaced(nodes, old)
    cluster.check(third, 1 << 20)
    assert not any(secret in node.log.read_text() for node in nodes for secret in (old, stored_secret(first)))
