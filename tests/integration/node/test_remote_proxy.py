"""Requests to remotes go through the proxy that the environment names."""

from __future__ import annotations

import asyncio
import os

import pytest

from anvil.s3.request_signing import Credential
from dataplane.transport.remote_s3 import RemoteEndpoint, RemoteS3Client, RemoteUnreachable
from tests.support.ports import free_ports


@pytest.mark.parametrize("is_exempt", [False, True])
async def test_remote_requests_honor_https_proxy_and_no_proxy(monkeypatch: pytest.MonkeyPatch, is_exempt: bool) -> None:
    lines: list[bytes] = []

    async def refuse(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        lines.append((await reader.readuntil(b"\r\n\r\n")).splitlines()[0])
        writer.write(b"HTTP/1.1 403 Forbidden\r\ncontent-length: 0\r\n\r\n")
        writer.close()

    for name in [name for name in os.environ if name.lower().endswith("_proxy")]:
        monkeypatch.delenv(name)
    [port] = free_ports(1)
    endpoint, stores = (
        RemoteEndpoint(f"https://127.0.0.1:{port}", "us-east-1", Credential("key", "secret")),
        RemoteS3Client(),
    )
    async with await asyncio.start_server(refuse, "127.0.0.1", 0) as proxy:
        monkeypatch.setenv("https_proxy", f"http://ann:password@127.0.0.1:{proxy.sockets[0].getsockname()[1]}")
        monkeypatch.setenv("no_proxy", "127.0.0.1" if is_exempt else "other.test")
        with pytest.raises(RemoteUnreachable) as caught:
            await stores.request(endpoint, "HEAD", "/bucket/private-name")
    await stores.close()
    assert lines == ([] if is_exempt else [f"CONNECT 127.0.0.1:{port} HTTP/1.1".encode()])
    assert "password" not in str(caught.value)
    assert "private-name" not in str(caught.value)
