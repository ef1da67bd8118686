"""The base class for both ends of a peer connection that was upgraded from HTTP to authenticated messages.

`messages` defines the message format.
"""

from __future__ import annotations

import asyncio
import contextlib
import fcntl
import socket
import struct
import termios
from collections.abc import Awaitable, Callable, Sequence
from typing import Final

from dataplane.runtime.bulk import BULK_BYTES, bulk_turn
from dataplane.transport.base import Buffer
from dataplane.transport.peers.messages import HEAD, MessageAuthenticator, PeerMessage, body_bytes
from dataplane.transport.peers.receive_buffer import PeerReceiveBuffer

PROTOCOL: Final = "anvil-shards/1"
"""The protocol name in the `Upgrade` header.

After the 101 response, each message gets one response, in order, starting with the upgrade request.
"""
NONCE_HEADER: Final = "anvil-nonce"
"""The response header with the nonce from which, with the request's key, both ends derive the connection key."""
WRITE_BUFFER_BYTES: Final = 256 << 10
STALL_SECONDS: Final = 60.0
"""The time after which a connection is aborted if the peer accepts none of the data being sent."""
DISTANT_SECONDS: Final = 0.002
"""The round-trip time from which waiting for each batch leaves a link idle for much of the time."""
_TCP_INFO_RTT: Final = struct.Struct("=68xI")
_TCP_INFO_MIN_RTT: Final = struct.Struct("=148xI")
"""The start of Linux's `struct tcp_info`, up to the smoothed or the shortest round-trip time in microseconds."""
_LOSS_BASED_CONTROLS: Final = (b"cubic", b"reno")


class MessageWire(asyncio.BufferedProtocol):
    """One end of a message connection. All transport failures are raised as ConnectionError."""

    def __init__(self, seal: MessageAuthenticator) -> None:
        self.seal = seal
        self.loop = asyncio.get_running_loop()
        self.transport: asyncio.Transport | None = None
        self._intake = PeerReceiveBuffer()
        self._early: memoryview | bytes = b""
        self._reading: asyncio.Future[None] | None = None
        self._paused = False
        self._draining: asyncio.Future[None] | None = None
        self._full = False
        self.mid_message = False
        """Whether a message is partly consumed. If it is not, a cancelled `receive` can safely be repeated."""
        self.written_bytes = 0
        self.on_data: Callable[[int], None] | None = None
        """A callback that receives the size of each piece of data that arrives."""

    # -- used by its owner ---------------------------------------------------------------------------------------

    @property
    def open(self) -> bool:
        return self.transport is not None and not self.transport.is_closing()

    @property
    def waits(self) -> bool:
        """Whether a read is waiting for data from the peer."""
        return self._reading is not None

    @property
    def has_unread_data(self) -> bool:
        return self._intake.has_data

    def acknowledged_bytes(self) -> int | None:
        """Return how many of `written_bytes` the peer's kernel has received, or None if that cannot be determined."""
        if self.transport is None or self.transport.is_closing():
            return None
        try:
            queued = fcntl.ioctl(self.transport.get_extra_info("socket").fileno(), termios.TIOCOUTQ, bytes(4))
        except OSError:
            return None
        return self.written_bytes - self.transport.get_write_buffer_size() - int(struct.unpack("i", queued)[0])

    def round_trip_seconds(self) -> float:
        """Return TCP's estimate of the round-trip time, or 0 if there is none."""
        return self._tcp_seconds(_TCP_INFO_RTT)

    def shortest_round_trip_seconds(self) -> float:
        """Return the shortest round trip of the connection's last minutes, or 0 if it is unknown."""
        return self._tcp_seconds(_TCP_INFO_MIN_RTT)

    def _tcp_seconds(self, field: struct.Struct) -> float:
        if self.transport is None or self.transport.is_closing():
            return 0.0
        if (connection := self.transport.get_extra_info("socket")) is None:
            return 0.0
        try:
            [microseconds] = field.unpack(connection.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, field.size))
        except OSError, struct.error:
            return 0.0
        return 0.0 if microseconds == 0xFFFF_FFFF else int(microseconds) / 1e6

    def _prefer_bbr(self, transport: asyncio.Transport) -> None:
        """Use BBR for a distant peer if the kernel offers it, because the usual controls start slowly after a pause."""
        if self.shortest_round_trip_seconds() >= DISTANT_SECONDS:
            connection, option = transport.get_extra_info("socket"), (socket.IPPROTO_TCP, socket.TCP_CONGESTION)
            with contextlib.suppress(OSError):
                if connection.getsockopt(*option, 16).rstrip(b"\0") in _LOSS_BASED_CONTROLS:
                    connection.setsockopt(*option, b"bbr")

    def start(self, transport: asyncio.Transport, received: bytes) -> None:
        """Take over a transport from another protocol. `received` is the data that has already arrived for this one."""
        self.transport = transport
        # uvloop switches to buffered reads only when reading is restarted.
        transport.pause_reading()
        self._paused = True
        transport.set_protocol(self)
        transport.set_write_buffer_limits(high=WRITE_BUFFER_BYTES)
        self._prefer_bbr(transport)
        self._early = memoryview(received)
        self._feed_early_data()
        self._resume()

    async def receive(self, hold: Callable[[int], Awaitable[None]] | None = None) -> PeerMessage:
        """Receive and verify the next message.

        `hold` is awaited with the size of the body before that is received. Raises `BadMessage`.
        """
        head = bytes(await self._read_exactly(HEAD.size))
        self.mid_message = True
        count = body_bytes(head)
        if hold is not None:
            await hold(count)
        body = await self._read_exactly(count)
        if count >= BULK_BYTES:
            await bulk_turn()
        message = self.seal.open(head, body)
        self.mid_message = False
        return message

    def write_buffers(self, buffers: Sequence[Buffer]) -> None:
        """Send the buffers of a message that `seal` has produced."""
        if self.transport is None or self.transport.is_closing():
            raise ConnectionResetError("the connection has ended")
        self.written_bytes += sum(map(len, buffers))
        self.transport.writelines(buffers)

    async def flushed(self) -> None:
        """Wait until the kernel has taken all written data, so that the connection no longer holds its buffers."""
        if self.transport is not None and self.transport.get_write_buffer_size():
            self.transport.set_write_buffer_limits(high=0)
            await self.drained()
            if self.open:
                self.transport.set_write_buffer_limits(high=WRITE_BUFFER_BYTES)

    async def drained(self) -> None:
        """Wait until the write buffer has mostly drained. Abort the connection if it makes no progress."""
        while self._full and self.transport is not None:
            unsent_bytes = self.transport.get_write_buffer_size()
            self._draining = self.loop.create_future()
            done, _ = await asyncio.wait([self._draining], timeout=STALL_SECONDS)
            if not done and self.transport is not None and self.transport.get_write_buffer_size() >= unsent_bytes:
                self.abort()
                raise ConnectionResetError("the peer takes no more")

    def expire(self) -> None:
        """Fail the pending read with TimeoutError."""
        if self._reading is not None and not self._reading.done():
            self._reading.set_exception(TimeoutError())

    def close(self) -> None:
        """Close the connection after the buffered data has been sent."""
        if self.transport is not None:
            self.transport.close()

    def abort(self) -> None:
        if self.transport is not None:
            self.transport.abort()

    # -- used by the event loop ----------------------------------------------------------------------------------

    def get_buffer(self, sizehint: int) -> memoryview:
        return self._intake.free()

    def buffer_updated(self, nbytes: int) -> None:
        buffer = self._intake
        buffer.add(nbytes)
        if self.on_data is not None:
            self.on_data(nbytes)
        if buffer.complete and self._reading is not None and not self._reading.done():
            self._reading.set_result(None)
        if not buffer.free():
            self._pause()

    def pause_writing(self) -> None:
        self._full = True

    def resume_writing(self) -> None:
        self._full = False
        if self._draining is not None and not self._draining.done():
            self._draining.set_result(None)

    def connection_lost(self, exc: Exception | None) -> None:
        self.transport = None
        if self._reading is not None and not self._reading.done():
            self._reading.set_exception(ConnectionResetError(str(exc or "the connection has ended")))
        if self._draining is not None and not self._draining.done():
            self._draining.set_result(None)

    # -- receiving -----------------------------------------------------------------------------------------------

    async def _read_exactly(self, count: int) -> Buffer:
        buffer = self._intake
        if not buffer.want(count):
            self._feed_early_data()
            if not buffer.complete:
                if self.transport is None:
                    raise ConnectionResetError("the connection has ended")
                self._resume()
                self._reading = self.loop.create_future()
                try:
                    await self._reading
                finally:
                    self._reading = None
        return buffer.take()

    def _feed_early_data(self) -> None:
        while self._early and (free := self._intake.free()):
            piece, self._early = self._early[: len(free)], self._early[len(free) :]
            free[: len(piece)] = piece
            self._intake.add(len(piece))

    def _pause(self) -> None:
        if not self._paused and self.transport is not None:
            self._paused = True
            self.transport.pause_reading()

    def _resume(self) -> None:
        if self._paused and not self._early and self._intake.free() and self.transport is not None:
            self._paused = False
            self.transport.resume_reading()
