"""The way out of one HTTP/2 connection: whose turn it is, and few large writes instead of many small ones.

Streams that have bytes and window queue up; each writes a quantum and goes to the end of the queue, so a large reply
cannot starve the others. A stream without window is not in the queue and costs nothing. Must not know ASGI or gRPC.
"""

from __future__ import annotations

import asyncio
from collections import deque
from typing import Protocol

from anvil_site.listener.h2_connection import Buffers, ServerConnection
from anvil_site.listener.limits import Limits

FLUSH_BYTES = 256 * 1024
"""From here on nothing is added to what waits for the end of the loop's turn, to leave together."""
LONE_BYTES = 1024 * 1024
"""Written of a stream at a time while no other waits: each pause of the socket costs a large reply time."""
JOIN_BYTES = 32 * 1024
"""Up to this size one copy costs less than a vectored write."""


class Sender(Protocol):
    """A stream as the outlet sees it. `queued` is the outlet's own mark: a stream has one place in the queue."""

    id: int
    queued: bool
    unsent: memoryview
    unsent_ends: bool

    def sent(self, count: int) -> None: ...


class Outlet:
    def __init__(
        self,
        transport: asyncio.Transport,
        connection: ServerConnection,
        loop: asyncio.AbstractEventLoop,
        limits: Limits,
    ) -> None:
        self._transport = transport
        self._connection = connection
        self._loop = loop
        self._quantum_bytes = limits.quantum_bytes
        self._queue: deque[Sender] = deque()
        self._buffers: Buffers = []
        self._buffered_bytes = 0
        self._flush_handle: asyncio.Handle | None = None
        self._paused = False
        self.sent_bytes = 0
        """DATA bytes since the connection began."""

    def enqueue(self, stream: Sender) -> None:
        """The stream has bytes to send, or has been given window for them."""
        if not stream.queued:
            stream.queued = True
            self._queue.append(stream)
        self.pump()

    def send_at_once(self, stream: Sender, data: bytes) -> bool:
        """For a few bytes of a stream that has nothing else to send. False: others wait, or the peer has no room."""
        if self._queue or self._paused or not self._connection.write_small(stream.id, data):
            return False
        self._buffered_bytes += len(data)
        self.sent_bytes += len(data)
        self.leave_soon()
        return True

    def send_reply(self, stream: Sender, headers: bytes, data: bytes, trailers: bytes) -> bool:
        """The same for all of a short reply. The caller sees to it that it leaves."""
        if self._buffered_bytes >= FLUSH_BYTES:
            self.flush()
        if self._queue or self._paused or not self._connection.write_reply(stream.id, headers, data, trailers):
            return False
        self._buffered_bytes += len(data)
        self.sent_bytes += len(data)
        return True

    def takes(self, stream: Sender, head_bytes: int, data_bytes: int) -> bool:
        """Whether `send_long` may follow: nobody waits, and the peer has room."""
        size = head_bytes + data_bytes
        if self._queue or (data_bytes > LONE_BYTES and size > self._quantum_bytes):
            return False
        if self._buffered_bytes >= FLUSH_BYTES:
            self.flush()
        return not self._paused and size <= self._connection.send_window(stream.id)

    def send_long(self, stream: Sender, head: bytes, data: memoryview) -> None:
        """Many bytes, which are not copied, with a few before them. The caller sees to it that they leave."""
        self._connection.write_data(stream.id, data, self._buffers, end=False, head=head)
        size = len(head) + len(data)
        self._buffered_bytes += size
        self.sent_bytes += size

    def send_alone(self, stream: Sender, head: bytes, data: bytes | memoryview) -> bool:
        """The usual case of a large reply, in few steps: enough for a write of its own, in one frame, and nothing else
        waits. False: it is not so."""
        size = len(head) + len(data)
        if self._queue or self._buffers or self._paused or not FLUSH_BYTES <= len(data) <= LONE_BYTES:
            return False
        if self._transport.is_closing() or not (header := self._connection.frame_for(stream.id, size)):
            return False
        self.sent_bytes += size
        self._transport.writelines((header + head, data))
        return True

    def leave_soon(self) -> None:
        """At once where much has come together, else at the end of this turn of the loop."""
        if self._buffered_bytes >= FLUSH_BYTES:
            self.flush()
        else:
            self.touch()

    def forget(self, stream: Sender) -> None:
        if stream.queued:
            stream.queued = False
            self._queue.remove(stream)

    def pause(self) -> None:
        self._paused = True

    def resume(self) -> None:
        self._paused = False
        self.pump()

    def widened(self) -> None:
        """The connection's window is larger, for which streams may have waited."""
        if self._queue:
            self.pump()

    def pump(self) -> None:
        """Gives turns until the queue is empty or the socket or the connection's window is full."""
        connection, queue = self._connection, self._queue
        while queue and not self._paused and connection.outbound_flow_control_window > 0:
            if self._buffered_bytes >= FLUSH_BYTES:
                self.flush()
                continue
            stream = queue.popleft()
            stream.queued = False
            most = self._quantum_bytes if queue else max(self._quantum_bytes, LONE_BYTES)
            count = min(len(stream.unsent), connection.send_window(stream.id), most)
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

    def end(self, stream: Sender) -> None:
        """END_STREAM in a DATA frame without bytes, which needs no window."""
        self._connection.write_data(stream.id, memoryview(b""), self._buffers, end=True)
        self.touch()

    def touch(self) -> None:
        """Something may wait to be sent: sends it at the end of this turn of the loop."""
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
