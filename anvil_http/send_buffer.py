"""Measures and limits the response data that waits in a connection's transport and in its socket."""

from __future__ import annotations

import asyncio
import contextlib
import fcntl
import socket
import struct
import sys
from typing import Final

LIMITED_TRANSPORT_BYTES: Final = 16 * 1024
_OVERHEAD_SHARE: Final = 16
"""A sixteenth of the room is left for framing, TLS records and the kernel's own structures."""

_SIOCOUTQNSD: Final = 0x894B
_TCP_NOTSENT_LOWAT: Final = 25  # Not every build of Python has the name.
_SO_MEMINFO: Final = 55
_MEMINFO: Final = struct.Struct("=12xI4xI")
"""The fields SK_MEMINFO_SNDBUF and SK_MEMINFO_WMEM_QUEUED."""


def _unsent_in_socket(connection: socket.socket) -> int:
    return int.from_bytes(fcntl.ioctl(connection.fileno(), _SIOCOUTQNSD, bytes(4)), sys.byteorder)


def blocked_bytes(transport: asyncio.Transport) -> int:
    """Return 0 if the transport has written everything, and otherwise all data that the client has yet to accept.

    The socket's part shows the progress of a slow client long before the transport can write again.
    """
    count = transport.get_write_buffer_size()
    if count and (connection := transport.get_extra_info("socket")) is not None:
        with contextlib.suppress(OSError, ValueError):
            count += _unsent_in_socket(connection)
    return count


class SendBuffer:
    """The send buffer of one connection. `transport_bytes` is the transport's usual high-water mark."""

    def __init__(self, transport: asyncio.Transport, transport_bytes: int) -> None:
        self._transport = transport
        self._transport_bytes = transport_bytes
        self._limits = self._socket_bytes = 0

    def room(self) -> int:
        """Return how much the socket would accept at once, or 0 if the system does not tell."""
        transport = self._transport
        if transport.is_closing() or transport.get_write_buffer_size():
            return 0
        if (connection := transport.get_extra_info("socket")) is None:
            return 0
        try:
            capacity, queued = _MEMINFO.unpack(connection.getsockopt(socket.SOL_SOCKET, _SO_MEMINFO, _MEMINFO.size))
            room: int = capacity - queued
            if self._limits:
                room = min(room, self._socket_bytes - _unsent_in_socket(connection))
        except OSError, struct.error:
            return 0
        return max(0, room - room // _OVERHEAD_SHARE)

    def limit(self, socket_bytes: int) -> None:
        """Limit the socket's unsent data for one response, or lift that response's limit with 0."""
        self._limits += 1 if socket_bytes else -1
        if socket_bytes or not self._limits:
            self._socket_bytes = socket_bytes  # For the kernel, 0 selects the system's default.
        transport = self._transport
        if transport.is_closing():
            return
        transport.set_write_buffer_limits(high=LIMITED_TRANSPORT_BYTES if self._limits else self._transport_bytes)
        if (connection := transport.get_extra_info("socket")) is not None:
            with contextlib.suppress(OSError):
                connection.setsockopt(socket.IPPROTO_TCP, _TCP_NOTSENT_LOWAT, self._socket_bytes)
