"""A node under more than it was made for: its memory, those who ask for little, those who stand still."""

from __future__ import annotations

import json
import re
import socket
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

import pytest

from anvil.client import Client
from benchmarks.bench.signing import Signer
from benchmarks.bench.target import Target
from benchmarks.limits.crowd import crowd
from benchmarks.limits.memory import NodeMemory
from benchmarks.limits.transfers import Job, Transfers
from tests.integration.node.conftest import Node, StartNode
from tests.integration.node.test_drain import target_of
from tests.support.requests.raw_http1 import RawHttp1, Reply
from tests.support.scrapes import scrape
from tests.support.waiting import wait_until

pytestmark = pytest.mark.slow

MIB = 1 << 20
MAX_MIB = 300
UNSIGNED = "UNSIGNED-PAYLOAD"


def prepared(node: Node, bucket: str) -> Target:
    node.wait_ready()
    target = target_of(node, bucket)
    target.make_bucket()
    return target


def metric(node: Node, name: str, **labels: str) -> float:
    """The sum of the metric's samples that have these labels."""
    text = node.get("/metrics")[1].decode()
    found = re.findall(rf"^{name}(?:\{{(.*)\}})? ([0-9.e+-]+)$", text, re.MULTILINE)
    wanted = [f'{key}="{value}"' for key, value in labels.items()]
    return sum(float(value) for given, value in found if all(pair in given for pair in wanted))


def wait_for_metric(node: Node, name: str, value: float, **labels: str) -> None:
    """Reaches `value`; what /metrics says is a moment old."""
    wait_until(lambda: metric(node, name, **labels) >= value, f"{name} {labels} to be {value}")


@pytest.mark.long
def test_large_transfers_keep_every_process_small(start_node: StartNode, tmp_path: Path) -> None:
    """All on one worker, over six stores: what costs most. Each byte is compared."""
    stores = ",".join(str(tmp_path / f"drive-{number}") for number in range(1, 6))
    node = start_node(environ={"WORKERS": "1", "STORAGE_PATH": f"{tmp_path / 'a'},{stores}"})
    target = prepared(node, "bulk")
    transfers, memory = Transfers(target, 96 * MIB), NodeMemory(node.process.pid)
    puts = [Job("PUT", f"k{number}") for number in range(8)]
    gets = [Job("GET", f"k{number}") for number in range(8)]
    transfers.run(puts)
    transfers.run([*puts, *gets])
    peaks = memory.peaks_mib()
    assert {"supervisor", "anvil-worker-1", "anvil-steward"} <= peaks.keys()
    assert max(peaks.values()) < MAX_MIB, peaks


@pytest.mark.long
def test_cancelled_native_uploads_do_not_accumulate_memory(module_node: Node, monkeypatch: pytest.MonkeyPatch) -> None:
    def cancel(done: int, _total: int | None) -> None:
        if done > 6 * MIB:
            raise ValueError("cancelled")

    for name, value in module_node.credentials.items():
        monkeypatch.setenv(name, value)
    memory = NodeMemory(module_node.process.pid)
    with Client() as client:
        bucket = client.create_bucket("cancelled")
        bucket.put("complete", bytes(16 * MIB))
        before = memory.peaks_mib()["anvil-worker-1"]
        for _ in range(60):
            with pytest.raises(ValueError, match="cancelled"):
                bucket.put("partial", bytes(16 * MIB), progress=cancel)
    assert memory.peaks_mib()["anvil-worker-1"] < before + 60


def test_idle_and_stalled_connections_do_not_block_requests(module_node: Node) -> None:
    target = prepared(module_node, "crowded")
    assert target.call("PUT", "large", body=bytes(32 * MIB))[0] == 200
    memory = NodeMemory(module_node.process.pid)
    with crowd(target, idle=300, stalled=50) as present:
        wait_until(lambda: metric(module_node, "anvil_listener_connections") >= 225, "the crowd to be inside")
        for number in range(50):
            assert target.call("PUT", f"small/{number}", body=b"x" * 1000)[0] == 200
            assert target.call("GET", f"small/{number}") == (200, b"x" * 1000)
        assert target.call("GET", "large")[1] == bytes(32 * MIB)
        assert present.still_open() == (300, 50)
    assert max(memory.peaks_mib().values()) < MAX_MIB


@pytest.mark.long
def test_stalled_and_idle_connections_time_out(start_node: StartNode) -> None:
    environ = {"STALL_TIMEOUT_SECONDS": "1", "HEADER_TIMEOUT_SECONDS": "1", "IDLE_TIMEOUT_SECONDS": "2"}
    node = start_node(environ=environ)
    target = prepared(node, "patience")
    assert target.call("PUT", "large", body=bytes(32 * MIB))[0] == 200
    with crowd(target, idle=0, stalled=12) as present:
        wait_until(lambda: present.still_open() == (0, 0), "all of them to be ended")
    wait_for_metric(node, "anvil_s3_ended_requests_total", 3, reason="client_stalled")  # bodies, by the gateway
    wait_for_metric(node, "anvil_listener_refusals_total", 9, reason="timeout")  # heads, blocks, unread replies
    with RawHttp1(target.port) as client:
        client.request("GET", "/health/live")
        assert client.reply().status == 200
        assert client.wait_closed() == b"", "idle"


def upload_begun(target: Target, key: str, size: int = 32 * MIB) -> RawHttp1:
    client = RawHttp1(target.port)
    client.send(target.head("PUT", key, body_bytes=size, body_sha256=UNSIGNED))
    client.send(bytes(100_000))
    return client


@contextmanager
def uploads_begun(target: Target, count: int) -> Iterator[list[RawHttp1]]:
    with ExitStack() as stack:
        yield [stack.enter_context(upload_begun(target, f"begun-{number}")) for number in range(count)]


def assert_slow_down(reply: Reply) -> None:
    assert reply.status == 503
    assert b"<Code>SlowDown</Code>" in reply.body
    assert reply.headers["retry-after"] == "1"


@pytest.mark.long
def test_documents_beyond_an_apps_memory_are_told_to_slow_down(start_node: StartNode) -> None:
    """A document keeps four times its size reserved until its request ends."""
    node = start_node(environ={"WORKERS": "1", "TRANSFER_MEMORY": "8MiB"})
    target = prepared(node, "scarce")
    head = target.head("PUT", "", query={"tagging": ""}, body_bytes=MIB, body_sha256=UNSIGNED)
    with RawHttp1(target.port) as admitted, RawHttp1(target.port) as refused:
        admitted.send(head)
        wait_for_metric(node, "anvil_s3_transfer_memory_bytes", 4 * MIB)
        refused.send(head[:-2] + b"Expect: 100-continue\r\n\r\n")
        assert_slow_down(refused.reply())
        wait_for_metric(node, "anvil_s3_overload_refusals_total", 1, reason="memory")
        wait_for_metric(node, "anvil_s3_admission_seconds_count", 1)
        assert target.call("PUT", "object", body=bytes(2 * MIB))[0] == 200
        assert len(target.call("GET", "object")[1]) == 2 * MIB
    wait_until(lambda: metric(node, "anvil_s3_transfer_memory_bytes") == 0, "all of it to be given back")


def of_another_tenant(node: Node, bucket: str) -> Target:
    node.command("tenants_create", "--name", "quiet")
    made = node.command("apps_create", "--tenant-name", "quiet", "--app-name", "web", "--format", "json")
    node.command("policies_grant", "--app-name", "web", "--action", "*", "--resource", "*")
    issued, target = json.loads(made.stdout), target_of(node, bucket)
    target.signer = Signer(issued["client_id"], issued["client_secret"], node.credentials["AWS_REGION"])
    target.make_bucket()
    return target


@pytest.mark.long
def test_a_tenant_that_floods_a_worker_leaves_places_to_the_others(start_node: StartNode) -> None:
    """Counted, not timed: one keeps all the requests it can get in the air, and asks for more all the time."""
    node = start_node(environ={"WORKERS": "1", "MAX_REQUESTS": "16"})
    loud = prepared(node, "loud")
    quiet = of_another_tenant(node, "quiet")
    with uploads_begun(loud, 14) as begun:
        wait_until(lambda: metric(node, "anvil_s3_requests_inflight") >= 14, "seven eighths to be in the air")
        for number in range(20):
            with RawHttp1(loud.port) as client:
                client.send(loud.head("GET", "nothing"))
                assert_slow_down(client.reply())
            assert quiet.call("PUT", f"k{number}", body=b"x")[0] == 200
        wait_for_metric(node, "anvil_s3_tenant_refusals_total", 20, reason="share")
        key = node.credentials["AWS_ACCESS_KEY_ID"], node.credentials["AWS_SECRET_ACCESS_KEY"]
        named = scrape(node.description["api_url"], *key)
        assert re.findall(r'^anvil_s3_tenant_refusals_total.*tenant="(.*)"', named, re.MULTILINE) == ["default"]

        with uploads_begun(quiet, 2) as others:
            wait_until(lambda: metric(node, "anvil_s3_requests_inflight") >= 16, "all places to be taken")
            with RawHttp1(quiet.port) as client:
                client.send(quiet.head("GET", "nothing"))
                assert_slow_down(client.reply())
            assert node.get("/ready")[0] == 200, "the node itself is well"
            wait_for_metric(node, "anvil_s3_overload_refusals_total", 1, reason="requests")
            for one in [*begun, *others]:
                one.send(bytes(32 * MIB - 100_000))
                assert one.reply().status == 200


@pytest.mark.long
def test_connections_beyond_the_limit_are_told_to_slow_down(start_node: StartNode) -> None:
    node = start_node(environ={"WORKERS": "1", "MAX_CONNECTIONS": "16"})
    target = prepared(node, "packed")
    with ExitStack() as stack:
        stack.enter_context(uploads_begun(target, 16))

        def is_refused() -> bool:
            with RawHttp1(target.port) as client:
                client.send(target.head("GET", "nothing"))
                if (reply := client.reply()).status == 404:
                    return False
                assert_slow_down(reply)
                return client.wait_closed() == b""

        wait_until(is_refused, "the uploads to take all connections")
        assert node.get("/ready")[0] == 200

    def has_room() -> bool:
        with RawHttp1(target.port) as again:
            again.send(target.head("GET", "nothing"))
            return again.reply().status == 404

    wait_until(has_room, "room again")


def test_the_console_refuses_a_large_body_without_storing_it(module_node: Node) -> None:
    port = int(module_node.description["admin_address"].rpartition(":")[2])
    head = b"POST /api/v1/token/ HTTP/1.1\r\nHost: localhost\r\n"
    chunk = b"10000\r\n" + bytes(0x10000) + b"\r\n"
    for request in (b"Content-Length: 99999999999\r\n\r\n", b"Transfer-Encoding: chunked\r\n\r\n" + chunk * 41):
        with RawHttp1(port) as client:
            client.send(head + request)
            reply = client.reply()
            assert (reply.status, reply.headers["content-type"]) == (413, "application/problem+json")
            assert "2,621,440 bytes" in json.loads(reply.body)["detail"]


def test_unfinished_requests_do_not_lock_users_out_of_the_console(module_node: Node) -> None:
    host, _, port = module_node.description["admin_address"].rpartition(":")

    def serves() -> bool:
        with suppress(OSError):  # A connection is dropped until the others have been unused for a moment.
            return module_node.get("/admin/login/", url=f"http://{host}:{port}")[0] == 200
        return False

    with ExitStack() as stack:
        for _ in range(256):
            client = stack.enter_context(socket.create_connection((host, int(port)), timeout=60))
            client.sendall(b"POST /admin/login/ HTTP/1.1\r\nHost: localhost\r\nContent-Length: 10\r\n\r\n1")
        assert module_node.get("/ready")[0] == 200
        wait_until(serves, "the console to answer")
