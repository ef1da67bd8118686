"""SIGTERM: what is under way is completed on every protocol, what is new goes elsewhere."""

from __future__ import annotations

import signal
import threading
import time

import grpc
import pytest
from grpc_health.v1 import health_pb2, health_pb2_grpc
from grpc_reflection.v1alpha import reflection_pb2, reflection_pb2_grpc

from benchmarks.bench.signing import Signer
from benchmarks.bench.target import Target
from tests.integration.node.conftest import Node, StartNode
from tests.integration.node.test_lives import connect, is_refused
from tests.support.crashes.halfway import AllKinds, content
from tests.support.waiting import wait_until

pytestmark = pytest.mark.slow

MIB = 1 << 20


def target_of(node: Node, bucket: str) -> Target:
    given = node.credentials
    port = int(node.description["api_address"].rpartition(":")[2])
    signer = Signer(given["AWS_ACCESS_KEY_ID"], given["AWS_SECRET_ACCESS_KEY"], given["AWS_REGION"])
    return Target("node", "127.0.0.1", port, signer, bucket)


def test_transfers_of_every_kind_are_completed(start_node: StartNode) -> None:
    node = start_node(environ={"DRAIN_SECONDS": "120"})
    node.wait_ready()
    target, body = target_of(node, "drained"), content(24 * MIB)
    target.make_bucket()
    assert target.call("PUT", "to-get", body=body)[0] == 200
    address = node.description["api_address"]
    with AllKinds(target, body) as transfers, grpc.insecure_channel(address) as channel:
        questions = TwoQuestions()
        answers = reflection_pb2_grpc.ServerReflectionStub(channel).ServerReflectionInfo(questions)
        assert next(answers).HasField("list_services_response")
        node.process.send_signal(signal.SIGTERM)
        wait_until(lambda: is_refused(address), "new connections are refused")
        assert node.process.poll() is None
        transfers.finish()
        questions.go_on()
        assert next(answers).HasField("list_services_response"), "a call in progress goes on"
        assert list(answers) == []
    assert node.process.wait(60) == 0
    again = start_node()
    again.wait_ready()
    for key in transfers.keys:
        assert again.s3().get_object(Bucket="drained", Key=key)["Body"].read() == body, key


class TwoQuestions:
    """Two questions; the second waits until it may go on."""

    def __init__(self) -> None:

        self._asked = 0
        self._may_go_on = threading.Event()

    def __iter__(self) -> TwoQuestions:
        return self

    def __next__(self) -> reflection_pb2.ServerReflectionRequest:
        self._asked += 1
        if self._asked == 2:
            assert self._may_go_on.wait(60)
        if self._asked > 2:
            raise StopIteration
        return reflection_pb2.ServerReflectionRequest(list_services="")

    def go_on(self) -> None:
        self._may_go_on.set()


@pytest.mark.long
def test_load_balancers_may_have_notice(start_node: StartNode) -> None:
    """/ready says 503 on new connections too, while requests are still taken; only then they are refused."""
    node = start_node(environ={"DRAIN_NOTICE_SECONDS": "8"})
    node.wait_ready()
    s3 = node.s3()
    s3.create_bucket(Bucket="noticed")
    address = node.description["api_address"]
    began = time.monotonic()
    node.process.send_signal(signal.SIGTERM)
    wait_until(lambda: node.get("/ready")[0] == 503, "the node to say that it is not ready")
    assert b"draining" in node.get("/ready")[1]
    s3.put_object(Bucket="noticed", Key="late", Body=b"still served")
    with grpc.insecure_channel(address) as channel:
        status = health_pb2_grpc.HealthStub(channel).Check(health_pb2.HealthCheckRequest()).status
        assert status == health_pb2.HealthCheckResponse.NOT_SERVING
    wait_until(lambda: is_refused(address), "new connections are refused")
    assert time.monotonic() - began >= 7.9
    assert node.process.wait(60) == 0


def test_an_idle_connection_does_not_keep_a_node_from_stopping(start_node: StartNode) -> None:
    node = start_node(environ={"DRAIN_SECONDS": "60"})
    node.wait_ready()
    address = node.description["api_address"]
    with connect(node) as idle, connect(node) as silent, grpc.insecure_channel(address) as channel:
        idle.sendall(b"GET /ready HTTP/1.1\r\nHost: a\r\n\r\n")
        assert idle.recv(65536).startswith(b"HTTP/1.1 200 ")
        watch = health_pb2_grpc.HealthStub(channel).Watch(health_pb2.HealthCheckRequest())
        assert next(watch).status == health_pb2.HealthCheckResponse.SERVING
        node.process.send_signal(signal.SIGTERM)
        assert next(watch).status == health_pb2.HealthCheckResponse.NOT_SERVING
        assert node.process.wait(50) == 0, "a watch that never ends is no work in progress"
        assert (idle.recv(1), silent.recv(1)) == (b"", b"")
