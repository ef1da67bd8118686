"""A running node through losses, drains and reloads."""

from __future__ import annotations

import os
import signal
import socket
from collections.abc import Iterator
from pathlib import Path

import boto3
import pytest
from botocore.auth import SigV4Auth
from botocore.awsrequest import AWSRequest

from tests.integration.node.conftest import Node, StartNode
from tests.support.node_process import is_alive
from tests.support.waiting import wait_until

pytestmark = pytest.mark.slow


def signed_put(node: Node, path: str, length: int) -> bytes:
    """The head of a PUT with an unsigned payload, ready to send."""
    given = node.credentials
    request = AWSRequest(
        "PUT",
        node.description["api_url"] + path,
        headers={"x-amz-content-sha256": "UNSIGNED-PAYLOAD", "Content-Length": str(length)},
    )
    session = boto3.Session(given["AWS_ACCESS_KEY_ID"], given["AWS_SECRET_ACCESS_KEY"])
    SigV4Auth(session.get_credentials(), "s3", given["AWS_REGION"]).add_auth(request)
    host = node.description["api_address"]
    lines = [f"PUT {path} HTTP/1.1", f"Host: {host}", *(f"{name}: {value}" for name, value in request.headers.items())]
    return "\r\n".join([*lines, "", ""]).encode()


def connect(node: Node) -> socket.socket:
    host, _, port = node.description["api_address"].rpartition(":")
    return socket.create_connection((host, int(port)), timeout=60)


def is_refused(node_address: str) -> bool:
    host, _, port = node_address.rpartition(":")
    try:
        socket.create_connection((host, int(port)), timeout=5).close()
    except OSError:
        return True
    return False


@pytest.mark.long
def test_a_request_that_never_ends_does_not_keep_a_node_from_stopping(start_node: StartNode) -> None:
    node = start_node(environ={"DRAIN_SECONDS": "1"})
    node.wait_ready()
    node.s3().create_bucket(Bucket="stuck")
    with connect(node) as upload:
        upload.sendall(signed_put(node, "/stuck/never", 1 << 20) + b"x" * 1000)
        node.process.send_signal(signal.SIGTERM)
        assert node.process.wait(60) == 0


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Node]:
    """One for all that it survives, with an object."""
    folder = tmp_path_factory.mktemp("lives")
    (folder / "node.env").write_text("ACCESS_LOG=false\n")
    running = Node(folder / "data", {"WORKERS": "2", "ENV_FILE": str(folder / "node.env")})
    try:
        running.wait_ready()
        running.s3().create_bucket(Bucket="kept")
        running.s3().put_object(Bucket="kept", Key="k", Body=b"body")
        yield running
    finally:
        running.kill()


def serves(node: Node) -> bool:
    try:
        return node.s3().get_object(Bucket="kept", Key="k")["Body"].read() == b"body" and node.get("/ready")[0] == 200
    except Exception:
        return False


def test_a_killed_worker_is_replaced(node: Node) -> None:
    for name in ("anvil-worker-1", "anvil-worker-2", "anvil-steward"):
        pid = wait_until(lambda: node.children().get(name), f"{name} runs")  # noqa: B023 - used at once
        os.kill(pid, signal.SIGKILL)
        wait_until(lambda: node.children().get(name, pid) != pid, f"{name} runs again")  # noqa: B023 - used at once
    wait_until(lambda: serves(node), "objects are served again")
    lost = [line for line in node.log_lines() if line["message"] in {"Worker exited", "Steward exited"}]
    assert [line["reason"] for line in lost] == ["signal SIGKILL"] * 3


def test_background_work_leaves_the_processors_to_requests(node: Node) -> None:
    steward = wait_until(lambda: node.children().get("anvil-steward"), "the steward runs")
    wait_until(
        lambda: os.getpriority(os.PRIO_PROCESS, steward) > os.getpriority(os.PRIO_PROCESS, node.process.pid),
        "it has stepped back",
    )


def test_sighup_takes_over_reloadable_options(node: Node) -> None:
    env_file = Path(node.environ["ENV_FILE"])

    def access_lines() -> int:
        return sum(line["logger"] == "anvil.access" for line in node.log_lines())

    node.s3().list_buckets()
    assert access_lines() == 0
    env_file.write_text("ACCESS_LOG=perhaps\n")
    node.process.send_signal(signal.SIGHUP)
    wait_until(
        lambda: any(line["message"] == "Configuration reload failed" for line in node.log_lines()),
        "the value is refused",
    )
    env_file.write_text("ACCESS_LOG=true\n")
    node.process.send_signal(signal.SIGHUP)

    def logs_requests() -> bool:
        node.s3().list_buckets()
        return access_lines() > 0

    wait_until(logs_requests, "requests are logged")
    line = next(line for line in node.log_lines() if line["logger"] == "anvil.access")
    assert line["operation"] == "ListBuckets"
    assert len(line["request_id"]) == 16


def test_a_killed_database_server_is_started_again(node: Node) -> None:
    os.kill(node.children()["postgres"], signal.SIGKILL)
    wait_until(lambda: serves(node), "objects are served again")


def test_a_killed_supervisor_leaves_nothing_behind(node: Node) -> None:
    family = node.descendants()
    assert len(family) >= 4
    node.kill()
    wait_until(lambda: not any(map(is_alive, family)), "every process has ended")
    again = Node(node.storage, node.environ)
    try:
        again.wait_ready()
        assert serves(again)
    finally:
        again.kill()
