"""The client side of upgraded connections to a peer, and the pool in which they are reused.

Each connection serves one request at a time, so a large response delays no other request, and the connections are
spread over the peer's workers.
"""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Callable, Mapping, Sequence
from typing import Any

import aiohttp

from dataplane.transport.base import Buffer
from dataplane.transport.peers.auth import derive_connection_key
from dataplane.transport.peers.bulk_window import BulkMessage
from dataplane.transport.peers.messages import (
    ACCEPT_UNSIGNED,
    MAX_PAYLOAD_BYTES,
    UNSIGNED_BYTES,
    BadMessage,
    ConnectionAuthenticator,
    MessageAuthenticator,
    PeerMessage,
)
from dataplane.transport.peers.wire import NONCE_HEADER, MessageWire


class RejectedByPeerError(Exception):
    """The peer understood the request but rejected it. The message gives the reason."""


class PeerStream(MessageWire):
    """A client connection to a peer. It aborts itself if a request fails."""

    def __init__(
        self, seal: MessageAuthenticator, http: aiohttp.ClientResponse, left: Callable[[PeerStream], None]
    ) -> None:
        """Wrap an upgraded connection.

        `http` is the 101 response, and aiohttp counts the connection as in use until that is closed.
        """
        super().__init__(seal)
        self._http = http
        self._http_protocol = None if http.connection is None else http.connection.protocol
        self._on_closed = left
        self._accepts_unsigned = False
        self._limit: asyncio.TimerHandle | None = None

    async def request(
        self,
        path: str,
        description: Mapping[str, Any],
        payload: Sequence[Buffer],
        cancelled: Callable[[PeerStream], None] | None = None,
        bulk: BulkMessage | None = None,
    ) -> PeerMessage:
        """Send a request and return the response. Raises `RejectedByPeerError`, `BadMessage` or ConnectionError.

        If the caller is cancelled before the response starts, `cancelled` is called with the connection so that it can
        be drained.
        """
        try:
            self.send(path, description, payload, bulk)
            response = await self.read_response()
        except asyncio.CancelledError:
            if cancelled is None or self.mid_message:
                self.abort()
            else:
                cancelled(self)
            raise
        except BaseException:
            self.abort()
            raise
        if bulk is not None:
            bulk.record_response()
        return response

    def send(
        self, path: str, description: Mapping[str, Any], payload: Sequence[Buffer], bulk: BulkMessage | None
    ) -> None:
        """Send a request without waiting for its response. Raises ConnectionError."""
        self._accepts_unsigned = bool(description.get(ACCEPT_UNSIGNED))
        self.write_buffers(self.seal.seal({"ask": path, **description}, payload))
        if bulk is not None:
            bulk.attach(self)

    async def read_response(self) -> PeerMessage:
        message = await self.receive()
        if "refused" in message.description:
            raise RejectedByPeerError(str(message.description["refused"]))
        count = message.description.get(UNSIGNED_BYTES)
        if count is None:
            return message
        if not self._accepts_unsigned or not isinstance(count, int) or not 0 <= count <= MAX_PAYLOAD_BYTES:
            raise BadMessage(f"unexpected unsigned data of {count!r} bytes")
        self.mid_message = True
        data = await self._read_exactly(count)
        self.mid_message = False
        return PeerMessage(message.description, memoryview(data))

    def when(self) -> float | None:
        return None if self._limit is None else self._limit.when()

    def reschedule(self, when: float | None) -> None:
        """Set or clear the response deadline in event loop time, like `asyncio.Timeout.reschedule`."""
        if self._limit is not None:
            self._limit.cancel()
        self._limit = None if when is None else self.loop.call_at(when, self.expire)

    # Forward these events to aiohttp, which may still be sending the upgrade request, and waits for the connection to
    # end when it closes.

    def pause_writing(self) -> None:
        super().pause_writing()
        if self._http_protocol is not None:
            self._http_protocol.pause_writing()

    def resume_writing(self) -> None:
        super().resume_writing()
        if self._http_protocol is not None:
            self._http_protocol.resume_writing()

    def connection_lost(self, exc: Exception | None) -> None:
        super().connection_lost(exc)
        self._on_closed(self)
        if self._http_protocol is not None:
            self._http_protocol.connection_lost(exc)
        self._http.close()


class _LeftoverParser:
    """A stand-in parser that collects the bytes that aiohttp received after the headers of the 101 response."""

    def __init__(self) -> None:
        self.received = b""

    def feed_data(self, data: bytes) -> tuple[bool, bytes]:
        self.received += data
        return False, b""

    def feed_eof(self) -> None:
        """Ignore the end of the stream, which the connection reports itself."""


class PeerStreamPool:
    """The pool of idle connections to one peer. The most recently used is reused first, so surplus ones expire."""

    def __init__(self, *, keep_seconds: float, most: int) -> None:
        self._keep_seconds = keep_seconds
        self._max_streams = most
        self._all: set[PeerStream] = set()
        self._retired: set[PeerStream] = set()
        self._idle: deque[tuple[PeerStream, float]] = deque()
        self._timer: asyncio.TimerHandle | None = None
        self._closed = False

    def adopt(self, response: aiohttp.ClientResponse, key: bytes) -> PeerStream:
        """Take over the connection of a 101 response from aiohttp. Raises `BadMessage` or ConnectionError."""
        connection = response.connection
        if connection is None or connection.transport is None or connection.protocol is None:
            raise ConnectionResetError("the connection has ended")
        try:
            nonce = bytes.fromhex(response.headers.get(NONCE_HEADER, ""))
        except ValueError as error:
            raise BadMessage(f"the nonce of a connection: {error}") from error
        stream = PeerStream(
            ConnectionAuthenticator(derive_connection_key(key, nonce), asks=True), response, self._remove
        )
        rest = _LeftoverParser()
        transport = connection.transport
        connection.protocol.set_parser(rest, None)
        self._all.add(stream)
        stream.start(transport, rest.received)
        return stream

    def take(self) -> PeerStream | None:
        while self._idle:
            stream, _ = self._idle.pop()
            if stream.open:
                return stream
        return None

    def release(self, stream: PeerStream) -> None:
        """Return a connection to the pool, or close it if it is retired or the pool is closed or at its limit."""
        if self._closed or stream in self._retired or len(self._all) >= self._max_streams:
            # At the connection limit, another request may be waiting to open one.
            stream.abort()
            return
        self._idle.append((stream, asyncio.get_running_loop().time()))
        if self._timer is None:
            self._timer = asyncio.get_running_loop().call_later(self._keep_seconds, self._expire)

    def retire_all(self) -> None:
        """Stop reusing the existing connections. Those in use are closed when their request finishes."""
        self._retired = set(self._all)
        self.close_idle()

    def retire(self, is_outdated: Callable[[PeerStream], bool]) -> None:
        """Do the same as `retire_all` with some of the connections."""
        self._retired.update(filter(is_outdated, self._all))
        for stream, _ in self._idle:
            if stream in self._retired:
                stream.abort()

    @property
    def has_retired(self) -> bool:
        return any(stream.open for stream in self._retired)

    def close_idle(self) -> None:
        while (stream := self.take()) is not None:
            stream.abort()

    def close(self) -> None:
        """Close the idle connections. Those in use are closed when their request finishes."""
        self._closed = True
        self.close_idle()
        if self._timer is not None:
            self._timer.cancel()

    def _expire(self) -> None:
        loop = asyncio.get_running_loop()
        while self._idle and self._idle[0][1] + self._keep_seconds <= loop.time():
            self._idle.popleft()[0].abort()
        self._timer = None
        if self._idle:
            self._timer = loop.call_at(self._idle[0][1] + self._keep_seconds, self._expire)

    def _remove(self, stream: PeerStream) -> None:
        self._all.discard(stream)
        self._retired.discard(stream)
