"""Tests the limits on requests to external servers, and that their errors reveal no secrets."""

from __future__ import annotations

import asyncio
import socket
import traceback
from contextlib import closing

import pytest

from dataplane.net.http_client import CallPool, HttpCall, HttpResponse, ServerUnreachableError

TARGET = "/a/../%7e%2f?token=hunter2%3d"


async def call(url: str, max_bytes: int = 4) -> HttpResponse:
    with closing(CallPool(1, "test")) as pool:
        headers = {"Authorization": "Bearer hunter2"}
        return await HttpCall(url, b"", headers, timeout_seconds=30, max_bytes=max_bytes).send(pool)


async def exchange(response: bytes, max_bytes: int = 4) -> tuple[HttpResponse, list[bytes]]:
    """Call a server that sends `response`. Return the result and the request lines that the server received."""
    requests = []

    async def respond(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with closing(writer):
            requests.append((await reader.readuntil(b"\r\n\r\n")).splitlines()[0])
            writer.write(response)

    async with await asyncio.start_server(respond, "127.0.0.1", 0) as server:
        return await call(f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}{TARGET}", max_bytes), requests


async def test_the_url_is_sent_unchanged_and_a_redirect_is_not_followed() -> None:
    response, requests = await exchange(b"HTTP/1.1 307 Moved\r\nLocation: /other\r\nContent-Length: 0\r\n\r\n")
    assert (response.status, requests) == (307, [f"POST {TARGET} HTTP/1.1".encode()])


@pytest.mark.parametrize("max_bytes", [0, 4, 100])
async def test_the_body_is_limited_and_not_decompressed(max_bytes: int) -> None:
    response, _ = await exchange(b"HTTP/1.1 200 OK\r\nContent-Encoding: gzip\r\n\r\n0123456789", max_bytes)
    assert response.body == b"0123456789"[:max_bytes]


@pytest.mark.parametrize("response", [b"", b"not HTTP\r\n\r\n", b"HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\n1"])
async def test_an_invalid_response_is_reported_without_secrets(response: bytes) -> None:
    with pytest.raises(ServerUnreachableError, match="is unreachable") as caught:
        await exchange(response)
    assert "hunter2" not in "".join(traceback.format_exception(caught.value))


@pytest.mark.parametrize(("path", "reason"), [("/", "Connection refused"), ("/a b", "percent-encoded")])
async def test_the_reason_for_a_failure_is_reported(path: str, reason: str) -> None:
    with socket.socket() as unused:
        unused.bind(("127.0.0.1", 0))
        with pytest.raises(ServerUnreachableError, match=reason):
            await call(f"http://127.0.0.1:{unused.getsockname()[1]}{path}")


async def test_https_to_a_server_without_tls_names_the_cause() -> None:
    async def respond(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with closing(writer):
            await reader.read(1 << 16)
            writer.write(b"HTTP/1.1 400 Bad Request\r\n\r\n")

    async with await asyncio.start_server(respond, "127.0.0.1", 0) as server:
        with pytest.raises(ServerUnreachableError, match="does not use TLS"):
            await call(f"https://127.0.0.1:{server.sockets[0].getsockname()[1]}/")
