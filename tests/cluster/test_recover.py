"""Three nodes lose their PostgreSQL, and `anvil recover` brings the databases back from the stores."""

from __future__ import annotations

import json
import secrets
import shutil
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, replace
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import pytest

from tests.integration.node.conftest import Node
from tests.support import snapshots
from tests.support.console_person import ConsolePerson
from tests.support.crashes.crash_load import content
from tests.support.first_app import TENANT, app_of, first_app
from tests.support.metadata import rows
from tests.support.node_process import RunningNode
from tests.support.ports import free_ports
from tests.support.postgres import Cluster, Databases
from tests.support.s3_node import App, refusal
from tests.support.snapshots import POLL_SECONDS, recover
from tests.support.waiting import wait_until

pytestmark = pytest.mark.timeout(900)

NAMES = ("one", "two", "three")
PASSWORD = "correct-horse-battery"
PARTS = (content("first part", 5 << 20), content("second part", 200_000))
CUSTOMER_KEY = {"SSECustomerAlgorithm": "AES256", "SSECustomerKey": "k" * 32}
OBJECTS: Mapping[str, tuple[bytes, Mapping[str, str]]] = {
    "empty": (b"", {}),
    "small": (content("small", 1000), {}),
    "large": (content("large", 3_000_000), {}),
    "moved": (content("moved", 310_000), {}),
    "sse-c": (content("sse-c", 200_000), CUSTOMER_KEY),
    "sse-kms": (content("sse-kms", 200_000), {"ServerSideEncryption": "aws:kms", "SSEKMSKeyId": "vault"}),
    # Together these rows fill more than one piece of a snapshot.
    **{f"row-{number}": (content(f"row {number}", 64 << 10), {}) for number in range(140)},
}


@dataclass(frozen=True)
class Disaster:
    """What is left after the database server was deleted."""

    directory: Path
    options: Mapping[str, str]
    issued: Mapping[str, str]
    user_key: Mapping[str, str]
    versions: Mapping[str, bytes]
    last_bucket_id: int
    later_files: Sequence[Path]
    """The shards of the object that was written after the last snapshot, relative to the directory."""

    def environ(self, name: str, databases: Databases) -> dict[str, str]:
        stores = ",".join(str(self.directory / name / store) for store in ("a", "b"))
        return {**self.options, **snapshots.database_options(databases), "STORAGE_PATH": stores}

    def copied_to(self, directory: Path, names: Sequence[str]) -> Disaster:
        for name in names:
            shutil.copytree(self.directory / name, directory / name, ignore=shutil.ignore_patterns("run", "*.log"))
        return replace(self, directory=directory)

    @contextmanager
    def running(self, names: Sequence[str], databases: Databases, **options: str) -> Iterator[list[Node]]:
        addresses = [f"/ip4/127.0.0.1/udp/{port}/quic-v1" for port in free_ports(len(names))]
        nodes: list[Node] = []
        try:
            for name, address in zip(names, addresses, strict=True):
                joining = {"CLUSTER_LISTEN_ADDR": address, "BOOTSTRAP_ADDRS": addresses[0] if nodes else ""}
                environ = {**self.environ(name, databases), **joining, **options}
                nodes.append(Node(self.directory / name / "a", environ, *(() if nodes else ("--init-cluster",))))
            for node in nodes:
                node.wait_ready()
            for node in nodes:
                wait_until(lambda node=node: alive(node) == len(nodes), "the nodes have met")
            yield nodes
        finally:
            for node in nodes:
                node.kill()


def alive(node: Node) -> int:
    shown = node.command("cluster_status", "--format", "json", check=False).stdout
    return sum(member["state"] == "alive" for member in json.loads(shown)["members"]) if shown else 0


def fill(node: Node, app: App) -> tuple[Mapping[str, str], dict[str, bytes]]:
    """Store everything that must come back. Return an IAM user's key and the versions of the locked object."""
    node.command("keys_create", "--tenant-name", TENANT, "--name", "vault")
    node.command("users_create", "--username", "ada", "--role", "SuperAdmin", "--password", PASSWORD)
    s3, iam = app.s3(), app.client("iam")
    s3.create_bucket(Bucket="data")
    for key, (body, arguments) in OBJECTS.items():
        s3.put_object(Bucket="data", Key=key, Body=body, **arguments)
    s3.put_object(Bucket="data", Key="deleted-later", Body=content("deleted", 320_000))
    upload = {"Bucket": "data", "Key": "multipart"}
    upload["UploadId"] = s3.create_multipart_upload(**upload)["UploadId"]
    parts = [
        {"PartNumber": number, "ETag": s3.upload_part(**upload, PartNumber=number, Body=body)["ETag"]}
        for number, body in enumerate(PARTS, 1)
    ]
    s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": parts})
    s3.create_bucket(Bucket="locked", ObjectLockEnabledForBucket=True)
    lock = {"ObjectLockMode": "COMPLIANCE", "ObjectLockRetainUntilDate": datetime.now(UTC) + timedelta(days=1)}
    bodies = (b"first version", content("second version", 150_000))
    versions = {s3.put_object(Bucket="locked", Key="record", Body=body, **lock)["VersionId"]: body for body in bodies}
    iam.create_user(UserName="reader")
    statement = {"Effect": "Allow", "Action": "s3:GetObject", "Resource": "arn:aws:s3:::data/*"}
    policy = json.dumps({"Version": "2012-10-17", "Statement": [statement]})
    iam.put_user_policy(UserName="reader", PolicyName="read", PolicyDocument=policy)
    return iam.create_access_key(UserName="reader")["AccessKey"], versions


def files_of(databases: Databases, stores: Sequence[Path], key: str) -> list[Path]:
    [(blob_id,)] = rows(databases.regional_url, "SELECT blob_id FROM object_version WHERE key = %s", [key])
    return sorted(file for file in snapshots.object_files(stores) if file.name.startswith(str(blob_id)))


@pytest.fixture(scope="module")
def disaster(tmp_path_factory: pytest.TempPathFactory) -> Disaster:
    directory = tmp_path_factory.mktemp("disaster")
    options = {**snapshots.snapshot_options(), "CLUSTER_SECRET": secrets.token_urlsafe(24), "ENABLE_MDNS": "false"}
    scene = Disaster(directory, options, {}, {}, {}, 0, ())
    stores = [directory / name / store for name in NAMES for store in ("a", "b")]
    server = Cluster(directory / "postgresql")
    try:
        databases = Databases(server.url("anvil_global"), server.url("anvil_regional"))
        with scene.running(NAMES, databases) as nodes:
            issued = first_app(nodes[0])
            app = app_of(nodes[0], issued)
            user_key, versions = fill(nodes[0], app)
            newest = snapshots.wait_for_snapshot(databases).kept[-1]
            assert (str(newest.profile), len(newest.piece_numbers)) == ("4+2", 2)
            assert len({file.parts[-6] for file in snapshots.snapshot_files(stores, f"{newest.prefix}000001")}) == 3
            wait_until(lambda: not any(map(snapshots.snapshot_age, nodes)), "all nodes report a current snapshot")

            snapshots.block_snapshots(databases)
            app.s3().create_bucket(Bucket="later")
            app.s3().put_object(Bucket="later", Key="later", Body=content("later", 330_000))
            deleted = files_of(databases, stores, "deleted-later")
            app.s3().delete_object(Bucket="data", Key="deleted-later")
            for file in deleted:  # As on nearly full drives, which hold nothing for the snapshots.
                file.unlink()
            wait_until(lambda: min(map(snapshots.snapshot_age, nodes)) > 2, "the age grows on all nodes")
            later = [file.relative_to(directory) for file in files_of(databases, stores, "later")]
            moved = files_of(databases, stores, "moved")
            [(last_bucket_id,)] = rows(databases.global_url, "SELECT max(id) FROM control_bucket")
    finally:
        server.stop()
        shutil.rmtree(directory / "postgresql")
    for file in moved:  # As a rebalance does: every shard goes to the other store of its node.
        store = file.parents[3]
        target = store.with_name("b" if store.name == "a" else "a") / file.relative_to(store)
        target.parent.mkdir(parents=True, exist_ok=True)
        file.rename(target)
    return Disaster(directory, options, issued, user_key, versions, last_bucket_id, later)


def assert_everything_is_back(disaster: Disaster, node: Node) -> None:
    app = app_of(node, disaster.issued)
    s3 = app.s3()

    def read(**named: Any) -> bytes:
        return bytes(s3.get_object(**named)["Body"].read())

    for key, (body, arguments) in OBJECTS.items():
        assert read(Bucket="data", Key=key, **(arguments if key == "sse-c" else {})) == body, key
    assert s3.head_object(Bucket="data", Key="sse-kms")["ServerSideEncryption"] == "aws:kms"
    assert read(Bucket="data", Key="multipart") == b"".join(PARTS)
    for version, body in disaster.versions.items():
        assert read(Bucket="locked", Key="record", VersionId=version) == body
        assert refusal(s3.delete_object, Bucket="locked", Key="record", VersionId=version) == (403, "AccessDenied")
    reader = app.with_key(disaster.user_key)
    assert reader.raw("GET", "/data/small").body == OBJECTS["small"][0]
    assert reader.raw("PUT", "/data/small", body=b"no").status == 403
    console = RunningNode(0, 0, 0, (), node.log, {"ANVIL_ADMIN_URL": node.description["admin_url"]}, {})
    assert ConsolePerson(console, "ada", PASSWORD).get("")[0] == 200


@pytest.mark.long
def test_all_nodes_recover_into_new_databases(disaster: Disaster, tmp_path: Path) -> None:
    disaster = disaster.copied_to(tmp_path, NAMES)
    server = Cluster(tmp_path / "postgresql")
    try:
        databases = Databases(server.create("new_global"), server.create("new_regional"))
        one, two, three = (disaster.environ(name, databases) for name in NAMES)
        assert "run `anvil recover`" in snapshots.refused_start(Node(tmp_path / "one" / "a", one))

        assert "Run `anvil recover` on these nodes too" in recover(one, status=3)[1]
        assert "has not finished" in snapshots.refused_start(Node(tmp_path / "one" / "a", one))
        recover(two, status=3)
        report, messages = recover(three, status=4)

        lost = {"state": "lost", "bucket": "data", "key": "deleted-later", "version": None, "upload": None}
        assert report["objects"] == [lost]
        assert (report["moved_blobs"], report["degraded_blobs"], report["missing_stores"]) == (1, 0, [])
        assert (report["later_blobs"], report["unknown_files"]) == (1, 6)
        assert "Start the nodes now" in messages
        assert "have already been recovered" in recover(one, status=1)[1]

        with disaster.running(NAMES, databases, ORPHAN_GRACE_SECONDS="0") as nodes:
            assert_everything_is_back(disaster, nodes[1])
            assert_later_shards_wait_for_a_decision(disaster, databases, nodes[0])
            app_of(nodes[0], disaster.issued).s3().create_bucket(Bucket="newest")
            [(bucket_id,)] = rows(databases.global_url, "SELECT id FROM control_bucket WHERE name = 'newest'")
            assert bucket_id > disaster.last_bucket_id
    finally:
        server.stop()


def assert_later_shards_wait_for_a_decision(disaster: Disaster, databases: Databases, node: Node) -> None:
    later = [disaster.directory / file for file in disaster.later_files]
    swept = "SELECT cursor #>> '{last,counts,held}' FROM lease WHERE name ^@ 'orphans/' AND cursor ->> 'last' <> ''"
    wait_until(lambda: len(rows(databases.regional_url, swept)) == 6, "all stores were swept")
    assert sum(int(held or 0) for (held,) in rows(databases.regional_url, swept)) == len(later)
    assert all(file.exists() for file in later)
    node.command("repair_run", "--remove-orphans")
    wait_until(lambda: not any(file.exists() for file in later), "they are removed", pause_seconds=POLL_SECONDS)


@pytest.mark.long
def test_two_nodes_recover_without_the_dead_one(disaster: Disaster, databases: Databases, tmp_path: Path) -> None:
    disaster = disaster.copied_to(tmp_path, NAMES[1:])
    two, three = (disaster.environ(name, databases) for name in NAMES[1:])
    assert "No complete snapshot was found" in recover(two, "--without-missing-nodes", status=1)[1]
    assert "--without-missing-nodes" in recover(three, status=3)[1]

    report, _ = recover(three, "--without-missing-nodes", status=4)

    assert [lost["key"] for lost in report["objects"]] == ["deleted-later"]
    assert (report["degraded_blobs"], len(report["missing_stores"])) == (7, 2)
    with disaster.running(NAMES[1:], databases) as nodes:
        assert_everything_is_back(disaster, nodes[0])
