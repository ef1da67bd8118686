"""Thousands of connections that want nothing, and hundreds that stand still in the middle of something.

Each kind of standing still holds what it can of a server: a head without its end, a body without its rest, a reply
that nobody reads, on HTTP/1.1 and HTTP/2. Knows the protocols, nothing of a node.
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
"""Of a body that then stops: more than is read before anybody asks, less than a segment."""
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
    """Open connections of all kinds, in turn."""

    def __init__(self, target: Target, *, idle: int, stalled: int) -> None:
        allow_open_files(idle + stalled + 256)
        self.idle = [IDLE[number % len(IDLE)](target) for number in range(idle)]
        self.stalled = [STALLED[number % len(STALLED)](target) for number in range(stalled)]

    def still_open(self) -> tuple[int, int]:
        """How many of the idle and of the stalled ones the server has not ended."""
        return _open(self.idle), _open(self.stalled)

    def close(self) -> None:
        for connection in (*self.idle, *self.stalled):
            connection.close()


def _open(connections: list[socket.socket]) -> int:
    """An end shows as a hang-up, or as readable with nothing to read."""
    poll = select.poll()
    for connection in connections:
        poll.register(connection, select.POLLRDHUP)
    return len(connections) - len(poll.poll(0))


@contextmanager
def crowd(target: Target, *, idle: int, stalled: int) -> Iterator[Crowd]:
    """Needs an object `large` of more than the sockets' buffers hold."""
    made = Crowd(target, idle=idle, stalled=stalled)
    try:
        yield made
    finally:
        made.close()
