"""The steward of a real node is killed in the middle of its work: the next one finishes it."""

from __future__ import annotations

import os
import signal
from collections.abc import Callable
from pathlib import Path

import pytest

from tests.integration.node.conftest import Node
from tests.support.waiting import wait_until

pytestmark = pytest.mark.long

SECONDS = 60.0
PART = os.urandom(1 << 20)


@pytest.fixture
def nodes(tmp_path: Path) -> Callable[..., Node]:
    def start(**environ: str) -> Node:
        node = Node(tmp_path / "a", {"WORKERS": "1", "DELETE_GRACE_SECONDS": "0", **environ})
        node.wait_ready()
        return node

    return start


def shard_files(node: Node) -> int:
    return sum(path.is_file() for path in (node.storage / "shards").rglob("*"))


def steward(node: Node, *, other_than: int = 0) -> int:
    """The pid, once there is one: a process bears its name only a moment after it began."""
    pid: int = wait_until(
        lambda: (pid := node.children().get("anvil-steward", 0)) not in (0, other_than) and pid, "a steward", SECONDS
    )
    return pid


def test_a_deleted_bucket_frees_its_uploads_although_the_steward_is_killed(nodes: Callable[..., Node]) -> None:
    node = nodes(ABANDONED_UPLOAD_SECONDS="0")
    try:
        s3 = node.s3()
        s3.create_bucket(Bucket="going")
        first = steward(node)
        os.kill(first, signal.SIGSTOP)
        for number in range(3):
            upload = s3.create_multipart_upload(Bucket="going", Key=f"k{number}")["UploadId"]
            s3.upload_part(Bucket="going", Key=f"k{number}", UploadId=upload, PartNumber=1, Body=PART)
        assert shard_files(node) == 3
        s3.delete_bucket(Bucket="going")
        assert "going" not in [bucket["Name"] for bucket in s3.list_buckets()["Buckets"]]
        assert shard_files(node) == 3, "the answer does not wait for the space"
        os.kill(first, signal.SIGKILL)
        os.kill(steward(node, other_than=first), signal.SIGKILL)
        wait_until(lambda: shard_files(node) == 0, "the space of the parts is given back", SECONDS)
        wait_until(lambda: node.command("tasks_list", "--format", "json").stdout == "[]\n", "no task is left", SECONDS)
    finally:
        assert node.stop() == 0


def test_abandoned_uploads_free_their_space(nodes: Callable[..., Node]) -> None:
    node = nodes(ABANDONED_UPLOAD_SECONDS="3")
    try:
        s3 = node.s3()
        s3.create_bucket(Bucket="kept")
        upload = s3.create_multipart_upload(Bucket="kept", Key="k")["UploadId"]
        s3.upload_part(Bucket="kept", Key="k", UploadId=upload, PartNumber=1, Body=PART)
        assert shard_files(node) == 1
        wait_until(lambda: shard_files(node) == 0, "the upload was abandoned", SECONDS)
        assert "Uploads" not in s3.list_multipart_uploads(Bucket="kept")
        leases = node.command("leases_list", "--format", "jsonl").stdout
        assert '"abandoned-uploads"' in leases
        assert '"usage"' in leases
    finally:
        assert node.stop() == 0
