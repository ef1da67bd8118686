"""Aborts TCP connections with a reset, and detects resets by the peer."""

from __future__ import annotations

import asyncio
import contextlib
import socket
import struct

_ZERO_LINGER = struct.pack("ii", 1, 0)


def was_reset(transport: asyncio.Transport) -> bool:
    """Return whether the peer has reset the connection. A transport that no longer reads would not notice."""
    connection = transport.get_extra_info("socket")
    return connection is not None and connection.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR) != 0


def abort_connection(transport: asyncio.Transport) -> None:
    """Abort the connection with a TCP reset.

    After a normal close, the kernel could hold megabytes of unsent data for minutes, and the peer could mistake a
    truncated response for a complete one.
    """
    connection = transport.get_extra_info("socket")
    if connection is not None:
        with contextlib.suppress(OSError):
            connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, _ZERO_LINGER)
    transport.abort()
