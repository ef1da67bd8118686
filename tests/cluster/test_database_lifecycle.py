"""The procedures of docs/operate/nodes.md. Network faults are in proof_of_production_cluster.py."""

from __future__ import annotations

import hashlib
import http.client
import json
import os
import shlex
import shutil
import signal
import socket
import ssl
import subprocess
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing
from pathlib import Path
from typing import Any

import psutil
import psycopg
import pytest
from botocore.exceptions import BotoCoreError, ClientError

from anvil_durability.cluster.certificates import CertificateAuthority, load_key
from anvil_durability.cluster.database.requirements import missing_programs
from anvil_durability.cluster.database.routing.tunnel import TlsContexts
from anvil_durability.cluster.database.state import DatabaseFiles
from anvil_durability.cluster.database.status import ClusterDatabaseStatus, read_cluster_database_status
from anvil_durability.cluster.membership import ClusterFiles, require_membership
from anvil_durability.databases.binaries import MAJOR_VERSION, OPTION, find_old_binaries
from anvil_durability.databases.mirrors.status import read_database_status
from anvil_durability.databases.postgres import data_version, socket_url
from anvil_durability.durable_files import write_private
from anvil_durability.node_state.primary_store import find_layout
from tests.faults.kill_cases import REPLICATION_POINTS
from tests.support.cluster.enrollment import s3_client
from tests.support.cluster.loopback_machine import Machine
from tests.support.manual.blocks import shell_block
from tests.support.node_process import READY_SECONDS, is_alive, read_credentials
from tests.support.programs.local_cluster import PORTS_APART, free_port_block
from tests.support.store_copies import delete_table_file, replace_with_plain_copy, store_contents
from tests.support.waiting import wait_until

pytestmark = [
    pytest.mark.long,
    pytest.mark.timeout(1800),
    pytest.mark.skipif(bool(missing_programs()), reason="etcd or Patroni is not installed"),
]


def eventually(condition: Callable[[], Any], what: str) -> Any:
    return wait_until(condition, what, READY_SECONDS, 0.5)


class Node(Machine):
    @property
    def name(self) -> str:
        return self.log.stem

    @property
    def status(self) -> ClusterDatabaseStatus:
        return read_cluster_database_status(find_layout(self.stores)) or ClusterDatabaseStatus(None, ())

    def probe(self, path: str) -> int:
        with closing(http.client.HTTPConnection(self.address, self.port)) as connection:
            connection.request("GET", path)
            return connection.getresponse().status

    def has_mirror(self) -> bool:
        status = read_database_status(find_layout(self.stores))
        return status is not None and status.current_mirrors > 0

    def command(self, line: str, expected_status: int = 0) -> str:
        result = self.run(*shlex.split(line)[1:])
        assert result.returncode == expected_status, result.stdout + result.stderr
        return result.stdout + result.stderr

    def descendants(self) -> list[psutil.Process]:
        assert self.process is not None
        return list(psutil.Process(self.process.pid).children(recursive=True))

    def kill(self) -> None:
        """Kill only the supervisor, and check that no process outlives it."""
        if self.process is not None and self.process.poll() is None:
            descendants = self.descendants()
            self.process.kill()
            self.process.wait()
            wait_until(
                lambda: not any(is_alive(each.pid) for each in descendants), "all processes end", pause_seconds=0.2
            )


class Cluster:
    def __init__(self, directory: Path) -> None:
        port = free_port_block(4)
        self.nodes = [Node(directory / f"node{n + 1}", port + n * PORTS_APART, 1 if n else 3) for n in range(4)]
        self._tokens = [f"--token-file={directory / node.name}.token" for node in self.nodes[1:]]
        self._objects: dict[str, bytes] = {}

    def initialize(self) -> None:
        first = self.nodes[0]
        first.start("cluster", "init", "--name=node1", *self._tokens, *first.flags)
        first.wait_until_ready()
        self._credentials = read_credentials(first.stores[0] / "credentials.env")
        self.s3(first).create_bucket(Bucket="photos")
        self.check(first)

    def join(self, node: Node) -> None:
        node.start("cluster", "join", f"--name={node.name}", self._tokens[self.nodes.index(node) - 1], *node.flags)

    def form(self) -> None:
        self.initialize()
        for node in self.nodes[1:3]:
            self.join(node)
        self.settle(*self.nodes[:3])

    def settle(self, *nodes: Node) -> None:
        for node in nodes:
            node.wait_until_ready()
        eventually(lambda: all(node.tolerates_a_failure() for node in nodes), "the database tolerates a failure")

    def s3(self, node: Node) -> Any:
        return s3_client(node.port, self._credentials)

    def check(self, node: Node, size: int = 100) -> None:
        """Wait until the node accepts a write, and read all acknowledged objects."""
        s3, key, body = self.s3(node), str(len(self._objects)), os.urandom(size)

        def write() -> bool:
            try:
                return bool(s3.put_object(Bucket="photos", Key=key, Body=body))
            except BotoCoreError, ClientError:
                return False

        eventually(write, f"{node.name} accepts a write")
        self._objects[key] = body
        self.read(node)

    def read(self, node: Node) -> None:
        s3 = self.s3(node)
        assert {key: s3.get_object(Bucket="photos", Key=key)["Body"].read() for key in self._objects} == self._objects


@pytest.fixture
def cluster(tmp_path: Path) -> Iterator[Cluster]:
    cluster = Cluster(tmp_path)
    with ExitStack() as stack:
        for node in cluster.nodes:
            stack.callback(node.kill)
        yield cluster


def test_a_single_node_survives_drive_loss_after_a_second_joins_and_leaves(cluster: Cluster) -> None:
    first, second = cluster.nodes[:2]
    first.environment["ANVIL_FAILPOINTS"] = f"{REPLICATION_POINTS[0]}=kill"
    cluster.initialize()
    assert first.has_mirror()
    assert "only on node1" in first.status.not_survived[0]
    cluster.join(second)
    for following in (f"{REPLICATION_POINTS[1]}=kill", ""):
        assert first.process is not None
        assert first.process.wait(READY_SECONDS) == -signal.SIGKILL
        first.environment["ANVIL_FAILPOINTS"] = following
        first.start("serve")
    second.wait_until_ready()
    eventually(lambda: any(member.is_synchronous for member in first.status.members), "the standby confirms commits")
    assert "no automatic failover" in first.status.not_survived[0]
    cluster.check(second)

    second.kill()
    for _ in range(3):  # The first write may begin before Patroni gives up the standby.
        with pytest.raises(ClientError, match="ServiceUnavailable") as refusal:
            cluster.s3(first).put_object(Bucket="photos", Key="alone", Body=b"small")
    assert "Too few copies of the database" in str(refusal.value)
    cluster.read(first)
    cluster.s3(first).delete_object(Bucket="photos", Key="alone")
    first.command(shell_block("operate/nodes.md", "remove node3", {"node3": "node2"}))
    eventually(first.has_mirror, "the database has a mirror again")
    cluster.check(first)
    assert "was removed from its cluster" in second.command("anvil serve", 1)
    first.kill()
    shutil.rmtree(first.stores[0])
    first.start("serve")
    cluster.check(first)
    eventually(first.has_mirror, "the rebuilt database has a mirror")


def test_the_probe_of_the_cluster_fails_while_only_a_standby_answers(cluster: Cluster) -> None:
    first, second, third = cluster.nodes[:3]
    cluster.form()

    def statuses() -> tuple[int, ...]:
        return tuple(second.probe(path) for path in ("/ready", "/minio/health/cluster"))

    eventually(lambda: statuses() == (200, 200), "both probes pass")
    patronis = [
        each for node in (second, third) for each in node.descendants() if "patroni" in " ".join(each.cmdline())
    ]
    for patroni in patronis:  # This delays the promotion.
        patroni.suspend()
    first.kill()
    eventually(lambda: statuses() == (200, 503), "only the probe for uploads fails")
    for patroni in patronis:
        patroni.resume()
    eventually(lambda: statuses() == (200, 200), "a standby has been promoted")


def test_roles_move_and_the_cluster_recovers_from_the_loss_of_its_majority(cluster: Cluster) -> None:
    first, second, third, fourth = cluster.nodes
    cluster.form()
    check_renewal(second)
    move = shell_block("operate/nodes.md", "move-database node1")
    assert "must be a running storage node" in second.run(*shlex.split(move)[1:]).stderr
    cluster.join(fourth)
    cluster.check(fourth)
    assert not (fourth.stores[0] / "postgres" / "data").exists()
    second.command(move)
    cluster.settle(*cluster.nodes)
    eventually(lambda: not (first.stores[0] / "postgres" / "data").exists(), "the former primary deletes its copy")
    assert {member.name for member in first.status.members} == {"node2", "node3", "node4"}
    cluster.check(first)

    eventually(lambda: all(each.lag_bytes == 0 for each in first.status.standbys), "the standbys are current")
    recover = shell_block("operate/nodes.md", "recover --accept-data-loss")
    fourth.stop()
    assert "node1" in fourth.command("anvil cluster remove unknown", 2), "commands work on a stopped node"
    assert "needs no recovery" in fourth.command(recover, 1)
    second.kill()
    third.kill()
    assert "nothing was changed" in fourth.command("anvil cluster recover", 1)
    fourth.command(recover)
    fourth.start("serve")
    eventually(lambda: fourth.status.standbys, "the storage node takes a vacant role")
    cluster.check(fourth)
    second.start("serve")
    cluster.settle(first, second, fourth)
    assert list(second.stores[0].glob("set-aside/*/postgres/data/PG_VERSION"))
    cluster.check(second)


def test_a_recovery_on_two_nodes_leaves_one_database(cluster: Cluster) -> None:
    first, second, third = nodes = cluster.nodes[:3]
    cluster.form()
    for node in nodes:
        node.kill()
    for node in (first, second):
        assert "did not respond" in node.command("anvil cluster recover --accept-data-loss")
    second.start("serve")
    cluster.check(second)
    first.start("serve")
    cluster.check(first)
    third.start("serve")
    cluster.settle(*nodes)
    assert {node.status.primary for node in nodes} == {"node2"}
    assert list(first.stores[0].glob("set-aside/*/postgres/data/PG_VERSION"))
    cluster.check(third)


def test_an_export_prefers_the_recovered_database_to_the_old_majority(cluster: Cluster, tmp_path: Path) -> None:
    first, *_ = nodes = cluster.nodes[:3]
    cluster.form()
    for node in nodes:
        node.kill()
    first.command("anvil cluster recover --accept-data-loss")
    first.start("serve")
    cluster.check(first)
    keys = {each["Key"] for each in cluster.s3(first).list_objects_v2(Bucket="photos")["Contents"]}
    first.stop()
    drives = " ".join(str(store) for node in nodes for store in node.stores)
    first.command(f"anvil export {drives} {tmp_path / 'files'}")
    assert set(os.listdir(tmp_path / "files" / "photos")) == keys


def test_data_survives_a_restore_restarts_and_the_removal_of_a_running_node(cluster: Cluster, tmp_path: Path) -> None:
    first, second, third, fourth = cluster.nodes
    cluster.form()
    cluster.check(third, 1 << 20)
    second.command(f"anvil backup create {tmp_path / 'backup'}")
    s3 = cluster.s3(first)
    for item in s3.list_objects_v2(Bucket="photos")["Contents"]:
        s3.delete_object(Bucket="photos", Key=item["Key"])
    third.command(f"anvil backup restore {tmp_path / 'backup'} --bucket photos")

    first.stop()
    assert "Timeout during postmaster stop" not in (first.stores[0] / "postgres" / "patroni.log").read_text()
    wait_until(lambda: second.status.primary in ("node2", "node3"), "a standby takes over", pause_seconds=0.2)
    cluster.check(second)
    first.start("serve")
    cluster.settle(first, second, third)
    for module in ("patroni", "anvil_site.cluster.database"):
        primary = next(node for node in cluster.nodes if node.name == first.status.primary)
        server = int((primary.stores[0] / "postgres" / "data" / "postmaster.pid").read_text().split()[0])
        next(each for each in primary.descendants() if module in each.cmdline()).kill()
        wait_until(lambda pid=server: not is_alive(pid), "PostgreSQL ends", pause_seconds=0.2)  # type: ignore[misc]
        cluster.check(primary)
        cluster.settle(first, second, third)

    (third.stores[0] / "postgres" / "data" / "global" / "pg_control").unlink()
    third.kill()
    third.start("serve")
    cluster.join(fourth)
    cluster.settle(*cluster.nodes)
    assert "Stop the node node2" in first.command(shell_block("operate/nodes.md", "remove node2"))
    second.kill()
    cluster.settle(first, third, fourth)
    cluster.check(fourth)


def test_a_snapshot_replaces_the_database_when_every_copy_is_lost(cluster: Cluster) -> None:
    first, second = nodes = cluster.nodes[:2]
    for node in nodes:
        node.environment |= {"METADATA_SNAPSHOT_INTERVAL_SECONDS": "2", "METADATA_SNAPSHOT_TIME_PERCENT": "20"}
    cluster.initialize()
    cluster.join(second)
    eventually(lambda: second.status.standbys, "the second node has a copy")
    wait_until(lambda: " finished" in second.command("anvil recover --list"), "a snapshot", READY_SECONDS, 15)
    for node in nodes:
        node.kill()
        for copy in (node.stores[0] / "postgres", *node.stores[0].parent.glob("*/mirror")):
            shutil.rmtree(copy)
    first.start("serve")
    eventually(lambda: "no primary" in "".join(first.status.problems), "the founder waits")
    assert "add --from-snapshot" in second.command("anvil cluster recover --accept-data-loss", 1)
    second.command(shell_block("operate/nodes.md", "--from-snapshot"))
    assert not (first.stores[0] / "postgres" / "data").exists(), "the founder creates no empty database"
    first.kill()
    second.start("serve")
    eventually(lambda: second.status.primary == "node2", "the empty database runs")
    second.command("anvil recover", 3)
    first.command("anvil recover")
    first.start("serve")
    eventually(lambda: second.status.standbys, "the first node has a copy again")
    cluster.check(first)


def test_a_major_upgrade_converts_the_newest_copy_and_fences_the_others(cluster: Cluster) -> None:
    first, second, third = nodes = cluster.nodes[:3]
    old, upgrade = str(find_old_binaries(16, None)), "anvil database upgrade"

    def restart(node: Node, binaries: str, message: str) -> None:
        node.stop()
        node.environment[OPTION] = binaries
        node.start("serve")
        eventually(
            lambda: any(each.startswith(node.name) and message in each for each in node.status.problems), message
        )

    for node in nodes:
        node.environment[OPTION] = old
    cluster.form()
    third.stop()
    third.environment[OPTION] = ""
    assert "not waiting for the upgrade: node1, node2" in third.command(upgrade, 1)
    cluster.check(first)
    for node in (second, first):
        restart(node, "", f"Run `{upgrade}`")
    assert "The newest copy of the database is on" in third.command(upgrade, 1)
    restart(third, "", f"Run `{upgrade}`")

    first.stop()
    first.environment["ANVIL_FAILPOINTS"] = "upgrade.committed=kill"
    first.command(upgrade, -signal.SIGKILL)
    del first.environment["ANVIL_FAILPOINTS"]
    assert f"`{upgrade}` again" in first.command("anvil serve", 1)
    restart(third, old, "has taken this copy out of use")
    first.command(upgrade)
    first.start("serve")
    eventually(lambda: "node3 has the programs of PostgreSQL 16" in "".join(first.status.problems), "a version problem")
    third.stop()
    third.environment[OPTION] = ""
    third.start("serve")
    cluster.settle(*nodes)
    assert {data_version(node.stores[0] / "postgres") for node in nodes} == {MAJOR_VERSION}
    first.kill()
    cluster.check(second)


def test_a_recovery_lists_the_unreadable_objects_beforehand(cluster: Cluster) -> None:
    first, second = cluster.nodes[:2]
    cluster.initialize()
    cluster.join(second)
    cluster.check(second)
    eventually(lambda: len(first.status.copy_stores) == 3, "the database has a standby and a mirror")
    s3, root = cluster.s3(first), first.log.parent
    s3.put_bucket_versioning(Bucket="photos", VersioningConfiguration={"Status": "Enabled"})

    def put(key: str) -> tuple[dict[str, Any], set[Path]]:
        before = set(root.glob("*/*/shards/*/*/*"))
        version = s3.put_object(Bucket="photos", Key=key, Body=os.urandom(1 << 20))["VersionId"]
        row = {"bucket": "photos", "key": key, "version": version, "upload": None}
        return row, set(root.glob("*/*/shards/*/*/*")) - before

    def checksums() -> dict[Path, bytes]:
        files = (path for store in first.stores for path in store.rglob("*") if path.is_file())
        return {path: hashlib.sha256(path.read_bytes()).digest() for path in files}

    def preview() -> Any:
        before = checksums()
        result = first.run("cluster", "recover", "--format=json")
        assert result.returncode == 1 and "too few shards" in result.stderr, result.stderr
        assert checksums() == before
        return json.loads(result.stdout)

    def uses_both_nodes() -> bool:
        row, files = put("probe")
        s3.delete_object(Bucket="photos", Key="probe", VersionId=row["version"])
        return any(path.is_relative_to(second.stores[0]) for path in files)

    eventually(uses_both_nodes, "new objects have a shard on the second node")
    (lost, all_shards), _, (remote, shards) = put("a"), put("a"), put("b")
    second.kill()
    first.stop()
    for path in all_shards | {path for path in shards if not path.is_relative_to(second.stores[0])}:
        path.unlink()
    assert preview() == [row | {"state": "unavailable"} for row in (lost, remote)]

    for node in (first, second):
        shutil.rmtree(node.stores[0] / "postgres")  # Only the mirror is left.
    second.start("serve")
    eventually(lambda: "no primary" in "".join(second.status.problems), "the second node waits")
    assert preview() == [lost | {"state": "lost"}]


def test_a_cluster_starts_from_plain_copies_and_replaces_a_partial_one(cluster: Cluster) -> None:
    cluster.form()
    nodes = cluster.nodes[:3]
    for node in reversed(nodes):
        node.stop()
        for store in node.stores:
            replace_with_plain_copy(store)
    missing = delete_table_file(nodes[2].stores[0])
    for node in nodes:
        node.start("serve")
    cluster.settle(*nodes)
    cluster.check(nodes[2])
    assert missing.exists()
    assert ["is copied again" in node.log.read_text() for node in nodes] == [False, False, True]
    for name in ("cluster/node.key", "postgres/node.pem", "postgres/etcd"):
        assert not (nodes[1].stores[0] / name).stat().st_mode & 0o077


def test_a_store_that_takes_the_place_of_a_database_nodes_own_stays_intact(cluster: Cluster) -> None:
    cluster.form()
    first, second, _ = nodes = cluster.nodes[:3]
    [store] = second.stores
    second.stop()
    before = store_contents([store])
    subprocess.run(["cp", "-a", store, arriving := store.with_suffix(".arriving")], check=True)
    for is_stopped in (True, False):
        second.start("serve")
        cluster.settle(*nodes)
        cluster.check(second)
        supervisor = second.process
        assert supervisor is not None
        supervisor.send_signal(signal.SIGSTOP)
        own = store.rename(store.with_suffix(".own"))
        arriving.rename(store)
        cluster.check(first)
        if is_stopped:
            supervisor.terminate()
        supervisor.send_signal(signal.SIGCONT)
        status = supervisor.wait(READY_SECONDS)
        assert is_stopped or (status, "has taken the place of" in second.log.read_text()) == (1, True)
        assert store_contents([store]) == before
        store.rename(arriving)
        own.rename(store)

    # The path by which a crashed primary has reached its files is gone at its next start.
    second.start("serve")
    cluster.settle(*nodes)
    [primary] = [node for node in nodes if node.name == first.status.primary]
    primary.kill()
    cluster.check(next(node for node in nodes if node is not primary))
    primary.start("serve")
    cluster.settle(*nodes)
    log = (find_layout(primary.stores).postgres / "patroni.log").read_text()
    assert "doing crash recovery in a single user mode" in log
    assert "Crash recovery finished with code" not in log


def test_a_node_without_a_mirror_replaces_a_copy_with_a_damaged_page(cluster: Cluster) -> None:
    cluster.form()
    second = cluster.nodes[1]
    files = DatabaseFiles(find_layout(second.stores))
    table = "information_schema.sql_features"  # Nothing has read it into the buffers.
    with psycopg.connect(socket_url(files.sockets, "postgres"), autocommit=True) as session:
        [(path,)] = session.execute("SELECT pg_relation_filepath(%s)", [table])
        intact = (files.data / path).read_bytes()
        (files.data / path).write_bytes(intact[:4096] + b"damage" + intact[4102:])
        with pytest.raises(psycopg.errors.DataCorrupted):
            session.execute(f"TABLE {table}".encode())
    eventually(lambda: "is copied again" in second.log.read_text(), "the node gives up its copy")
    eventually(lambda: files.control_file.exists() and not second.status.problems, "the new copy replicates")
    eventually(lambda: not files.outdated_data.exists(), "the damaged copy is deleted")
    assert (files.data / path).read_bytes() == intact
    cluster.check(second)


def check_renewal(node: Node) -> None:
    files = ClusterFiles(find_layout(node.stores))
    member, context = require_membership(files.layout).node, TlsContexts(files).client
    renewed = CertificateAuthority.load(files).issue(member, load_key(files.key).public_key())
    write_private(files.certificate, renewed)

    def presents_it(port: int) -> bool:
        try:
            with (
                socket.create_connection((member.address, port), 10) as plain,
                context.wrap_socket(plain, server_hostname=member.address) as connection,
            ):
                return connection.getpeercert(binary_form=True) == ssl.PEM_cert_to_DER_cert(renewed.decode())
        except OSError:
            return False

    ports = member.postgres_port, member.patroni_port, member.etcd_client_port, member.etcd_peer_port
    wait_until(lambda: all(map(presents_it, ports)), "all services present the new certificate", pause_seconds=1)
