"""An HTTP/2 stream with a flow-controlled request body and response, as used by the ASGI and gRPC handlers.

A stream is finished when its handler has returned, its response has been written or reset, and its request has ended or
been abandoned.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Sequence
from typing import Protocol

from anvil_http.errors import ClientGone, ErrorCodes
from anvil_http.http2.connection import ServerConnection
from anvil_http.http2.receive_buffer import StreamReceiveBuffer
from anvil_http.http2.request_head import RequestHead
from anvil_http.http2.write_scheduler import WriteScheduler
from anvil_http.limits import ListenerLimits

Headers = Sequence[tuple[bytes, bytes]] | bytes
"""A header list, or a block already encoded with `encode_literals`."""
_EMPTY = memoryview(b"")
COPY_THRESHOLD_BYTES = 16 * 1024
"""The size below which copying a payload is cheaper than sending its prefix in a separate frame."""


class StreamOwner(Protocol):
    """The part of a connection that its streams use. `Http2Protocol` implements it."""

    connection: ServerConnection
    write_scheduler: WriteScheduler
    limits: ListenerLimits
    loop: asyncio.AbstractEventLoop
    now: Callable[[], float]
    scheme: str
    tls_version: str

    @property
    def client_address(self) -> str: ...

    def raise_stream_limit(self) -> None: ...

    def expect_uploads(self) -> None: ...

    def flush_response(self) -> None: ...

    def reset(self, stream: Http2Stream, code: int) -> None: ...

    def settle(self, stream: Http2Stream) -> None: ...


class Http2Stream:
    def __init__(self, owner: StreamOwner, stream_id: int, head: RequestHead) -> None:
        self.id = stream_id
        self.head = head
        self._owner = owner
        self._connection = owner.connection
        self._receive_buffer = StreamReceiveBuffer()
        self._received_bytes = 0
        self._read_started = False
        self._changed: asyncio.Event | None = None
        """The event that wakes readers. It is created lazily, because most requests arrive before they are read."""
        self._waiting = 0
        self._drain_waiter: asyncio.Future[None] | None = None
        self._drop_bytes = 0
        self.unsent = _EMPTY
        self._next_unsent = _EMPTY
        """The data to send immediately after `unsent`."""
        self.unsent_ends = False
        self.queued = False
        self.request_ended = False
        self.response_started = False
        self.response_ended = False
        self.gone = False
        """Whether the stream was reset by either side or the connection was lost."""
        self.on_lost: Callable[[], object] | None = None
        """A callback for when the stream is reset or lost, for handlers that do not wait for that."""
        self.task: asyncio.Task[None]
        """The task that runs the stream's handler."""
        self.handler_done = False
        self.last_activity_seconds = owner.now()
        """The time at which data was last transferred, or at which the server began to wait for it."""

    @property
    def client_address(self) -> str:
        return self._owner.client_address

    @property
    def scheme(self) -> str:
        """The scheme of the connection, whatever the request's `:scheme` claims."""
        return self._owner.scheme

    @property
    def tls_version(self) -> str:
        """The TLS version of the connection, or "" if it is not encrypted."""
        return self._owner.tls_version

    # Request

    def data(self, piece: memoryview) -> None:
        """Accept a piece of the request body that has already been charged to the receive windows."""
        self._received_bytes += len(piece)
        self.last_activity_seconds = self._owner.now()
        expected = self.head.content_length
        if expected is not None and self._received_bytes > expected:
            self._malformed()
        elif self.response_ended:
            self._drop(len(piece))
        else:
            self._receive_buffer.put(piece)
            if self._waiting:
                self._wake()

    def end_of_request(self) -> None:
        expected = self.head.content_length
        if expected is not None and self._received_bytes != expected:
            self._malformed()
            return
        self.request_ended = True
        if self._waiting:
            self._wake()
        if self.handler_done:
            self._owner.settle(self)

    def _malformed(self) -> None:
        """Reset the stream because the body's length differs from Content-Length (RFC 9113, 8.1.1)."""
        self._owner.reset(self, ErrorCodes.PROTOCOL_ERROR)

    def _drop(self, count: int) -> None:
        """Discard body data after an early response, so that a client that is still sending receives the response.

        Reset the stream once `linger_bytes` is exceeded.
        """
        self._drop_bytes += count
        if self._drop_bytes > self._owner.limits.linger_bytes:
            self.stop_request()
        else:
            self._connection.consumed(self.id, count)
            self._owner.write_scheduler.touch()

    def mark_long_lived(self) -> None:
        """Mark the stream as long-lived, so that it does not reduce the number of streams the client may open."""
        self._owner.raise_stream_limit()

    def served(self) -> None:
        """Record a successful request on an unproxied connection. After a large one, enlarge the initial window."""
        if self._received_bytes > self._owner.limits.initial_buffer_bytes:
            self._owner.expect_uploads()

    def stop_request(self) -> None:
        """Signal the client to stop sending the request body (RFC 9113, 8.1)."""
        if not self.request_ended and not self.gone:
            self._owner.reset(self, ErrorCodes.NO_ERROR)

    @property
    def awaiting_body(self) -> bool:
        return self._waiting > 0 and not self.request_ended

    async def read(self) -> bytes:
        """Wait for body data and return all that is available, or b"" at the end. May raise `ClientGone`."""
        return b"".join(await self.read_pieces())

    async def read_pieces(self) -> Sequence[memoryview | bytearray]:
        """Wait for body data and return it without copying. The returned buffers are never modified afterwards."""
        if not self._read_started and not self.request_ended:
            self._start_reading()
        while True:
            if self.gone:
                raise ClientGone("the client cancelled the request")
            if self._receive_buffer.size:
                count = self._receive_buffer.size
                pieces = self._receive_buffer.take()
                if not self.request_ended:
                    self._connection.consumed(self.id, count)
                    self._send_control()
                return pieces
            if self.request_ended:
                return ()
            await self._wait()

    def _start_reading(self) -> None:
        """Enlarge the receive window on the first read, unless the body fits in the initial window."""
        self._read_started = True
        limits, expected = self._owner.limits, self.head.content_length
        if expected is None or expected > limits.initial_buffer_bytes:
            self._connection.widen(self.id, limits.stream_window_bytes)
            self._send_control()

    def _send_control(self) -> None:
        """Flush pending window updates immediately, so that the peer can send while the handler is working."""
        if self._connection.has_output:
            self._owner.write_scheduler.flush()

    @property
    def at_end(self) -> bool:
        """Whether the request body has been read completely."""
        return self.request_ended and not self._receive_buffer.size

    async def wait_gone(self) -> None:
        """Wait until the stream is reset, the connection is lost or the response is complete."""
        while not self.gone and not self.response_ended:
            await self._wait()

    async def _wait(self) -> None:
        self.last_activity_seconds = self._owner.now()
        changed = self._changed = self._changed or asyncio.Event()
        changed.clear()
        self._waiting += 1
        try:
            await changed.wait()
        finally:
            self._waiting -= 1

    def _wake(self) -> None:
        if self._changed is not None:
            self._changed.set()

    # `dataplane.contracts.connection.FlowControl`

    def send_room(self) -> int:
        """Return the room for a payload, leaving enough for the prefix that `write_with_head` puts before it."""
        return max(0, self._owner.write_scheduler.room(self) - COPY_THRESHOLD_BYTES)

    def limit_send_buffer(self, socket_bytes: int) -> None:
        self._owner.write_scheduler.send_buffer.limit(socket_bytes)

    def mark_endless(self) -> None:
        """Do nothing, because a client leaves a stream by resetting it."""

    def allow_read_ahead(self, is_allowed: bool) -> None:
        """Set the size to which the receive window is replenished. What was already granted cannot be taken back."""
        limits = self._owner.limits
        if self.request_ended or not self._read_started:
            return
        if is_allowed:
            self._connection.widen(self.id, limits.stream_window_bytes)
            self._send_control()
        elif (state := self._connection.streams.get(self.id)) is not None:
            state.window.narrow(limits.initial_buffer_bytes)

    # Response

    def send_continue(self) -> None:
        if not self.gone and not self.response_started:
            self._connection.send_informational(self.id, b"100")
            self._owner.write_scheduler.touch()

    def send_head(self, headers: Headers, *, end: bool = False) -> None:
        """Send the response headers, which must begin with `:status` and have lower-case names."""
        self._check_open()
        self._connection.send_block(self.id, headers, end=end)
        self.response_started = True
        if end:
            self._reply_complete()
            self._owner.flush_response()
        else:
            self._owner.write_scheduler.touch()

    async def write(self, data: bytes | memoryview, *, end: bool = False) -> None:
        """Queue a piece of the response body, after waiting for the previous piece to be written.

        The data is not copied, so the caller must not modify it afterwards.
        """
        if self.unsent:
            await self._drained()
        self._check_open()
        if data:
            self.unsent = memoryview(data).cast("B") if isinstance(data, memoryview) else memoryview(data)
            self.unsent_ends = end
            self.last_activity_seconds = self._owner.now()
            self._owner.write_scheduler.enqueue(self)
        elif end:
            self._owner.write_scheduler.end(self)
            self._reply_complete()

    async def write_with_head(self, head: bytes, data: bytes | memoryview) -> None:
        """Write a short prefix followed by `data`, without copying a large payload.

        Wait until a large payload has been written, because further data would only sit in memory and drop out of the
        CPU cache.
        """
        scheduler, free = self._owner.write_scheduler, not self.unsent and not self.response_ended
        if len(data) < COPY_THRESHOLD_BYTES:
            whole = head + data if data else head
            if not (free and scheduler.try_send_small(self, whole)):
                await self.write(whole)
        elif not (free and scheduler.try_send_direct(self, head, data)):
            await self._write_long(head, memoryview(data))
        self.last_activity_seconds = self._owner.now()
        if self.unsent and len(head) + len(data) >= COPY_THRESHOLD_BYTES:
            await self._drained()

    async def _write_long(self, head: bytes, data: memoryview) -> None:
        if self.unsent:
            await self._drained()
        self._check_open()
        if self.takes(head, data):
            self._owner.write_scheduler.send_large(self, head, data)
            self._owner.write_scheduler.flush_soon()
        else:
            self._next_unsent = data
            await self.write(head)

    def takes(self, head: bytes, data: bytes | memoryview) -> bool:
        """Return whether a prefix and a large payload can be sent immediately."""
        if (
            self.unsent or self.response_ended or len(head) >= COPY_THRESHOLD_BYTES
        ):  # A long prefix may need several frames.
            return False
        return self._owner.write_scheduler.takes(self, len(head), len(data))

    def try_send_response(self, headers: bytes, head: bytes, data: bytes | memoryview, trailers: bytes) -> bool:
        """Complete the response in one write: `headers` unless already sent, then `head`, `data` and `trailers`.

        `data` is not copied, and the header blocks must be encoded with `encode_literals`. Return False if other
        streams are waiting or the peer cannot accept the data now.
        """
        if self.response_ended:
            return False
        scheduler = self._owner.write_scheduler
        if data or self.response_started or not scheduler.send_reply(self, headers, head, trailers):
            if not self.takes(head, data):
                return False
            if not self.response_started:
                self._connection.send_block(self.id, headers, end=False)
            scheduler.send_large(self, head, memoryview(data))
            self._connection.send_block(self.id, trailers, end=True)
        self.response_started = True
        self._reply_complete()
        self._owner.flush_response()
        return True

    async def send_trailers(self, headers: Headers) -> None:
        if self.unsent:
            await self._drained()
        self._check_open()
        self._connection.send_block(self.id, headers, end=True)
        self._reply_complete()
        self._owner.flush_response()

    def _check_open(self) -> None:
        if self.gone:
            raise ClientGone("the client cancelled the request")
        if self.response_ended:
            raise RuntimeError("the reply is complete already")

    async def _drained(self) -> None:
        self._drain_waiter = self._owner.loop.create_future()
        try:
            await self._drain_waiter
        finally:
            self._drain_waiter = None

    def sent(self, count: int) -> None:
        """Record that the write scheduler has sent `count` bytes of `unsent`."""
        self.last_activity_seconds = self._owner.now()
        if count < len(self.unsent):
            self.unsent = self.unsent[count:]
            return
        self.unsent, self._next_unsent = self._next_unsent, _EMPTY
        if self.unsent:
            return
        if self._drain_waiter is not None and not self._drain_waiter.done():
            self._drain_waiter.set_result(None)
        if self.unsent_ends:
            self._reply_complete()

    def _reply_complete(self) -> None:
        self.response_ended = True
        if self._waiting:
            self._wake()
        unread = self._receive_buffer.clear() if self._receive_buffer.size else 0
        if not self.request_ended:
            self._drop(unread)
            if not self.gone:
                self._owner.loop.call_later(self._owner.limits.linger_seconds, self.stop_request)
        if self.handler_done:
            self._owner.settle(self)

    # Teardown

    def lost(self) -> None:
        """Mark the stream as reset or disconnected, and wake all waiting tasks."""
        if self.gone:
            return
        self.gone = self.request_ended = self.response_ended = True
        self.unsent = self._next_unsent = _EMPTY
        self._receive_buffer.clear()
        self._wake()
        if self._drain_waiter is not None and not self._drain_waiter.done():
            self._drain_waiter.set_result(None)
        if self.on_lost is not None:
            self.on_lost()
        self._owner.settle(self)

    def abandon(self, code: int) -> None:
        """Abort the stream with RST_STREAM, unless it has already been reset."""
        if not self.gone:
            self._owner.reset(self, code)

    @property
    def over(self) -> bool:
        return self.handler_done and self.response_ended and self.request_ended
