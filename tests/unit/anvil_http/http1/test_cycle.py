"""What becomes of an HTTP/1.1 request when its client leaves or the node does."""

from __future__ import annotations

import asyncio
import logging
from typing import Any

import pytest
import uvicorn
from uvicorn.server import ServerState

from anvil_http.errors import ClientGone
from anvil_http.http1.protocol import Http1Protocol
from anvil_http.limits import ListenerLimits
from anvil_http.multiplexer import mux_protocol
from tests.support.doubles.fake_transport import FakeTransport
from tests.support.listener import reply
from tests.support.waiting import until

REQUEST = b"GET / HTTP/1.1\r\nHost: a\r\n\r\n"


def connected(app: Any, limits: ListenerLimits | None = None) -> tuple[Http1Protocol, FakeTransport]:
    config = uvicorn.Config(app, http=mux_protocol(limits), ws="none", lifespan="off", log_config=None)
    config.load()
    protocol: Any = config.http_protocol_class(config=config, server_state=ServerState(), app_state={})  # type: ignore[call-arg]
    transport = FakeTransport(protocol)
    protocol.connection_made(transport)
    protocol.data_received(b"GET")
    connection = transport.protocol
    assert isinstance(connection, Http1Protocol)
    return connection, transport


async def test_a_client_that_just_left_is_no_fault_of_the_application(caplog: pytest.LogCaptureFixture) -> None:
    """The transport knows before the protocol is told; an application that ends then has not forgotten its reply."""
    may_reply, ended = asyncio.Event(), asyncio.Event()

    async def app(_scope: Any, _receive: Any, send: Any) -> None:
        await may_reply.wait()
        try:
            await send({"type": "http.response.start", "status": 200})
        except ClientGone:
            ended.set()

    connection, transport = connected(app)
    connection.data_received(REQUEST[3:])
    transport.abort()
    may_reply.set()
    await asyncio.wait_for(ended.wait(), 60)
    await asyncio.gather(*connection.tasks)
    connection.connection_lost(None)
    assert [record for record in caplog.records if record.levelno >= logging.WARNING] == []


async def served_once() -> tuple[Http1Protocol, FakeTransport]:
    """A connection that has had its first reply and is kept alive."""

    async def app(_scope: Any, _receive: Any, send: Any) -> None:
        await reply(send, 200, b"served")

    connection, transport = connected(app, ListenerLimits(last_request_seconds=0.01))
    connection.data_received(REQUEST[3:])
    await asyncio.gather(*connection.tasks)
    return connection, transport


async def test_a_request_that_crosses_our_shutdown_is_served() -> None:
    """A busy client has its next request on the way when the node begins to drain."""
    connection, transport = await served_once()
    connection.shutdown()
    assert not transport.ended
    connection.data_received(REQUEST)
    await asyncio.gather(*connection.tasks)
    assert transport.written.count(b"served") == 2
    assert transport.written.count(b"connection: close") == 1
    assert transport.ended
    connection.connection_lost(None)


async def test_an_idle_connection_is_closed_soon_after_our_shutdown() -> None:
    connection, transport = await served_once()
    connection.shutdown()
    await until(lambda: transport.ended, "the connection is closed")
    connection.connection_lost(None)


async def response_with(name: bytes, value: bytes) -> bytes:
    async def app(_scope: Any, _receive: Any, send: Any) -> None:
        await reply(send, 200, b"served", [(name, value)])

    connection, transport = connected(app)
    connection.data_received(REQUEST[3:])
    await asyncio.gather(*connection.tasks)
    connection.connection_lost(None)
    return bytes(transport.written)


async def test_percent_signs_in_response_headers_are_sent_unchanged() -> None:
    for value in (b"%b", b"100%"):
        response = await response_with(b"X-Amz-Meta-%b%", value)
        assert response == b"HTTP/1.1 200 OK\r\ncontent-length: 6\r\nx-amz-meta-%b%: " + value + b"\r\n\r\nserved"


@pytest.mark.parametrize("text", [b"a\rsplit", b"a\nsplit", b"a\0split"])
async def test_a_response_header_with_a_line_break_or_nul_is_not_sent(text: bytes) -> None:
    for header in ((b"name", text), (text, b"value")):
        response = await response_with(*header)
        assert response.startswith(b"HTTP/1.1 500 ")
        assert b"split" not in response
