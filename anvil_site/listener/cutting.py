"""How a connection is ended whose peer is not waited for any more. Must not know protocols."""

from __future__ import annotations

import asyncio
import contextlib
import socket
import struct

_AT_ONCE = struct.pack("ii", 1, 0)


def was_reset(transport: asyncio.Transport) -> bool:
    """Return whether the peer has reset the connection. A transport that no longer reads would not notice."""
    connection = transport.get_extra_info("socket")
    return connection is not None and connection.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR) != 0


def cut(transport: asyncio.Transport) -> None:
    """Ends it by a reset. A plain close leaves what the peer has not taken to the kernel, which for a peer that takes
    nothing keeps megabytes of it for minutes; and the peer would take what it has for all there is."""
    connection = transport.get_extra_info("socket")
    if connection is not None:
        with contextlib.suppress(OSError):
            connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, _AT_ONCE)
    transport.abort()
