"""Uploads and downloads over HTTP/1.1 and HTTP/2 that pause halfway until the test resumes them.

Tests of graceful shutdown and overload use them. Every byte is verified.
"""

from __future__ import annotations

import socket
from contextlib import ExitStack
from types import TracebackType
from typing import Protocol, Self

from benchmarks.bench.target import Target
from tests.support.requests.raw_http2 import INITIAL_WINDOW_SIZE, RawHttp2

MIB = 1 << 20
UNSIGNED = "UNSIGNED-PAYLOAD"
SECONDS = 60.0


def content(size: int) -> bytes:
    """No two kilobytes alike, so that what is shifted or repeated shows."""
    return b"".join(number.to_bytes(8) * 128 for number in range(-(-size // 1024)))[:size]


class Halfway(Protocol):
    """Made: half of it is through. `finish()` does the rest and raises AssertionError where it is not right."""

    def finish(self) -> None: ...

    def close(self) -> None: ...


class Http1Put:
    def __init__(self, target: Target, key: str, body: bytes) -> None:
        self._body = body
        self._socket = socket.create_connection((target.address, target.port), timeout=SECONDS)
        self._socket.sendall(target.head("PUT", key, body_bytes=len(body), body_sha256=UNSIGNED))
        self._socket.sendall(body[: len(body) // 2])

    def finish(self) -> None:
        self._socket.sendall(self._body[len(self._body) // 2 :])
        reply = self._socket.recv(65536)
        assert reply.startswith(b"HTTP/1.1 200 "), reply[:300]

    def close(self) -> None:
        self._socket.close()


class Http1Get:
    """Does not read; what fits into the sockets' buffers is all that has left the server."""

    def __init__(self, target: Target, key: str, body: bytes) -> None:
        self._body = body
        self._socket = socket.create_connection((target.address, target.port), timeout=SECONDS)
        self._socket.sendall(target.head("GET", key))
        self._start = self._socket.recv(4096)
        assert self._start.startswith(b"HTTP/1.1 200 "), self._start[:300]

    def finish(self) -> None:
        received = bytearray(self._start.partition(b"\r\n\r\n")[2])
        while piece := self._socket.recv(MIB):
            received += piece
            if len(received) >= len(self._body):
                break
        assert received == self._body, f"{len(received)} of {len(self._body)} bytes, or wrong ones"

    def close(self) -> None:
        self._socket.close()


class _Http2(RawHttp2):
    def open(self, target: Target, method: str, key: str, size: int = 0) -> int:
        lines = target.head(method, key, body_bytes=size, body_sha256=UNSIGNED).decode().strip().split("\r\n")
        fields = [line.partition(": ")[::2] for line in lines[1:]]
        headers = [(name.lower(), value) for name, value in fields if name != "Host"]
        pseudo = [(":method", method), (":scheme", "http"), (":authority", target.host), (":path", lines[0].split()[1])]
        stream = self.next_stream
        self.next_stream += 2
        self.open_stream(stream, self.block([*pseudo, *headers]), end=method == "GET")
        return stream


class Http2Put:
    def __init__(self, target: Target, key: str, body: bytes) -> None:
        self._body = body
        self._client = _Http2(target.port)
        self._client.wait(lambda: self._client.settings, "SETTINGS")
        self._stream = self._client.open(target, "PUT", key, len(body))
        self._client.upload(self._stream, body[: len(body) // 2], end=False)

    def finish(self) -> None:
        self._client.upload(self._stream, self._body[len(self._body) // 2 :])
        reply = self._client.reply(self._stream, SECONDS)
        assert reply.status == 200, (reply.status, bytes(reply.body)[:300], reply.reset)

    def close(self) -> None:
        self._client.socket.close()


class Http2Get:
    """Opens its window for half of the body at first."""

    def __init__(self, target: Target, key: str, body: bytes) -> None:
        self._body = body
        half = len(body) // 2
        self._client = _Http2(target.port, {INITIAL_WINDOW_SIZE: half}, windows=False)
        self._stream = self._client.open(target, "GET", key)
        reply = self._client.replies[self._stream]
        self._client.wait(lambda: len(reply.body) == half or reply.over, "half of the body", SECONDS)
        assert reply.status == 200, bytes(reply.body)[:300]

    def finish(self) -> None:
        self._client.window_update(self._stream, len(self._body))
        reply = self._client.reply(self._stream, SECONDS)
        assert reply.body == self._body, f"{len(reply.body)} of {len(self._body)} bytes, or wrong ones"

    def close(self) -> None:
        self._client.socket.close()


KINDS = {"http1": (Http1Put, Http1Get), "http2": (Http2Put, Http2Get)}


class AllKinds:
    """One of each, halfway; `keys` are those that were being put. The objects `*-get` have to be there."""

    def __init__(self, target: Target, body: bytes) -> None:
        self._stack = ExitStack()
        self._transfers: list[Halfway] = []
        self.keys: list[str] = []
        for name, (put, get) in KINDS.items():
            self.keys.append(f"{name}-put")
            for transfer in (put(target, f"{name}-put", body), get(target, "to-get", body)):
                self._transfers.append(transfer)
                self._stack.callback(transfer.close)

    def finish(self) -> None:
        for transfer in self._transfers:
            transfer.finish()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, _: TracebackType | None) -> None:
        self._stack.close()
