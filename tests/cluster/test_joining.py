"""A cluster grows as the operational guide says: by a node that is told an address, by one that is not, by a region."""

from __future__ import annotations

import json
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from urllib.parse import urlsplit

import psycopg
import pytest

from tests.support.cluster.cluster import Cluster, empty_cluster
from tests.support.cluster.member import Member
from tests.support.cluster.network import why_not_isolated
from tests.support.crashes.crash_load import content
from tests.support.node_process import ROOT, node_environment
from tests.support.waiting import wait_until

pytestmark = [
    pytest.mark.slow,
    pytest.mark.skipif(bool(why_not_isolated()), reason=f"names and ports of the guide: {why_not_isolated()}"),
]

JOIN_SECONDS = 120.0
MERGE_SECONDS = 240.0
"""Each node that has met others tries one more address every half minute."""
GUIDE = {
    "BOOTSTRAP_ADDRS": "/dns4/anvil1/udp/7443/quic-v1",
    "GRPC_BIND_ADDR": "0.0.0.0:50052",
    "QUIC_BIND_ADDR": "/ip4/0.0.0.0/udp/7444/quic-v1",
    "PUBLIC_ADDRS": "/dns4/anvil2/udp/7444/quic-v1",
    # What the harness would say instead.
    "API_LISTEN_ADDR": "",
    "ADMIN_LISTEN_ADDR": "",
    "CLUSTER_LISTEN_ADDR": "",
}


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    """Its first node, alone."""
    with empty_cluster(tmp_path_factory.mktemp("joining") / "cluster", migrated=True) as cluster:
        first = cluster.add({"ENABLE_MDNS": "true"})
        first.start("--init-cluster")
        first.wait_ready()
        cluster.make_first_app()
        yield cluster


def alive(member: Member) -> set[str]:
    shown = json.loads(member.node.command("cluster_status", "--format", "json", check=False).stdout)
    return {row["node_id"] for row in shown["members"] if row["state"] == "alive"}


@pytest.mark.long
def test_a_node_joins_and_takes_part_in_storage(cluster: Cluster) -> None:
    [first] = cluster.members
    second = cluster.add(GUIDE)
    second.url = f"http://{second.host.address}:50052"
    second.options["PUBLIC_API_ADDR"] = second.url
    second.access = first.access
    with cluster.network.cut([second.host], [first.host]):
        second.start()
        wait_until(lambda: second.is_answering("/"), "it runs")
        status, document = second.node.get("/ready")
        assert (status, json.loads(document)["checks"]["members"]["ok"]) == (503, False)
    second.wait_ready()
    both = {member.node.description["node_id"] for member in cluster.members}
    for member in cluster.members:
        wait_until(lambda member=member: alive(member) == both, f"{member.host.name} knows both", JOIN_SECONDS)

    body = content("large", 300_000)
    assert first.app.raw("PUT", "/shared").status == 200
    assert first.app.raw("PUT", "/shared/large", body=body).status == 200
    assert first.shards and second.shards
    assert second.app.raw("GET", "/shared/large").body == body
    first.kill()
    assert second.app.raw("GET", "/shared/large").body == body
    first.start()
    first.wait_ready()


@pytest.mark.long
def test_a_node_that_is_told_no_address_finds_the_others(cluster: Cluster) -> None:
    first = cluster.members[0]
    with cluster.one_more({"ENABLE_MDNS": "true"}) as new:
        new.start()
        new.wait_ready()
        both = {first.node.description["node_id"], new.node.description["node_id"]}
        for member in (first, new):
            wait_until(lambda member=member: both <= alive(member), f"{member.host.name} knows both", JOIN_SECONDS)


@pytest.mark.long
def test_two_halves_that_formed_apart_say_so_and_become_one(tmp_path: Path) -> None:
    """Nobody is told an address: all that they share is the databases."""
    seen_often = {"REPAIR_GRACE_SECONDS": "20"}
    with empty_cluster(tmp_path / "cluster", options=seen_often, migrated=True) as cluster:
        members = [cluster.add() for _ in range(4)]
        halves = members[:2], members[2:]
        with cluster.network.cut(*([member.host for member in half] for half in halves)):
            for member in members:
                member.start()
            for member in members:
                member.wait_ready()
            for half in halves:
                for member in half:
                    wait_until(lambda member=member: len(member.sees()) == 2, "the half is one", JOIN_SECONDS)
            first, far = members[0].node, members[2]
            wait_until(lambda: b"unreachable: 2 more" in first.get("/health")[1], "it misses the others")
            said = first.command("cluster", "status", check=False).stdout
            assert f"is running but unreachable from this one at {far.cluster_address}" in said
        for member in members:
            wait_until(lambda member=member: len(member.sees()) == 4, "all are one cluster", MERGE_SECONDS)
        wait_until(lambda: b"unreachable" not in first.get("/health")[1], "none is missed")


@pytest.mark.long
def test_a_region_is_added(cluster: Cluster) -> None:
    first = cluster.members[0]
    url = urlsplit(cluster.databases.regional_url)._replace(path="/anvil_europe").geturl()
    with psycopg.connect(cluster.databases.global_url, autocommit=True) as connection:
        connection.execute("CREATE DATABASE anvil_europe")
    europe = {"REGIONAL_DATABASE_URL": url, "REGION": "europe", "BOOTSTRAP_ADDRS": first.cluster_address}
    with cluster.one_more(europe) as new:
        migrate = [sys.executable, str(ROOT / "manage.py"), "migrate", "--database", "regional"]
        environ = {**node_environment(), **new.options, "STORAGE_PATH": str(new.directory)}
        subprocess.run(migrate, env=environ, check=True, capture_output=True, timeout=120)
        first.node.command("admin", "regions", "create", "--name", "europe")
        new.start()
        new.wait_ready()
        assert {region["name"] for region in first.anvil("regions_list")} == {"us-east-1", "europe"}
        body = content("european", 100_000)
        assert new.app.raw("PUT", "/european").status == 200
        assert new.app.raw("PUT", "/european/key", body=body).status == 200
        assert new.app.raw("GET", "/european/key").body == body
        assert new.shards and not set(first.shards) & set(new.shards)
        wait_until(lambda: first.app.raw("GET", "/european/key").body == body, "the first region forwards")
