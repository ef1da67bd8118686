"""The listener with an in-memory transport: HTTP/1 heads and bodies, HTTP/2 frames, gRPC framing.

Besides breaking nothing: the same bytes in other pieces are the same requests. A request that means one thing in one
piece and another in two is how requests are smuggled past a proxy.
"""

from __future__ import annotations

import asyncio
import functools
import logging
import re
from collections.abc import Sequence
from typing import Any

import uvicorn
from hpack import Encoder
from uvicorn.server import ServerState

from anvil_http.http2.connection import PREFACE
from anvil_http.http2.grpc_wire import (
    GrpcStatusError,
    MessageReader,
    decode_metadata,
    frame_message,
    parse_single_message,
    timeout_seconds,
)
from anvil_http.limits import ListenerLimits
from anvil_http.multiplexer import mux_protocol
from tests.fuzz.source import Source, cuts
from tests.fuzz.target import Target
from tests.support.doubles.fake_transport import FakeTransport
from tests.support.requests.raw_http2 import (
    CONTINUATION,
    DATA,
    END_HEADERS,
    END_STREAM,
    GOAWAY,
    HEADERS,
    PADDED,
    PING,
    PRIORITY,
    RST_STREAM,
    SETTINGS,
    WINDOW_UPDATE,
    frame,
    settings_payload,
)

LIMITS = ListenerLimits(
    max_streams=8, header_bytes=4096, header_count=32, request_buffer_bytes=4096, stream_window_bytes=8192
)
_TURNS = 200
_TOKEN = re.compile(rb"[!#$%&'*+\-.^_`|~0-9a-z]+")
_METHOD = re.compile(r"[!-~]+")
Request = tuple[str, bytes, bytes, tuple[tuple[bytes, bytes], ...], bytes]


class _Recorder:
    """Answers with what it read; notes every request that came whole."""

    def __init__(self) -> None:
        self.requests: list[Request] = []
        self.running = self.max_running = 0

    async def __call__(self, scope: dict[str, Any], receive: Any, send: Any) -> None:
        _check_scope(scope)
        self.running += 1
        self.max_running = max(self.max_running, self.running)
        try:
            body = b"" if scope["raw_path"].startswith(b"/unread") else await self._read(receive)
            if body is None:
                return
            self.requests.append(
                (scope["method"], scope["raw_path"], scope["query_string"], tuple(scope["headers"]), body)
            )
            size = b"%d" % len(body)
            await send({"type": "http.response.start", "status": 200, "headers": [(b"content-length", size)]})
            await send({"type": "http.response.body", "body": body})
        finally:
            self.running -= 1

    @staticmethod
    async def _read(receive: Any) -> bytes | None:
        pieces = []
        while True:
            message = await receive()
            if message["type"] != "http.request":
                return None
            pieces.append(message["body"])
            if not message["more_body"]:
                return b"".join(pieces)


def _check_scope(scope: dict[str, Any]) -> None:
    """What the gateway may rely on."""
    assert _METHOD.fullmatch(scope["method"])
    path: bytes = scope["raw_path"]
    assert path[:1] == b"/" or path == b"*", path
    assert not set(path + scope["query_string"]) & {0, 10, 13, 32}
    assert b"?" not in path
    names = [name for name, _ in scope["headers"]]
    assert names.count(b"host") == 1 or (scope["http_version"] == "1.0" and b"host" not in names)
    assert len({value for name, value in scope["headers"] if name == b"content-length"}) <= 1
    for name, value in scope["headers"]:
        assert _TOKEN.fullmatch(name), name
        assert not set(value) & {0, 10, 13}, value
    assert scope["scheme"] == "http", "a cleartext connection claims TLS"
    assert len(names) <= LIMITS.header_count
    assert sum(len(name) + len(value) for name, value in scope["headers"]) <= LIMITS.header_bytes
    headers = dict(scope["headers"])
    assert b"transfer-encoding" not in headers or scope["http_version"] == "1.1"
    if not headers.get(b"content-type", b"").startswith(b"application/grpc"):
        assert not set(headers.get(b"host", b"")) & set(b" \t/\\@?#"), headers[b"host"]


class _Complaints(logging.Handler):
    """Warnings and worse: the listener has none to make about its input."""

    def __init__(self) -> None:
        super().__init__(logging.WARNING)
        self.records: list[logging.LogRecord] = []

    def emit(self, record: logging.LogRecord) -> None:
        self.records.append(record)


class _Bench:
    """One loop and one configuration for all inputs of the process."""

    def __init__(self) -> None:
        self.loop = asyncio.new_event_loop()
        self.failures: list[dict[str, Any]] = []
        self.loop.set_exception_handler(lambda _, context: self.failures.append(context))
        self.complaints = _Complaints()
        logging.getLogger().addHandler(self.complaints)

    def requests(self, pieces: Sequence[bytes]) -> list[Request]:
        """What the application was asked when `pieces` came, one a turn of the loop."""
        self.failures.clear()
        self.complaints.records.clear()
        app = _Recorder()
        self.loop.run_until_complete(self._converse(app, pieces))
        assert not self.failures, self.failures
        assert not self.complaints.records, [
            (record.getMessage(), record.exc_info) for record in self.complaints.records
        ]
        assert app.max_running <= LIMITS.max_streams
        return app.requests

    async def _converse(self, app: _Recorder, pieces: Sequence[bytes]) -> None:
        state = ServerState()
        protocol: Any = _protocol()(config=_config(app), server_state=state, app_state={}, _loop=self.loop)
        transport = FakeTransport(protocol)
        protocol.connection_made(transport)
        for piece in pieces:
            if transport.ended:
                break
            transport.protocol.data_received(piece)
            await asyncio.sleep(0)
        for _ in range(20):
            await asyncio.sleep(0)
        transport.protocol.connection_lost(None)  # type: ignore[attr-defined]
        for _ in range(_TURNS):
            if not state.tasks:
                break
            await asyncio.sleep(0)
        assert not state.tasks, "a request outlives its connection"


@functools.cache
def _bench() -> _Bench:
    return _Bench()


@functools.cache
def _protocol() -> Any:
    return mux_protocol(LIMITS)


def _config(app: Any) -> uvicorn.Config:
    config = _loaded_config()
    config.loaded_app = app
    return config


@functools.cache
def _loaded_config() -> uvicorn.Config:
    config = uvicorn.Config(_Recorder(), http=mux_protocol(LIMITS), ws="none", lifespan="off", log_config=None)
    config.load()
    return config


def run_http1(data: bytes) -> None:
    """`sizes of four pieces, bytes of the connection`."""
    source = Source(data)
    sizes, wire = source.take(4), source.rest()
    if wire.startswith(PREFACE[:4]):
        return
    whole = _bench().requests([wire])
    other = _bench().requests(cuts(wire, sizes))
    length = min(len(whole), len(other))
    assert whole[:length] == other[:length], "the pieces change what is asked"
    if whole:
        head = wire.lstrip(b"\r\n").partition(b"\r\n\r\n")[0].lower()
        assert all(b"\n" + name + b":" in head for name, _ in whole[0][3]), "a header comes from outside the head"


def run_http2(data: bytes) -> None:
    """`sizes of four pieces, frames after the preface`."""
    source = Source(data)
    sizes, frames = source.take(4), PREFACE + source.rest()
    whole = set(_bench().requests([frames]))
    other = set(_bench().requests(cuts(frames, sizes)))
    assert whole <= other or other <= whole, "the pieces change what is asked"


def run_grpc(data: bytes) -> None:
    """`which, bytes`: message framing in any pieces, metadata, timeouts."""
    source = Source(data)
    kind, rest = source.byte() % 3, source.rest()
    try:
        if kind == 0:
            _grpc_messages(rest)
        elif kind == 1:
            name, _, value = rest.partition(b":")
            if _TOKEN.fullmatch(name):
                decode_metadata([(name, value)])
        else:
            assert 0 <= timeout_seconds(rest) < 10**12
    except GrpcStatusError as refusal:
        assert 0 < refusal.code <= 16


def _grpc_messages(data: bytes) -> None:
    limit = 1000
    if (only := parse_single_message(memoryview(data), limit)) is not None:
        assert frame_message(bytes(only)) == data and len(only) <= limit
    whole = MessageReader(limit).feed(data)
    assert all(len(message) <= limit for message in whole)
    reader = MessageReader(limit)
    pieces = [message for at in range(0, len(data), 7) for message in reader.feed(data[at : at + 7])]
    assert pieces == whole
    assert b"".join(map(frame_message, whole)) == data[: sum(map(len, whole)) + 5 * len(whole)]


def _http1_seeds() -> list[bytes]:
    host = b"Host: a\r\n"
    requests = (
        b"GET /b/k?x=%20 HTTP/1.1\r\n" + host + b"Range: bytes=0-1\r\n\r\n",
        b"PUT /b/k HTTP/1.1\r\n" + host + b"Content-Length: 5\r\n\r\nhelloGET / HTTP/1.1\r\n" + host + b"\r\n",
        b"PUT /b/k HTTP/1.1\r\n" + host + b"Transfer-Encoding: chunked\r\n\r\n5\r\nhello\r\n0\r\nx: y\r\n\r\n",
        b"PUT /unread HTTP/1.1\r\n" + host + b"Expect: 100-continue\r\nContent-Length: 3\r\n\r\nabc",
        b"GET http://other/b/../k HTTP/1.1\r\n" + host + b"\r\n",
        b"OPTIONS * HTTP/1.1\r\n" + host + b"\r\n",
        b"CONNECT a:1 HTTP/1.1\r\n" + host + b"\r\n",
        b"PUT / HTTP/1.1\r\n" + host + b"Content-Length: 1\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n",
        b"PUT / HTTP/1.1\r\n" + host + b"Connection: Upgrade\r\nUpgrade: h2c\r\nContent-Length: 4\r\n\r\nbody",
        b"GET / HTTP/1.0\r\n\r\n",
        b"PUT / HTTP/1.0\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n",
        b"PUT / HTTP/1.1\r\nHost: [::1]:1 \r\nTransfer-Encoding: chunked \r\n\r\n0\r\n\r\n",
        b"GET / HTTP/1.1\r\nHost: a b/c\r\n\r\n",
        b"GET / HTTP/1.1\r\n" + host + host + b"\r\n",
        b"GET /a HTTP/1.1\r\n" + host + b" folded: x\r\n\tmore\r\n\r\n",
    )
    return [b"\x05\x20\x01\x00" + request for request in requests]


def _http2_seeds() -> list[bytes]:
    encoder = Encoder()

    def head(method: str, path: str, *more: tuple[str, str]) -> bytes:
        pseudo = [(":method", method), (":scheme", "http"), (":authority", "a"), (":path", path)]
        return bytes(encoder.encode([*pseudo, *more]))

    start = frame(SETTINGS, 0, 0, settings_payload({4: 70_000}))
    get = frame(HEADERS, END_HEADERS | END_STREAM, 1, head("GET", "/b/k?x"))
    put = frame(HEADERS, END_HEADERS, 3, head("PUT", "/b/k", ("content-length", "5")))
    block = head("GET", "/long", ("x-long", "v" * 99))
    return [
        b"\x09\x11\x01\x00" + start + body
        for body in (
            get,
            put + frame(DATA, END_STREAM, 3, b"hello"),
            put + frame(DATA, PADDED | END_STREAM, 3, b"\x02hello\0\0"),
            put + frame(RST_STREAM, 0, 3, bytes(4)) + frame(WINDOW_UPDATE, 0, 0, b"\0\0\0\x09"),
            frame(HEADERS, END_STREAM, 1, block[:9]) + frame(CONTINUATION, END_HEADERS, 1, block[9:]),
            frame(PING, 0, 0, bytes(8)) + frame(PRIORITY, 0, 1, bytes(5)) + frame(GOAWAY, 0, 0, bytes(8)),
            frame(SETTINGS, 0, 0, settings_payload({1: 0, 3: 1, 5: 16384, 6: 100})) + get,
            put + frame(DATA, 0, 3, b"hel") + frame(HEADERS, END_HEADERS | END_STREAM, 3, encoder.encode([("t", "1")])),
            frame(HEADERS, END_HEADERS | END_STREAM, 1, b"\x82\x87\x84\x41\x01a"),  # :scheme https
            frame(HEADERS, END_HEADERS | END_STREAM, 1, b"\x82\x86\x84\x41\x01a" + b"\x90" * 40),  # 41 headers
        )
    ]


TARGETS = (
    Target(
        "http1",
        run_http1,
        _http1_seeds,
        (b"\r\n\r\n", b"Host: a\r\n", b"Content-Length: ", b"Transfer-Encoding: chunked\r\n", b"Transfer-Encoding: ",
         b"HTTP/1.1\r\n", b"0\r\n\r\n", b"Expect: 100-continue\r\n", b"Connection: close\r\n", b"Upgrade: x\r\n",
         b"GET / ", b"PUT /unread ", b"http://", b" chunked", b"\n\n", b"\x0b", b"Connection: Upgrade\r\n"),
    ),
    Target(
        "http2",
        run_http2,
        _http2_seeds,
        (frame(SETTINGS, 0, 0), frame(DATA, END_STREAM, 1, b"x"), frame(RST_STREAM, 0, 1, bytes(4)),
         frame(WINDOW_UPDATE, 0, 1, b"\x7f\xff\xff\xff"), frame(PING, 0, 0, bytes(8)), frame(CONTINUATION, 4, 1),
         b"\x82\x86\x84\x41\x01a", b"\x00\x00\x05\x01\x05\x00\x00\x00\x01"),
    ),
    Target(
        "grpc",
        run_grpc,
        lambda: [b"\x00" + frame_message(b"abc") + frame_message(b""), b"\x01x-bin:AAEC,AA", b"\x0210S", b"\x01a:b"],
        (b"grpc-", b"-bin:", b"99999999H", b"\x00\x00\x00\x00\x00"),
    ),
)  # fmt: skip
