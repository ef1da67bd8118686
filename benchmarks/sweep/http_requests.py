"""Sends encoded HTTP/1.1 requests with little CPU time, and checks their answers."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field, replace
from functools import partial
from typing import Any, Final

import httptools

from benchmarks.bench.target import Target
from benchmarks.sweep.client import Client, WrongAnswer, require_text

_JOIN_BYTES: Final = 32 << 10
"""Up to this size, a request is sent with one write."""


@dataclass(slots=True)
class Answer:
    status: int = 0
    headers: list[bytes] = field(default_factory=list)
    pieces: list[bytes] = field(default_factory=list)
    """The body after the first `matched_bytes`."""
    matched_bytes: int = 0
    """How much of the expected content has arrived. It is compared on arrival, because keeping it costs more."""


@dataclass(frozen=True, slots=True)
class HttpRequest:
    target: Target
    head: bytes
    body: bytes = b""
    status: int = 200
    text: str = ""
    """The text that the body or a header must contain. Headers have the form `lowercase-name: value`."""
    content: bytes | None = None
    """The exact body of the answer."""
    verify: Callable[[bytes], None] | None = None
    """A further check of the body."""
    endless: bool = False
    """Whether the answer is an endless stream, which is closed when `text` has arrived."""

    @classmethod
    def of(cls, target: Target, method: str, path: str, headers: Mapping[str, str], body: bytes = b"") -> HttpRequest:
        fields = {"host": target.host} | {name.lower(): value for name, value in headers.items()}
        if body or method in {"PUT", "POST"}:
            fields["content-length"] = str(len(body))
        lines = [f"{method} {path} HTTP/1.1", *(f"{name}: {value}" for name, value in fields.items()), "", ""]
        return cls(target, "\r\n".join(lines).encode(), body)

    def expect(self, text: str = "", status: int = 200, **more: Any) -> HttpRequest:
        return replace(self, text=text, status=status, **more)

    async def connect(self, client: Client) -> _Connection:
        connection = await client.connection(self.target.host, partial(_open, self.target, client))
        if connection.transport.is_closing():
            client.forget(self.target.host)
            connection = await client.connection(self.target.host, partial(_open, self.target, client))
        return connection

    async def send(self, client: Client) -> Answer:
        return await (await self.connect(client)).exchange(self)

    def check(self, answer: Answer) -> None:
        body = b"".join(answer.pieces)
        # A copy, a completion or a bulk deletion can report an error under the status 200.
        if answer.status != self.status or (self.status < 300 and b"<Error>" in body):
            raise WrongAnswer(f"expected the status {self.status}, got {answer.status}: {body[:400]!r}")
        if self.content is not None and (body or answer.matched_bytes != len(self.content)):
            raise WrongAnswer(f"the {len(self.content)} expected bytes differ after {answer.matched_bytes}")
        require_text(self.text, b"\n".join((body, *answer.headers)))
        if self.verify:
            self.verify(body)


class _Connection(asyncio.Protocol):
    """A connection with one request at a time. httptools calls the methods that begin with `on_`."""

    transport: Any
    _done: asyncio.Future[Answer] | None = None

    def exchange(self, request: HttpRequest) -> asyncio.Future[Answer]:
        self._request, self._answer = request, Answer()
        self._parser = httptools.HttpResponseParser(self)
        self._done = asyncio.get_running_loop().create_future()
        if len(request.body) <= _JOIN_BYTES:
            self.transport.write(request.head + request.body)
        else:
            self.transport.writelines((request.head, request.body))
        return self._done

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self.transport = transport

    def connection_lost(self, exc: Exception | None) -> None:
        if self._done and not self._done.done():
            self._done.set_exception(WrongAnswer(f"the connection closed before the answer's end: {exc!r}"))

    def data_received(self, data: bytes) -> None:
        self._parser.feed_data(data)

    def on_header(self, name: bytes, value: bytes) -> None:
        self._answer.headers.append(b"%b: %b" % (name.lower(), value))

    def on_headers_complete(self) -> None:
        self._answer.status = self._parser.get_status_code()
        if self._request.head.startswith(b"HEAD ") or (self._request.endless and not self._request.text):
            self.on_message_complete()

    def on_body(self, piece: bytes) -> None:
        answer, request = self._answer, self._request
        if request.content and not answer.pieces and request.content.startswith(piece, answer.matched_bytes):
            answer.matched_bytes += len(piece)
            return
        answer.pieces.append(piece)
        if request.endless and request.text.encode() in b"".join(answer.pieces):
            self.on_message_complete()

    def on_message_complete(self) -> None:
        if self._done and not self._done.done():
            if self._request.endless or b"connection: close" in self._answer.headers:
                self.transport.close()
            self._done.set_result(self._answer)


async def _open(target: Target, client: Client) -> _Connection:
    loop = asyncio.get_running_loop()
    transport, connection = await loop.create_connection(_Connection, target.address, target.port, ssl=target.tls)
    client.closing.callback(transport.abort)
    return connection
