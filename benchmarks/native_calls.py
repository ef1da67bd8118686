"""Calls of the native API and requests of S3 made ahead, sent by the same means: what a node pays is then comparable.

A client that reads slowly or asks less often makes a node wake up more for the same work, and what it costs is missing
to a node on the same cores. grpcio's in Python costs more than the node itself; this one far less, and about the same
for both: heads are made ahead, HTTP/2's as HTTP/1.1's, which are signed. The headers of calls are those of
`anvil.client`, with a request id of its own in each. HTTP/2's frames are as large as each side takes them, all that a
window has room for leave in one write, and the node never waits for window updates, as with HTTP/1.1. Must not know
what is measured.
"""

from __future__ import annotations

import asyncio
import struct
import time
from collections import Counter
from collections.abc import Iterable, Sequence
from typing import Any, NamedTuple

import uvloop
from hpack import Encoder

from benchmarks.bench.process_cost import accepted, listeners
from tests.support.requests.raw_http2 import (
    ACK,
    DATA,
    END_HEADERS,
    END_STREAM,
    HEADERS,
    INITIAL_WINDOW_SIZE,
    MAX_FRAME_SIZE,
    PING,
    PREFACE,
    SETTINGS,
    WINDOW_UPDATE,
    frame,
    settings_payload,
)

FRAME_BYTES = 4 << 20
"""What gRPC's core takes."""
SHORT_BYTES = 16 << 10
"""Any stream takes so much at once, and any connection between two calls."""
JOIN_BYTES = 32 << 10
"""Up to this size a copy costs less than a second buffer."""
WORKERS = 2
"""Of the node that is measured."""
ACCEPT_SECONDS = 10
LARGEST = 2**31 - 1
_SUCCEEDED = b"grpc-status\x010"
_REQUEST_ID = b"R" * 16
_FRAME_HEAD = struct.Struct(">IBI")


class Method:
    """Its header blocks are those of gRPC's core: from the second call of a connection on most headers are numbers in
    the peer's table, and what is secret or differs is written out."""

    def __init__(self, address: str, path: str, bearer: str) -> None:
        headers = [
            (":method", "POST"), (":scheme", "http"), (":authority", address), (":path", path), ("te", "trailers"),
            ("content-type", "application/grpc"), ("user-agent", "grpc-python-asyncio/1.80.0 grpc-c/53.0.0 (linux)"),
            ("grpc-accept-encoding", "identity, deflate, gzip"),
        ]  # fmt: skip
        encoder = Encoder()
        end = _written_out(b"authorization", f"Bearer {bearer}".encode()) + _written_out(b"x-request-id", _REQUEST_ID)
        self._first, self._following = (encoder.encode(headers, huffman=False) + end for _ in range(2))

    def block(self, number: int) -> bytes:
        """`number`: of the call on its connection, which has only calls of this method."""
        return (self._following if number else self._first).replace(_REQUEST_ID, b"%016X" % number)


def _written_out(name: bytes, value: bytes) -> bytes:
    """A header that the peer does not keep. Both are short."""
    return b"\0%c%b%c%b" % (len(name), name, len(value), value)


class Call(NamedTuple):
    """Of the native API, ready to be sent as the only one on its stream."""

    stream: int
    head: bytes
    """Frames: HEADERS, and all of the request where it is short."""
    begin: bytes = b""
    """Of the messages that follow."""
    rest: memoryview = memoryview(b"")


def calls_of(method: Method, requests: Iterable[tuple[bytes, memoryview]], clients: int, made: int = 0) -> list[Call]:
    """`requests`: messages, in two parts. For so many `Connections`, which have had `made` calls together."""
    calls = []
    for place, (begin, rest) in enumerate(requests, made):
        number = place // clients
        stream = 2 * number + 1
        head = frame(HEADERS, END_HEADERS, stream, method.block(number))
        if len(begin) + len(rest) <= SHORT_BYTES:
            calls.append(Call(stream, head + frame(DATA, END_STREAM, stream, begin + rest)))
        else:
            calls.append(Call(stream, head, begin, rest))
    return calls


class Request(NamedTuple):
    """Of S3, ready to be sent."""

    head: bytes
    body: bytes = b""


class Connection(asyncio.Protocol):
    """One request at a time."""

    def __init__(self) -> None:
        self._transport: Any = None
        self._changed = asyncio.Event()
        self._ended = False
        self.received = 0

    def connection_made(self, transport: Any) -> None:
        self._transport = transport

    def connection_lost(self, exc: Exception | None) -> None:
        self._changed.set()

    async def _until_ended(self) -> None:
        while not self._ended:
            assert not self._transport.is_closing(), "the connection is lost"
            self._changed.clear()
            await self._changed.wait()

    def _send(self, *buffers: bytes | memoryview) -> None:
        if sum(map(len, buffers)) <= JOIN_BYTES:
            self._transport.write(b"".join(buffers))
        else:
            self._transport.writelines(buffers)


class Http1Connection(Connection):
    """Of S3."""

    async def request(self, request: Request) -> int:
        """How many bytes the reply's body had."""
        self._partial, self._left, self._ended, self.received = b"", 0, False, 0
        self._send(request.head, request.body)
        await self._until_ended()
        return self.received

    def data_received(self, data: bytes) -> None:
        size = len(data)
        if not self._left:
            self._partial += data
            end = self._partial.find(b"\r\n\r\n")
            if end < 0:
                return
            head = self._partial[:end]
            assert head.startswith(b"HTTP/1.1 200"), self._partial
            self._left = int(head.lower().partition(b"content-length: ")[2].partition(b"\r\n")[0])
            size, self._partial = len(self._partial) - end - 4, b""
        self._left -= size
        self.received += size
        if not self._left:
            self._ended = True
            self._changed.set()


class Http2Connection(Connection):
    """Of the native API."""

    def __init__(self) -> None:
        super().__init__()
        self._partial = b""
        self._skip = 0
        self._read_bytes = 0
        """Since the node last got some of the connection's window back."""
        self._window = self._first_window = 65535
        self._stream = self._stream_window = 0
        self._unsent = memoryview(b"")
        self._frame_bytes = SHORT_BYTES
        self._tail = b""

    def connection_made(self, transport: Any) -> None:
        super().connection_made(transport)
        settings = settings_payload({INITIAL_WINDOW_SIZE: LARGEST, MAX_FRAME_SIZE: FRAME_BYTES})
        transport.write(
            PREFACE + frame(SETTINGS, 0, 0, settings) + frame(WINDOW_UPDATE, 0, 0, struct.pack(">I", LARGEST - 65535))
        )

    async def request(self, call: Call) -> int:
        """How many bytes of DATA the reply had."""
        self._read_bytes += self.received
        if self._read_bytes > LARGEST // 2:
            self._transport.write(frame(WINDOW_UPDATE, 0, 0, struct.pack(">I", self._read_bytes)))
            self._read_bytes = 0
        self._ended, self.received = False, 0
        self._stream, self._stream_window = call.stream, self._first_window
        if call.begin:
            self._unsent = call.rest
            self._send_allowed(call.head, call.begin)
        else:
            self._window -= len(call.head)  # a little more than it takes
            self._transport.write(call.head)
        await self._until_ended()
        assert _SUCCEEDED in self._tail, self._tail
        return self.received

    def _send_allowed(self, head: bytes = b"", begin: bytes = b"") -> None:
        buffers: list[bytes | memoryview] = []
        while size := min(self._frame_bytes, len(begin) + len(self._unsent), self._window, self._stream_window):
            self._window -= size
            self._stream_window -= size
            data, self._unsent = self._unsent[: size - len(begin)], self._unsent[size - len(begin) :]
            flags = 0 if self._unsent else END_STREAM
            buffers += (head + _FRAME_HEAD.pack(size << 8 | DATA, flags, self._stream) + begin, data)
            head = begin = b""
        if buffers:
            self._send(*buffers)

    def data_received(self, data: bytes) -> None:
        place, end = self._skip, len(data)
        if place >= end:
            self._skip -= end
            return
        if self._partial:
            data, place, self._partial = self._partial + data, 0, b""
            end = len(data)
        while end - place >= _FRAME_HEAD.size:
            size_and_kind, flags, stream = _FRAME_HEAD.unpack_from(data, place)
            size, kind = size_and_kind >> 8, size_and_kind & 0xFF
            place += _FRAME_HEAD.size + size
            if kind == DATA:
                self.received += size
            elif place > end:
                place -= _FRAME_HEAD.size + size
                break
            elif kind != HEADERS:
                self._control(kind, flags, stream, data[place - size : place])
            elif flags & END_STREAM:
                self._tail, self._ended = data[place - size : place], True
                self._changed.set()
        self._skip = max(0, place - end)
        self._partial = data[place:]

    def _control(self, kind: int, flags: int, stream: int, payload: bytes) -> None:
        if kind == WINDOW_UPDATE:
            if not stream:
                self._window += int.from_bytes(payload)
            elif stream == self._stream:
                self._stream_window += int.from_bytes(payload)
            self._send_allowed()
        elif kind == SETTINGS and not flags & ACK:
            for code, value in struct.iter_unpack(">HI", payload):
                if code == INITIAL_WINDOW_SIZE:
                    self._first_window = value
                elif code == MAX_FRAME_SIZE:
                    self._frame_bytes = value
            self._transport.write(frame(SETTINGS, ACK, 0))
        elif kind == PING and not flags & ACK:
            self._transport.write(frame(PING, ACK, 0, payload))


class Connections:
    """So many to one port, kept for all rounds as clients keep theirs, and the same number of them to each worker: one
    more to either changes a rate by more than the protocols differ."""

    def __init__(self, port: int, connect: type[Any], count: int) -> None:
        self._loop = uvloop.new_event_loop()
        self._opened: list[tuple[Any, Any]] = []
        workers = listeners(port)
        held = Counter[int]()
        spare = []
        while len(self._opened) < count:
            opened = self._loop.run_until_complete(self._loop.create_connection(connect, "127.0.0.1", port))
            worker = _worker_of(opened[0], workers)
            held[worker] += 1
            (self._opened if held[worker] <= -(-count // WORKERS) or len(workers) == 1 else spare).append(opened)
        for transport, _ in spare:
            transport.close()

    def send(self, requests: Sequence[Any], reply_bytes: int) -> None:
        """Dealt out to the connections. Each answer has at least `reply_bytes`."""

        async def some(connection: Any, own: Sequence[Any]) -> None:
            for request in own:
                assert await connection.request(request) >= reply_bytes

        async def everything() -> None:
            step = len(self._opened)
            await asyncio.gather(*(some(each, requests[first::step]) for first, (_, each) in enumerate(self._opened)))

        self._loop.run_until_complete(everything())

    def close(self) -> None:
        for transport, _ in self._opened:
            transport.close()
        self._loop.run_until_complete(self._loop.shutdown_asyncgens())
        self._loop.close()


def _worker_of(transport: Any, workers: set[int]) -> int:
    """The process that has accepted the connection."""
    stop_at = time.monotonic() + ACCEPT_SECONDS
    while not (found := accepted(transport.get_extra_info("sockname")[1], workers)):
        assert time.monotonic() < stop_at, "no worker accepts the connection"
    return found.pop()
