"""Schedules and batches the writes of one HTTP/2 connection.

Streams with data to send are served round-robin, one quantum at a time, so a large response cannot starve the others. A
stream without send window leaves the queue and costs nothing.
"""

from __future__ import annotations

import asyncio
from collections import deque
from typing import Protocol

from anvil_http.http2.connection import Buffers, ServerConnection
from anvil_http.limits import ListenerLimits
from anvil_http.send_buffer import SendBuffer

FLUSH_BYTES = 256 * 1024
"""The amount of buffered output that triggers a flush before the end of the event loop iteration."""
SINGLE_STREAM_BYTES = 1024 * 1024
"""The write size when no other stream is waiting. It is large because every socket pause slows a large response."""
JOIN_BYTES = 32 * 1024
"""The maximum size at which joining buffers is cheaper than a vectored write."""


class WritableStream(Protocol):
    """The interface that the scheduler needs from a stream. The scheduler uses `queued` to enqueue it only once."""

    id: int
    queued: bool
    unsent: memoryview
    unsent_ends: bool

    def sent(self, count: int) -> None: ...


class WriteScheduler:
    def __init__(
        self,
        transport: asyncio.Transport,
        connection: ServerConnection,
        loop: asyncio.AbstractEventLoop,
        limits: ListenerLimits,
    ) -> None:
        self._transport = transport
        self.send_buffer = SendBuffer(transport, limits.write_buffer_bytes)
        self._connection = connection
        self._loop = loop
        self._quantum_bytes = limits.quantum_bytes
        self._queue: deque[WritableStream] = deque()
        self._buffers: Buffers = []
        self._buffered_bytes = 0
        self._flush_handle: asyncio.Handle | None = None
        self._paused = False
        self.sent_bytes = 0
        """The total number of DATA bytes sent on the connection."""

    def enqueue(self, stream: WritableStream) -> None:
        """Queue a stream that has new data or more send window, and write as much as possible."""
        if not stream.queued:
            stream.queued = True
            self._queue.append(stream)
        self.pump()

    def try_send_small(self, stream: WritableStream, data: bytes) -> bool:
        """Send a small amount of data without queuing, for a stream with no other pending output.

        Return False if other streams are waiting or the peer cannot accept it.
        """
        if self._queue or self._paused or not self._connection.write_small(stream.id, data):
            return False
        self._buffered_bytes += len(data)
        self.sent_bytes += len(data)
        self.flush_soon()
        return True

    def send_reply(self, stream: WritableStream, headers: bytes, data: bytes, trailers: bytes) -> bool:
        """Buffer a complete short response, which the caller must flush.

        Return False if other streams are waiting or the peer cannot accept it.
        """
        if self._buffered_bytes >= FLUSH_BYTES:
            self.flush()
        if self._queue or self._paused or not self._connection.write_reply(stream.id, headers, data, trailers):
            return False
        self._buffered_bytes += len(data)
        self.sent_bytes += len(data)
        return True

    def takes(self, stream: WritableStream, head_bytes: int, data_bytes: int) -> bool:
        """Return whether `send_large` may be called, because no stream is waiting and the peer can accept the data."""
        size = head_bytes + data_bytes
        if self._queue or (data_bytes > SINGLE_STREAM_BYTES and size > self._quantum_bytes):
            return False
        if self._buffered_bytes >= FLUSH_BYTES:
            self.flush()
        return not self._paused and size <= self._connection.send_window(stream.id)

    def room(self, stream: WritableStream) -> int:
        """Return how much of a stream's data would reach the socket without waiting."""
        if self._queue or self._paused or stream.unsent:
            return 0
        return min(self._connection.send_window(stream.id), self.send_buffer.room() - self._buffered_bytes)

    def send_large(self, stream: WritableStream, head: bytes, data: memoryview) -> None:
        """Buffer a short prefix and a large payload, without copying the payload. The caller must flush them."""
        self._connection.write_data(stream.id, data, self._buffers, end=False, head=head)
        size = len(head) + len(data)
        self._buffered_bytes += size
        self.sent_bytes += size

    def try_send_direct(self, stream: WritableStream, head: bytes, data: bytes | memoryview) -> bool:
        """Write a large payload directly to the transport as one frame. This is the fast path for large responses.

        Return False if other output is pending or the size is unsuitable.
        """
        size = len(head) + len(data)
        if self._queue or self._buffers or self._paused or not FLUSH_BYTES <= len(data) <= SINGLE_STREAM_BYTES:
            return False
        if self._transport.is_closing() or not (header := self._connection.reserve_frame(stream.id, size)):
            return False
        self.sent_bytes += size
        self._transport.writelines((header + head, data))
        return True

    def flush_soon(self) -> None:
        """Flush now if enough output is buffered, and otherwise at the end of this event loop iteration."""
        if self._buffered_bytes >= FLUSH_BYTES:
            self.flush()
        else:
            self.touch()

    def forget(self, stream: WritableStream) -> None:
        if stream.queued:
            stream.queued = False
            self._queue.remove(stream)

    def pause(self) -> None:
        self._paused = True

    def resume(self) -> None:
        self._paused = False
        self.pump()

    def on_window_update(self) -> None:
        """Resume the waiting streams after the connection's send window has grown."""
        if self._queue:
            self.pump()

    def pump(self) -> None:
        """Write the queued streams in turn until the queue is empty, the socket is full or the window is exhausted."""
        connection, queue = self._connection, self._queue
        while queue and not self._paused and connection.outbound_flow_control_window > 0:
            if self._buffered_bytes >= FLUSH_BYTES:
                self.flush()
                continue
            stream = queue.popleft()
            stream.queued = False
            limit = self._quantum_bytes if queue else max(self._quantum_bytes, SINGLE_STREAM_BYTES)
            count = min(len(stream.unsent), connection.send_window(stream.id), limit)
            if count <= 0:
                continue
            data = stream.unsent
            ends = stream.unsent_ends and count == len(data)
            connection.write_data(stream.id, data[:count], self._buffers, end=ends)
            self._buffered_bytes += count
            self.sent_bytes += count
            stream.sent(count)
            if len(stream.unsent) and not stream.queued:
                stream.queued = True
                queue.append(stream)
        self.touch()

    def end(self, stream: WritableStream) -> None:
        """End the stream with an empty DATA frame, which needs no send window."""
        self._connection.write_data(stream.id, memoryview(b""), self._buffers, end=True)
        self.touch()

    def touch(self) -> None:
        """Schedule a flush for the end of this event loop iteration."""
        if self._flush_handle is None:
            self._flush_handle = self._loop.call_soon(self.flush)

    def flush(self) -> None:
        if self._flush_handle is not None:
            self._flush_handle.cancel()
            self._flush_handle = None
        if output := self._connection.take_output():
            self._buffers.append(output)
        if not self._buffers:
            return
        buffers, self._buffers, self._buffered_bytes = self._buffers, [], 0
        if self._transport.is_closing():
            return
        if len(buffers) == 1:
            self._transport.write(buffers[0])
        elif sum(map(len, buffers)) <= JOIN_BYTES:
            self._transport.write(b"".join(buffers))
        else:
            self._transport.writelines(buffers)
