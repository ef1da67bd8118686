"""Calls of the native API and requests of S3 made ahead, sent by the same means: what a node pays is then comparable.

A client that reads slowly or asks less often makes a node wake up more for the same work, and what it costs is missing
to a node on the same cores. grpcio's in Python costs more than the node itself; this one far less, and about the same
for both: heads are made ahead, HTTP/2's as HTTP/1.1's, which are signed. The headers of calls are those of
`anvil.client`, with a request id of its own in each. HTTP/2's frames are as large as each side takes them, and the node
never waits for window updates, as with HTTP/1.1. Must not know what is measured.
"""

from __future__ import annotations

import asyncio
import struct
from collections.abc import Callable, Iterable, Sequence
from typing import Any, NamedTuple

import uvloop
from hpack import Encoder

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

MIB = 1 << 20
FRAME_BYTES = 256 << 10
"""What a node takes."""
SHORT_BYTES = 16 << 10
"""Any stream takes so much at once, and any connection between two calls."""
JOIN_BYTES = 64 << 10
"""Up to this size a copy costs less than a second buffer."""
WARMING = 2
LARGEST = 2**31 - 1
_SUCCEEDED = b"grpc-status\x010"
_REQUEST_ID = b"R" * 16
_CONTROL_BYTES = 9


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


def calls_of(method: Method, requests: Iterable[tuple[bytes, memoryview]], clients: int) -> list[Call]:
    """`requests`: messages, in two parts. For `connected` over so many connections, which have no other calls."""
    calls = []
    for place, (begin, rest) in enumerate(requests):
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

    async def _until(self, condition: Callable[[], bool]) -> None:
        while not condition():
            assert not self._transport.is_closing(), "the connection is lost"
            self._changed.clear()
            await self._changed.wait()

    def _send(self, head: bytes, body: bytes | memoryview) -> None:
        if len(body) <= JOIN_BYTES:
            self._transport.write(b"".join((head, body)))
        else:
            self._transport.writelines((head, body))


class Http1Connection(Connection):
    """Of S3."""

    async def ask(self, request: Request) -> int:
        """How many bytes the reply's body had."""
        self._partial, self._left, self._ended, self.received = b"", 0, False, 0
        self._send(request.head, request.body)
        await self._until(lambda: self._ended)
        return self.received

    def data_received(self, data: bytes) -> None:
        size = len(data)
        if not self._left:
            self._partial += data
            head, found, body = self._partial.partition(b"\r\n\r\n")
            if not found:
                return
            assert head.startswith(b"HTTP/1.1 200"), self._partial
            self._left = int(head.lower().partition(b"content-length: ")[2].partition(b"\r\n")[0])
            size = len(body)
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
        self._windows = {0: 65535}
        self._first_window = 65535
        self._tail = b""

    def connection_made(self, transport: Any) -> None:
        super().connection_made(transport)
        settings = settings_payload({INITIAL_WINDOW_SIZE: LARGEST, MAX_FRAME_SIZE: MIB})
        transport.write(
            PREFACE + frame(SETTINGS, 0, 0, settings) + frame(WINDOW_UPDATE, 0, 0, struct.pack(">I", LARGEST - 65535))
        )

    async def ask(self, call: Call) -> int:
        """How many bytes of DATA the reply had."""
        stream, windows = call.stream, self._windows
        self._ended, self.received = False, 0
        windows[stream] = self._first_window
        head, begin, place, end = call.head, call.begin, 0, len(call.rest)
        if not begin:
            windows[0] -= len(head)  # a little more than it takes
            self._transport.write(head)
        while begin or place < end:
            missing = len(begin) + end - place
            most = min(FRAME_BYTES, missing)
            if not head:
                await self._allowed(stream, most)
            size = min(most, windows[0], windows[stream])
            windows[0] -= size
            windows[stream] -= size
            after = place + size - len(begin)
            flags = END_STREAM if after == end else 0
            header = struct.pack(">HBBBI", size >> 8, size & 0xFF, DATA, flags, stream)
            self._send(head + header + begin, call.rest[place:after])
            head, begin, place = b"", b"", after
        await self._until(lambda: self._ended)
        del windows[stream]
        assert _SUCCEEDED in self._tail, self._tail
        return self.received

    async def _allowed(self, stream: int, size: int) -> None:
        await self._until(lambda: min(self._windows[0], self._windows[stream]) >= size)

    def data_received(self, data: bytes) -> None:
        place, end = self._skip, len(data)
        if place >= end:
            self._skip -= end
            return
        if self._partial:
            data, place, self._partial = self._partial + data, 0, b""
            end = len(data)
        while end - place >= _CONTROL_BYTES:
            size, kind = int.from_bytes(data[place : place + 3]), data[place + 3]
            after = place + _CONTROL_BYTES + size
            if kind == DATA:
                self.received += size
            elif after > end:
                break
            else:
                stream = int.from_bytes(data[place + 5 : place + _CONTROL_BYTES])
                self._control(kind, data[place + 4], stream, data[place + _CONTROL_BYTES : after])
            place = after
        self._skip = max(0, place - end)
        self._partial = data[place:]

    def _control(self, kind: int, flags: int, stream: int, payload: bytes) -> None:
        if kind == HEADERS:
            if not flags & END_STREAM:
                return
            self._tail, self._ended = payload, True
        elif kind == WINDOW_UPDATE:
            self._windows[stream] = self._windows.get(stream, 0) + int.from_bytes(payload)
        elif kind == SETTINGS and not flags & ACK:
            for code, value in struct.iter_unpack(">HI", payload):
                if code == INITIAL_WINDOW_SIZE:
                    self._first_window = value
            self._transport.write(frame(SETTINGS, ACK, 0))
        elif kind == PING and not flags & ACK:
            self._transport.write(frame(PING, ACK, 0, payload))
        self._changed.set()


def connected(
    port: int, connect: type[Any], requests: Sequence[Any], clients: int, reply_bytes: int
) -> Callable[[], None]:
    """Opens so many connections, and sends `WARMING` requests on each: clients keep theirs, and what the first requests
    cost would be most of a short round. What it returns sends the rest. Each answer has at least `reply_bytes`."""
    loop = uvloop.new_event_loop()
    opened = [loop.run_until_complete(loop.create_connection(connect, "127.0.0.1", port)) for _ in range(clients)]

    async def some(connection: Any, own: Sequence[Any]) -> None:
        for request in own:
            assert await connection.ask(request) >= reply_bytes

    async def send(part: Sequence[Any]) -> None:
        await asyncio.gather(*(some(connection, part[first::clients]) for first, (_, connection) in enumerate(opened)))

    def send_rest() -> None:
        loop.run_until_complete(send(requests[WARMING * clients :]))
        for transport, _ in opened:
            transport.close()
        loop.run_until_complete(loop.shutdown_asyncgens())
        loop.close()

    loop.run_until_complete(send(requests[: WARMING * clients]))
    return send_rest
