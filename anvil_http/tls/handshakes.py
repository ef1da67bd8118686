"""Detects TLS by the first byte of a connection, and completes the handshake before HTTP takes over."""

from __future__ import annotations

import asyncio
import contextlib
import logging
import ssl
from collections.abc import Callable, Mapping
from typing import Final, NamedTuple, cast

from anvil_http.connection_stats import ConnectionStats
from anvil_http.limits import ListenerLimits
from anvil_http.tls.transport import TlsTransport
from dataplane.contracts.connection import TLS_CIPHER, TLS_VERSION

logger = logging.getLogger("anvil_http.tls.handshakes")

_HANDSHAKE_RECORD: Final = 0x16
"""The first byte of every TLS connection. No HTTP request begins with it."""

ProtocolFactory = Callable[[Mapping[str, str]], asyncio.Protocol]
"""Creates the HTTP protocol of a connection, given the entries to add to the ASGI state of its requests."""


class TlsSettings(NamedTuple):
    context: Callable[[], ssl.SSLContext]
    """Returns the context for a new connection."""
    limits: ListenerLimits


class PendingHandshakes:
    """The connections of one listener that have sent nothing yet or are in their TLS handshake.

    They do not count against the connection limit. At their own limit the oldest is dropped, so that silent connections
    cannot lock out new clients.
    """

    def __init__(self, settings: TlsSettings, successor: ProtocolFactory, on_change: Callable[[], None]) -> None:
        self.settings = settings
        self.successor = successor
        self.stats = ConnectionStats()
        self._on_change = on_change
        self._pending: dict[_Handshake, None] = {}
        """The connections in order of arrival."""
        self._emptied = asyncio.Event()

    @property
    def count(self) -> int:
        return len(self._pending)

    def protocol(self) -> asyncio.Protocol:
        """Return the protocol for a new connection."""
        return _Handshake(self)

    def add(self, handshake: _Handshake) -> None:
        if self.count >= self.settings.limits.max_handshakes:
            next(iter(self._pending)).refuse("connections")
        self._pending[handshake] = None
        self._emptied.clear()

    def discard(self, handshake: _Handshake) -> None:
        self._pending.pop(handshake, None)
        self._on_change()
        if not self._pending:
            self._emptied.set()

    async def drain(self) -> None:
        """Give the handshakes a moment to complete, and drop the rest. Call this after the last accept."""
        if self._pending:
            with contextlib.suppress(TimeoutError):
                await asyncio.wait_for(self._emptied.wait(), self.settings.limits.last_request_seconds)
        for handshake in list(self._pending):
            handshake.refuse("timeout")


class _Handshake(asyncio.Protocol):
    def __init__(self, owner: PendingHandshakes) -> None:
        self._owner = owner
        self._tcp: asyncio.Transport
        self._timer: asyncio.TimerHandle
        self._tls: TlsTransport | None = None

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._tcp = cast("asyncio.Transport", transport)
        self._expire_in(self._owner.settings.limits.first_bytes_seconds)
        self._owner.add(self)

    def data_received(self, data: bytes) -> None:
        if self._tls is None:
            if data[0] != _HANDSHAKE_RECORD:
                self._serve_plain(data)
                return
            self._timer.cancel()
            self._expire_in(self._owner.settings.limits.header_seconds)
            self._tls = TlsTransport(self._tcp, self._owner.settings.context())
        try:
            is_complete = self._tls.handshake(data)
        except ssl.SSLError as error:
            self._owner.stats.refused("tls")
            logger.debug("TLS handshake failed: %s", error.reason, extra={"peer": self._tcp.get_extra_info("peername")})
            self._tcp.close()  # This sends the alert. The timer still bounds the wait.
            return
        if is_complete:
            self._unregister()
            session = self._tls.get_extra_info("ssl_object")
            state = {TLS_VERSION: session.version().removeprefix("TLSv"), TLS_CIPHER: session.cipher()[0]}
            self._tls.start(self._owner.successor(state))

    def connection_lost(self, exc: Exception | None) -> None:
        self._unregister()

    def refuse(self, reason: str) -> None:
        self._owner.stats.refused(reason)
        self._unregister()
        self._tcp.abort()

    def _serve_plain(self, data: bytes) -> None:
        self._unregister()
        protocol = self._owner.successor({})
        self._tcp.set_protocol(protocol)
        protocol.connection_made(self._tcp)
        if not self._tcp.is_closing():
            protocol.data_received(data)

    def _expire_in(self, seconds: float) -> None:
        self._timer = asyncio.get_running_loop().call_later(seconds, self.refuse, "timeout")

    def _unregister(self) -> None:
        self._timer.cancel()
        self._owner.discard(self)
