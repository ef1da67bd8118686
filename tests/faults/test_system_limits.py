"""Runs a node with few inodes, open files and processes, a tiny /dev/shm, and read-only temporary directories."""

from __future__ import annotations

import http.client
import os
import random
import re
import select
import signal
import subprocess
import tempfile
from collections import Counter
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager
from pathlib import Path

import pytest
import requests
from prometheus_client.parser import text_string_to_metric_families

from tests.support.crashes.damaged_node import can_mount
from tests.support.memory_limit import control_group, launcher_of
from tests.support.minio_style_server import PASSWORD, USER, Server
from tests.support.node_process import PRESENT
from tests.support.s3_node import App, signed_headers
from tests.support.waiting import wait_until

BODY = random.Random(0).randbytes(1_200_000)
INODES = 20_000
_MOUNTS = f"""
    for path in /tmp /var/tmp; do mount --rbind $path $path; mount -o remount,bind,ro $path; done
    mount -t tmpfs -o size=64k tmpfs /dev/shm
    mount -t tmpfs -o size=4g,nr_inodes={INODES},mode=755 tmpfs "$0"
    echo mounted; exec cat
"""


class LimitedNode:
    """A node with six stores on one small file system, in its own mount namespace and control group."""

    def __init__(self, mount_point: Path, namespace_pid: int, group: Path) -> None:
        self._mount_point, self.group = mount_point, group
        self._enter = ("nsenter", "--mount", f"--target={namespace_pid}")
        self.drive = Path(f"/proc/{namespace_pid}/root{mount_point}")
        self.stores = f"{mount_point}/d{{1...6}}"
        self.server = Server(mount_point.parent, self.stores)
        self.server.launcher = (*launcher_of(group), *self._enter, "prlimit", "--nofile=1024")
        self.app = App(self.server.url, "us-west-1", USER, PASSWORD)
        self.running = ExitStack()

    def start(self) -> None:
        options = {"MINIO_REGION": "", "MINIO_DEFAULT_BUCKETS": "files", "MIN_TRANSFER_RATE": "0"}
        self.running.enter_context(self.server.running(**options))

    def put(self, key: str, size: int) -> int:
        return self.app.raw("PUT", f"/files/{key}", body=BODY[:size]).status

    def metric(self, name: str, label: str) -> float | None:
        families = text_string_to_metric_families(requests.get(f"{self.server.url}/metrics", timeout=60).text)
        samples = (sample for family in families for sample in family.samples)
        return next((each.value for each in samples if each.name == name and label in each.labels.values()), None)

    def run(self, *arguments: str, status: int = 0, **variables: str) -> str:
        return self.server.run(*self._enter, *PRESENT.command(*arguments), status=status, **variables)

    @contextmanager
    def free_inodes(self, count: int) -> Iterator[None]:
        """Use up all other inodes, as another program on the drive would."""
        with tempfile.TemporaryDirectory(dir=self.drive) as directory:
            names = map(str, range(INODES))
            while os.statvfs(self.drive).f_favail > count:  # The node creates and deletes files meanwhile.
                Path(directory, next(names)).touch()
            yield


@pytest.fixture(scope="module")
def node() -> Iterator[LimitedNode]:
    if not can_mount():
        pytest.skip("A mount namespace needs root")
    with tempfile.TemporaryDirectory(prefix="anvil-test-", dir="/var/tmp") as name, control_group("pids") as group:
        mount_point = Path(name, "a-path-too-long-for-sockets" * 3)
        mount_point.mkdir()
        command = ["unshare", "--mount", "sh", "-ec", _MOUNTS, str(mount_point)]
        with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as holder:
            assert holder.stdout is not None
            assert holder.stdout.readline() == b"mounted\n"
            node = LimitedNode(mount_point, holder.pid, group)
            with node.running:
                node.start()
                yield node


def test_any_region_is_accepted_if_none_is_configured(node: LimitedNode) -> None:
    s3 = node.app.s3(signature_version="s3v4")
    s3.create_bucket(Bucket="backups", CreateBucketConfiguration={"LocationConstraint": "us-west-1"})
    assert node.app.raw("HEAD", "/backups/").status == 200
    assert s3.get_bucket_location(Bucket="backups")["LocationConstraint"] is None
    url = s3.generate_presigned_url("list_objects", {"Bucket": "backups"})
    assert requests.get(url, timeout=60).status_code == 200
    assert requests.get(url.replace("us-west-1", "us-west-2"), timeout=60).status_code == 403


def test_commands_find_a_node_whose_temporary_directory_is_read_only(node: LimitedNode) -> None:
    assert "/d6" in node.run("admin", "stores", "list")
    node.run("healthcheck")
    assert "STORAGE_PATH" in node.run("admin", "stores", "list", status=1, TMPDIR="/var/tmp/another")


def test_requests_share_the_existing_threads_when_processes_run_out(node: LimitedNode) -> None:
    assert node.put("threads", len(BODY)) == 200
    wait_until(lambda: node.metric("anvil_store_up", "1"), "the steward has started", pause_seconds=0.5)
    (node.group / "pids.max").write_text(str(int((node.group / "pids.current").read_text()) + 16))
    try:
        with ThreadPoolExecutor(16) as pool:
            assert set(pool.map(lambda number: node.put(f"threads{number}", len(BODY)), range(16))) == {200}
            wait_until(lambda: node.metric("anvil_resource_low", "processes"), "it is reported", pause_seconds=0.5)
            (node.group / "pids.max").write_text("1")
            replies = list(pool.map(lambda number: node.app.raw("GET", f"/files/threads{number}"), range(16)))
            assert all(reply.body == BODY or b"short of processes" in reply.body for reply in replies)
    finally:
        (node.group / "pids.max").write_text("max")


def test_uploads_beyond_the_open_files_are_refused_and_the_others_keep_their_redundancy(node: LimitedNode) -> None:
    before = set(node.drive.glob("d?/shards/*/*/*.*"))
    with ExitStack() as stack:
        uploads = []
        for number in range(100):
            connection = http.client.HTTPConnection(node.server.url.removeprefix("http://"), timeout=120)
            uploads.append(stack.enter_context(closing(connection)))
            headers = signed_headers(node.app, "PUT", f"/files/{number}", {}, headers={}, body=BODY)
            connection.request("PUT", f"/files/{number}", None, headers | {"Content-Length": str(len(BODY))})

        def answered() -> list[http.client.HTTPConnection]:
            readable = select.select([each.sock for each in uploads], [], [], 0)[0]
            return [each for each in uploads if each.sock in readable]

        wait_until(lambda: len(answered()) >= 9, "the uploads that do not fit are refused")
        refused = answered()
        for part in (BODY[:-1000], BODY[-1000:]):
            for connection in (each for each in uploads if each not in refused):
                connection.send(part)
        statuses = Counter(each.getresponse().status for each in uploads)
    assert (statuses.keys(), statuses[200] >= 85) == ({200, 503}, True), statuses
    assert "Too many open files" not in (node.server.directory / "log").read_text()
    shards = set(node.drive.glob("d?/shards/*/*/*.*")) - before
    blobs = Counter(path.stem for path in shards if path.stat().st_size > len(BODY) // 6)
    assert Counter(blobs.values()) == {6: statuses[200]}
    assert node.put("afterwards", len(BODY)) == 200


@pytest.mark.long
def test_shards_leave_inodes_for_the_database(node: LimitedNode) -> None:
    assert node.put("old", 200_000) == 200
    with node.free_inodes(900):
        statuses = [node.put(f"new{number}", 200_000) for number in range(100)]
        assert (statuses[0], set(statuses)) == (200, {200, 507})
        assert os.statvfs(node.drive).f_favail > 300
        # Uploads may stop just below 800 free inodes, where any file that the node deletes makes room again.
        with node.free_inodes(500):
            wait_until(lambda: node.metric("anvil_store_free_inodes", "1") == 0, "it is reported", pause_seconds=0.5)
            wait_until(lambda: node.run("admin", "stores", "list").count("full") == 6, "the stores are full")
            assert (node.put("refused", 200_000), node.put("inline", 10)) == (507, 200)
        with node.free_inodes(100):
            wait_until(lambda: node.put("inline", 10) == 507, "the database stops growing")
            assert node.app.raw("GET", "/files/old").body == BODY[:200_000]
            assert node.app.raw("DELETE", "/files/old").status == 204
    wait_until(lambda: node.put("old", 200_000) == 200, "uploads work again")


def test_a_worker_that_exits_while_processes_have_run_out_is_restarted_later(node: LimitedNode) -> None:
    log = node.server.directory / "log"
    assert node.put("survivor", 200_000) == 200
    worker_pid = int(re.findall(r'"child": "worker-1", "child_pid": (\d+)', log.read_text())[-1])
    (node.group / "pids.max").write_text("1")
    try:
        os.kill(worker_pid, signal.SIGKILL)
        wait_until(lambda: log.read_text().count("Cannot restart a process yet") > 2, "the restart is retried")
    finally:
        (node.group / "pids.max").write_text("max")
    assert node.app.raw("GET", "/files/survivor").body == BODY[:200_000]


@pytest.mark.long
def test_the_node_starts_without_a_free_inode(node: LimitedNode) -> None:
    assert node.put("kept", 200_000) == 200
    node.running.close()
    with node.free_inodes(0):
        node.start()
        assert node.app.raw("GET", "/files/kept").body == BODY[:200_000]
        assert node.app.raw("DELETE", "/files/kept").status == 204


def test_a_start_with_too_few_open_files_names_the_limit(tmp_path: Path) -> None:
    server = Server(tmp_path)
    errors = server.run("prlimit", "--nofile=40", *PRESENT.command(*server.arguments), status=1)
    assert errors.count("The limit on open files is 40") == 1
    assert "Traceback" not in errors


def test_a_first_start_under_a_uid_without_a_name_gives_the_remedy(tmp_path: Path) -> None:
    if not can_mount():
        pytest.skip("Creating namespaces needs root")
    server = Server(tmp_path)
    errors = server.run("unshare", "--map-user=54329", *PRESENT.command(*server.arguments), status=1)
    assert "Add uid 54329 to /etc/passwd" in errors
