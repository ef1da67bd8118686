"""Opens many idle and stalled HTTP/1.1 and HTTP/2 connections.

A stalled connection ties up server resources with incomplete headers, an incomplete body or an unread response.
"""

from __future__ import annotations

import resource
import select
import socket
from collections.abc import Callable, Iterator
from contextlib import contextmanager

from benchmarks.bench.target import Target
from tests.support.requests.raw_http2 import HEADERS, PREFACE, SETTINGS, frame

UNSIGNED = "UNSIGNED-PAYLOAD"
BODY_BYTES = 64 << 20
SENT_BYTES = 100_000
"""The bytes sent before an upload stalls. This is more than the server reads ahead, but less than a segment."""
RECEIVE_BUFFER_BYTES = 4096
CONNECT_SECONDS = 30.0


def allow_open_files(count: int) -> None:
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    if soft < count:
        resource.setrlimit(resource.RLIMIT_NOFILE, (min(count, hard), hard))


def connect(target: Target) -> socket.socket:
    return socket.create_connection((target.address, target.port), timeout=CONNECT_SECONDS)


def _idle_and_silent(target: Target) -> socket.socket:
    return connect(target)


def _idle_after_a_request(target: Target) -> socket.socket:
    connection = connect(target)
    connection.sendall(b"GET /health/live HTTP/1.1\r\nHost: a\r\n\r\n")
    if not connection.recv(65536).startswith(b"HTTP/1.1 200"):
        raise RuntimeError("the node does not say that it is alive")
    return connection


def _idle_http2(target: Target) -> socket.socket:
    connection = connect(target)
    connection.sendall(PREFACE + frame(SETTINGS, 0, 0))
    connection.recv(65536)
    return connection


def _head_without_end(target: Target) -> socket.socket:
    connection = connect(target)
    connection.sendall(b"GET /bucket/key HTTP/1.1\r\nHost: a\r\nX-Slow: ")
    return connection


def _body_without_rest(target: Target) -> socket.socket:
    connection = connect(target)
    connection.sendall(target.head("PUT", "never", body_bytes=BODY_BYTES, body_sha256=UNSIGNED))
    connection.sendall(bytes(SENT_BYTES))
    return connection


def _reply_unread(target: Target) -> socket.socket:
    connection = socket.socket()
    connection.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, RECEIVE_BUFFER_BYTES)
    connection.settimeout(CONNECT_SECONDS)
    connection.connect((target.address, target.port))
    connection.sendall(target.head("GET", "large"))
    return connection


def _block_without_end(target: Target) -> socket.socket:
    connection = connect(target)
    connection.sendall(PREFACE + frame(SETTINGS, 0, 0) + frame(HEADERS, 0, 1, b"\x82"))
    return connection


IDLE: tuple[Callable[[Target], socket.socket], ...] = (_idle_after_a_request, _idle_and_silent, _idle_http2)
STALLED: tuple[Callable[[Target], socket.socket], ...] = (
    _body_without_rest,
    _reply_unread,
    _head_without_end,
    _block_without_end,
)


class Crowd:
    """A set of open connections, divided evenly among the kinds in `IDLE` and `STALLED`."""

    def __init__(self, target: Target, *, idle: int, stalled: int) -> None:
        allow_open_files(idle + stalled + 256)
        self.idle = [IDLE[number % len(IDLE)](target) for number in range(idle)]
        self.stalled = [STALLED[number % len(STALLED)](target) for number in range(stalled)]

    def still_open(self) -> tuple[int, int]:
        """Return the numbers of idle and stalled connections that the server has not closed."""
        return _open(self.idle), _open(self.stalled)

    def close(self) -> None:
        for connection in (*self.idle, *self.stalled):
            connection.close()


def _open(connections: list[socket.socket]) -> int:
    """Count the connections for which `poll` reports no hang-up or error."""
    poll = select.poll()
    for connection in connections:
        poll.register(connection, select.POLLRDHUP)
    return len(connections) - len(poll.poll(0))


@contextmanager
def crowd(target: Target, *, idle: int, stalled: int) -> Iterator[Crowd]:
    """Yield a `Crowd`. The bucket must have an object named `large` that exceeds the socket buffers."""
    made = Crowd(target, idle=idle, stalled=stalled)
    try:
        yield made
    finally:
        made.close()
