"""`make cluster`: nodes on one machine for whoever wants to try a cluster; and the traces of what they do together."""

from __future__ import annotations

import os
import subprocess
from pathlib import Path

import pytest

from anvil_durability.cluster.certificates import remaining_validity
from anvil_durability.cluster.database.requirements import missing_programs
from anvil_durability.cluster.membership import ClusterFiles
from anvil_durability.storage_layout import StorageLayout
from anvil_site.configuration.option_sources import load_options
from anvil_site.local_cluster import LocalClusterNode, SharedDatabaseCluster, choose_cluster
from tests.support.cluster.enrollment import EXPIRED, app_at, reissue, s3_client
from tests.support.node_process import PRESENT, is_alive, node_environment
from tests.support.process_tree import children_of
from tests.support.programs.local_cluster import free_port_block, local_cluster
from tests.support.programs.otlp_spans import collector, endpoint, spans
from tests.support.programs.webhook_receiver import Receiver
from tests.support.s3_node import App
from tests.support.waiting import wait_until

pytestmark = [pytest.mark.long, pytest.mark.slow]

NODES = 2


def test_every_node_serves_immediately_and_a_put_produces_one_trace(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    with collector() as receiver:
        for name, value in endpoint(receiver).items():
            monkeypatch.setenv(name, value)
        with local_cluster(tmp_path / "cluster", NODES) as cluster:
            assert str(cluster.directory / "credentials.env") in cluster.said
            assert "the cluster does not survive its loss" in cluster.said
            given = cluster.credentials
            urls = [f"http://127.0.0.1:{port}" for port in cluster.ports]
            assert all(url in cluster.said for url in urls)
            assert given["AWS_ENDPOINT_URL"] == urls[0]
            one, two = (
                App(url, given["AWS_REGION"], given["AWS_ACCESS_KEY_ID"], given["AWS_SECRET_ACCESS_KEY"])
                for url in urls
            )
            one.s3().create_bucket(Bucket="photos")
            two.s3().put_object(Bucket="photos", Key="small", Body=b"seen by both")
            assert one.s3().get_object(Bucket="photos", Key="small")["Body"].read() == b"seen by both"
            trace = wait_until(lambda: traced_put(one, receiver), "a PUT writes to all nodes", pause_seconds=0.2)
            started = children_of(cluster.process.pid)
            assert cluster.interrupt() == 0
            assert len(started) == NODES + 1
            assert not any(map(is_alive, started)), "the nodes and their database"
        is_whole(trace, receiver)


def test_a_shared_database_is_chosen_if_one_exists_or_programs_are_missing(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "old" / "postgres").mkdir(parents=True)
    assert isinstance(choose_cluster(tmp_path / "old", 3, 50051, shared_database=False), SharedDatabaseCluster)
    monkeypatch.setenv("PATH", str(tmp_path))
    assert isinstance(choose_cluster(tmp_path / "new", 3, 50051, shared_database=False), SharedDatabaseCluster)


@pytest.mark.timeout(1800)
@pytest.mark.skipif(bool(missing_programs()), reason="etcd or Patroni is not installed")
def test_a_replicated_cluster_restarts_and_grows_after_all_certificates_have_expired(tmp_path: Path) -> None:
    directory, body = tmp_path / "cluster", os.urandom(1 << 20)
    first_port = free_port_block(4)
    with local_cluster(directory, 3, shared_database=False, first_port=first_port) as cluster:
        assert "the cluster survives the loss of any one node" in cluster.said
        s3_client(cluster.ports[1], cluster.credentials).create_bucket(Bucket="photos")
        s3_client(cluster.ports[2], cluster.credentials).put_object(Bucket="photos", Key="large", Body=body)
        # The first node started alone, and must now refuse to keep the only copy.
        for number in ("2", "3"):
            command = PRESENT.command("admin", "stores", "set-read-only", number, "--on")
            subprocess.run(command, env=node_environment() | {"STORAGE_PATH": str(directory / "anvil1")}, check=True)
        first = app_at(cluster.ports[0], cluster.credentials)
        wait_until(
            lambda: b"1 of the 2 needed" in first.raw("PUT", "/photos/alone", body=body[:100_000]).body,
            "a write without redundancy is refused",
            pause_seconds=1,
        )
    members = [ClusterFiles(StorageLayout(directory / f"anvil{number}")) for number in (1, 2, 3)]
    for files in members:
        reissue(files, members[0], EXPIRED)
    with local_cluster(directory, 4, shared_database=False, first_port=first_port) as cluster:
        response = s3_client(cluster.ports[3], cluster.credentials).get_object(Bucket="photos", Key="large")
        assert response["Body"].read() == body
        wait_until(
            lambda: all(remaining_validity(files.certificate).days > 20 for files in members),
            "the provisional certificates are replaced",
            pause_seconds=0.5,
        )


def test_added_options_survive_the_next_start(tmp_path: Path) -> None:
    node = LocalClusterNode("anvil1", tmp_path, (1, 2, 3))
    node.write_options({"CELL": "old"})
    node.env_file.write_text(node.env_file.read_text() + "OPERATOR_TENANT=ops\nWORKERS=3\n")
    node.write_options({"CELL": "new"})
    options = load_options({"ENV_FILE": str(node.env_file)})
    assert (options.cell, options.operator_tenant, options.workers) == ("new", "ops", 3)


def traced_put(app: App, receiver: Receiver) -> str:
    """Puts once more, for a node that has just started may not know all others; the trace of a PUT that reached all."""
    assert app.raw("PUT", "/photos/large", body=bytes(1 << 20)).status == 200
    nodes: dict[str, set[str]] = {}
    for span in spans(receiver):
        if span.name == "write shards":
            nodes.setdefault(span.trace, set()).add(span.node)
    return next((trace for trace, found in nodes.items() if len(found) == NODES), "")


def is_whole(trace: str, receiver: Receiver) -> None:
    """All nodes have ended, and sent their last spans before."""
    found = {span.id: span for span in spans(receiver) if span.trace == trace}
    assert [span.name for span in found.values() if not span.parent] == ["PutObject"]
    assert all(span.parent in found for span in found.values() if span.parent)
    names = [span.name for span in found.values()]
    assert names.count("peer /shards/write") == NODES - 1
    assert any(name.startswith("metadata ") for name in names)
