"""The interface for upgrading an HTTP/1.1 connection to another protocol (RFC 9110, section 7.8)."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Mapping, Sequence
from typing import Any, Final, Protocol

SWITCHING_PROTOCOLS: Final = b"HTTP/1.1 101 Switching Protocols\r\nconnection: Upgrade\r\n"


class UpgradeProtocol(Protocol):
    """The protocol that serves a connection after an upgrade."""

    @property
    def headers(self) -> Sequence[tuple[bytes, bytes]]:
        """The headers of the 101 response, including `upgrade`."""
        ...

    def take_over(self, transport: asyncio.Transport, received: bytes, connections: set[Any]) -> None:
        """Take over the transport, and stay registered in `connections` until it closes.

        `received` is the data that followed the request headers.
        """
        ...

    def shutdown(self) -> None:
        """Begin a graceful shutdown, and close the connection once it is idle."""
        ...


UpgradeHandler = Callable[[Mapping[str, Any]], UpgradeProtocol | None]
"""A function that returns the successor protocol for an ASGI scope, or None to serve the request normally."""
