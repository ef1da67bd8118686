"""The procedures of docs/security/keys.md, on three database nodes that serve clients."""

from __future__ import annotations

import http.client
import json
import os
import socket
import ssl
from contextlib import closing, suppress
from functools import partial
from typing import Any

import pytest

from anvil_durability.cluster.authority import AuthorityState, Phase
from anvil_durability.cluster.database.clients import HttpsClient, ServiceError
from anvil_durability.cluster.database.requirements import missing_programs
from anvil_durability.cluster.database.routing.tunnel import TlsContexts
from anvil_durability.cluster.database.state import DatabaseFiles
from anvil_durability.cluster.membership import ClusterFiles, require_membership
from anvil_durability.node_state.primary_store import find_layout
from tests.cluster.test_database_lifecycle import Cluster, Node, eventually
from tests.cluster.test_database_lifecycle import cluster as cluster  # noqa: PLC0414
from tests.support.cluster.failover_clients import repeating
from tests.support.manual.blocks import shell_block
from tests.support.waiting import wait_until

pytestmark = [
    pytest.mark.long,
    pytest.mark.timeout(1800),
    pytest.mark.skipif(bool(missing_programs()), reason="etcd or Patroni is not installed"),
]

SERVICES = {"postgres", "patroni", "etcd_client", "etcd_peer"}


def files_of(node: Node) -> ClusterFiles:
    return ClusterFiles(find_layout(node.stores))


def services_open_to(context: ssl.SSLContext, nodes: list[Node]) -> set[str]:
    """Return the services that answer a client with the context's certificate on any of the nodes."""
    found = set()
    for files in map(files_of, nodes):
        member = require_membership(files.layout).node
        context.load_verify_locations(files.ca_certificate)
        for service in SERVICES:
            with (
                suppress(ssl.SSLError, ConnectionError),
                socket.create_connection((member.address, getattr(member, f"{service}_port")), 30) as plain,
                context.wrap_socket(plain, server_hostname=member.address) as connection,
            ):
                tunnel = json.dumps({"name": member.name, "service": "report"}).encode() + b"\n"
                connection.sendall(tunnel if service == "postgres" else b"GET /version HTTP/1.0\r\n\r\n")
                if connection.recv(4096):
                    found.add(service)
    return found


def gossip_states(node: Node) -> list[str]:
    return [each["state"] for each in json.loads(node.run("cluster", "status", "--format=json").stdout)["members"]]


def write_and_read(s3: Any, key: str, size: int) -> None:
    s3.put_object(Bucket="photos", Key=key, Body=(body := os.urandom(size)))
    assert s3.get_object(Bucket="photos", Key=key)["Body"].read() == body


def check_that_patroni_refuses_changes(tls: TlsContexts, node: Node) -> None:
    member = require_membership(files_of(node).layout).node
    with (
        closing(HttpsClient(tls, member.address, member.patroni_port, 30)) as patroni,
        pytest.raises(ServiceError, match=f"HTTP {http.client.UNAUTHORIZED:d}"),
    ):
        patroni.call("/reload", {})


def test_a_removed_node_is_refused_and_the_authority_is_replaced_under_load(cluster: Cluster) -> None:
    *nodes, removed = cluster.nodes
    first, second, third = nodes
    cluster.form()
    cluster.join(removed)
    cluster.check(removed)
    eventually(lambda: gossip_states(first) == ["alive"] * 4, "all nodes gossip")
    outsider, former = TlsContexts(files_of(removed)), TlsContexts(files_of(third))
    assert services_open_to(outsider.client, nodes) == SERVICES

    with repeating({"client": partial(write_and_read, cluster.s3(second), "small", 100)}):
        first.command(f"anvil cluster remove {removed.name}")
        wait_until(lambda: services_open_to(outsider.client, nodes) == {"patroni"}, "it is refused", pause_seconds=1)
        check_that_patroni_refuses_changes(outsider, first)
        eventually(lambda: not DatabaseFiles(files_of(removed).layout).available.exists(), "its tunnels are closed")
        wait_until(lambda: "left" in gossip_states(first), "gossip drops the running node", pause_seconds=1)
        eventually(lambda: "node4 was removed and still runs" in first.run("cluster", "status").stdout, "a warning")
        eventually(lambda: "was removed from its cluster" in removed.run("cluster", "status").stdout, "the reason")
        removed.stop()

    rotate, primary = shell_block("security/keys.md", "rotate-ca").strip(), first.status.primary
    with repeating({node.name: partial(write_and_read, cluster.s3(node), node.name, 300_000) for node in nodes[:2]}):
        assert "repeat the command" in second.command(f"{rotate} --wait 0", 1)
        assert AuthorityState.load(files_of(first)).phase == Phase.TRUST_BOTH
        assert "is being replaced" in first.command("anvil cluster status", 1)
        assert "Step 1" not in third.command(rotate)
    assert first.status.primary == primary
    assert services_open_to(outsider.client, nodes) == services_open_to(former.client, nodes) == set()
    assert services_open_to(TlsContexts(files_of(third)).client, nodes) == SERVICES
    assert "was removed from its cluster" in removed.command("anvil serve", 1)

    next(node for node in nodes if node.name == primary).kill()  # A failover needs new connections of every kind.
    cluster.check(next(node for node in nodes if node.name != primary))
