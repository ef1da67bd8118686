"""Traces of one process, as a collector on the loopback gets them."""

from __future__ import annotations

import asyncio
import json
import logging
import sys
from collections.abc import Callable, Coroutine, Mapping, Sequence
from pathlib import Path
from typing import Any, cast

import pytest

from anvil_site.asgi import api_application
from anvil_site.observability.tracing import export_traces
from dataplane.contracts.storage import Peer
from dataplane.erasure.stripes import SHARD_HEADER_BYTES
from dataplane.metadata.database.batcher import Batcher
from dataplane.shards.blob_ids import new_blob_id
from dataplane.telemetry import tracing
from dataplane.transport.latency import LatencyEstimator
from dataplane.transport.peers.auth import PeerKeys
from dataplane.transport.peers.client import PeerReadGroup, PeerWriteGroup
from dataplane.transport.peers.link import PeerLink
from dataplane.transport.peers.messages import PeerMessage
from dataplane.transport.peers.network_path import NetworkPath
from dataplane.transport.peers.server import PeerServer
from s3gateway.http.errors import S3Error
from s3gateway.http.response import Response
from s3gateway.operations.call import Call
from tests.support.engine import make_stores
from tests.support.extensions import is_built
from tests.support.gateway import Fixture
from tests.support.programs.otlp_spans import Span, collector, endpoint, spans
from tests.support.requests.asgi_client import exchange
from tests.support.requests.signing import signed
from tests.support.temporary_files import tmp_path_on_a_drive
from tests.support.waiting import wait_until

__all__ = ["tmp_path_on_a_drive"]  # A read from tmpfs always takes a thread, which adds a span.
CALLER = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"
NOT_SAMPLED = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-00"
HEADER = b"h" * SHARD_HEADER_BYTES

Handler = Callable[[Call], Any]


async def traced(
    monkeypatch: pytest.MonkeyPatch, handler: Handler, headers: Mapping[str, str] | None = None
) -> list[Span]:
    """The spans of `PUT /bucket/key`."""
    with collector() as receiver:
        for name, value in endpoint(receiver).items():
            monkeypatch.setenv(name, value)
        with export_traces(endpoint(receiver), "node-1", "us-east-1"):
            gateway = Fixture(handler).gateway
            api = api_application(gateway, gateway, gateway, bucket_domains=())
            await exchange(api, signed("PUT", "/bucket/key", b"", headers or {}), [])
        return spans(receiver)


class FakeExchange:
    """One message and its answer."""

    def __init__(self, asked: PeerMessage) -> None:
        self._asked = asked
        self.answered = asked

    async def receive_message(self) -> PeerMessage:
        return self._asked

    async def hold(self, count: int) -> None: ...

    async def respond(self, description: Mapping[str, Any], payload: Sequence[Any] = (), *, last: bool = True) -> None:
        self.answered = said(description, payload)

    async def respond_unsigned(self, description: Mapping[str, Any], payload: Sequence[Any]) -> None:
        await self.respond(description, payload)

    async def respond_from_file(self, description: Mapping[str, Any], with_shard: object, extents: object) -> bool:
        return False


def said(description: Mapping[str, Any], payload: Sequence[Any]) -> PeerMessage:
    return PeerMessage(json.loads(json.dumps(description)), memoryview(b"".join(payload)))


class Link:
    """To a peer without a wire."""

    def __init__(self, server: PeerServer) -> None:
        self._server = server
        self.peer = Peer("node-2", ())
        self.reads = LatencyEstimator()
        self.network = NetworkPath()
        self.session = self

    def run_in_background(self, work: Coroutine[Any, Any, Any]) -> asyncio.Task[Any]:
        return asyncio.create_task(work)

    def report_health(self, store: int, worked: bool) -> None: ...

    async def request(
        self, path: str, description: Mapping[str, Any], payload: Sequence[Any] = (), bulk: object = None
    ) -> PeerMessage:
        talk = FakeExchange(said(description, payload))
        await self._server.serve(path, talk)
        return talk.answered


async def test_a_request_and_all_that_it_needs_are_one_trace(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    stores = make_stores(tmp_path, 2)
    server = PeerServer(stores.transport, PeerKeys(["secret"]), "node-2")
    link = cast(PeerLink, Link(server))

    async def double(items: Sequence[int]) -> list[int]:
        tracing.tracer.past("statement of several requests", 0.0, {})
        return [item * 2 for item in items]

    async def handler(_call: Call) -> Response:
        blob_id = new_blob_id()
        for group in (
            *stores.transport.write_groups(blob_id, {0: 1}, 100),
            PeerWriteGroup(link, blob_id, {1: 2}, 100, replacing=False),
        ):
            assert not await group.append(
                {index: [b"frame"] for index in group.indexes}, dict.fromkeys(group.indexes, HEADER)
            )
        reading = PeerReadGroup(link, blob_id, {1: 2}, suspect=False)
        assert await reading.read([1], [(len(HEADER), 5)]) == {1: [b"frame"]}
        assert await Batcher("puts", double).submit(21) == 42
        return Response(200, [])

    found = await traced(monkeypatch, handler, {"traceparent": CALLER})
    stores.transport.close()
    by_id = {span.id: span.name for span in found}
    assert sorted((span.name, by_id.get(span.parent, span.parent)) for span in found) == [
        ("PutObject", CALLER.split("-")[2]),
        ("ask to read shards", "PutObject"),
        ("ask to write shards", "PutObject"),
        ("metadata puts", "PutObject"),
        ("peer /shards/read", "ask to read shards"),
        ("peer /shards/write", "ask to write shards"),
        # Native code reads a cached shard without waiting for its drive.
        *([] if is_built("dataplane.shards._spans") else [("read shards", "peer /shards/read")]),
        ("write shards", "PutObject"),
        ("write shards", "peer /shards/write"),
    ]
    assert {(span.trace, span.node) for span in found} == {(CALLER.split("-")[1], "node-1")}
    [request] = [span for span in found if span.name == "PutObject"]
    assert request.attributes["aws.s3.key"] == "key"
    assert request.attributes["http.response.status_code"] == 200


async def test_what_fails_is_marked_and_what_the_caller_does_not_sample_is_not_sent(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    async def fails(_call: Call) -> Response:
        assert bool(tracing.tracer.parent()) == sampled
        raise S3Error("InternalError")

    sampled = True
    for traceparent in ("", "nonsense", CALLER):
        [span] = await traced(monkeypatch, fails, {"traceparent": traceparent} if traceparent else {})
        assert span.failed
        assert span.attributes["error.type"] == "InternalError"
        assert bool(span.parent) == (traceparent == CALLER)
    sampled = False
    assert await traced(monkeypatch, fails, {"traceparent": NOT_SAMPLED}) == []


@pytest.mark.parametrize(
    ("more", "said"),
    [
        ({"OTEL_EXPORTER_OTLP_ENDPOINT": ""}, ""),
        ({"OTEL_SDK_DISABLED": "true"}, ""),
        ({"OTEL_EXPORTER_OTLP_PROTOCOL": "grpc"}, "over HTTP only"),
        ({}, "a package is not installed"),
    ],
)
def test_a_node_serves_without_traces_and_says_why(
    more: dict[str, str], said: str, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    monkeypatch.setitem(sys.modules, "anvil_site.observability.otlp", None)  # as if its import had failed
    with collector() as receiver, export_traces({**endpoint(receiver), **more}, "node-1", "us-east-1"):
        assert not tracing.tracer.is_on
    assert said in caplog.text
    assert [record.levelno for record in caplog.records] == [logging.WARNING] * bool(said)


def test_a_variable_that_the_library_refuses_does_not_stop_a_node(
    monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    monkeypatch.setenv("OTEL_BSP_MAX_QUEUE_SIZE", "0")
    with collector() as receiver, export_traces(endpoint(receiver), "node-1", "us-east-1"):
        assert not tracing.tracer.is_on
    assert "max_queue_size must be a positive integer" in str([vars(record) for record in caplog.records])


def test_a_collector_that_takes_nothing_does_not_fill_the_log(
    monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    with collector() as receiver:
        for name, value in endpoint(receiver).items():
            monkeypatch.setenv(name, value)
        receiver.answers += [400] * 2
        with export_traces(endpoint(receiver), "node-1", "us-east-1"):
            for count in (1, 2):
                with tracing.tracer.request("GET", ""):
                    pass
                wait_until(lambda count=count: len(receiver.requests) == count, "spans are sent")
    assert caplog.text.count("Failed to export") == 1
