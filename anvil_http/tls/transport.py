"""Connects an `ssl.SSLObject` to a TCP transport, so that protocols can treat both kinds of connection alike.

Unlike the event loop's TLS transport, it holds no data of its own. Flow control, stall detection, half-closing and
closing therefore remain those of the TCP transport.

uvloop's own waits up to 30 s for the client's `close_notify`, and the same timeout covers unsent data. It cannot
half-close, omits the TCP buffer from its reported size, and keeps the memory of its largest write.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import ssl
from collections.abc import Iterable
from typing import Any, Final, cast

logger = logging.getLogger("anvil_http.tls.transport")

_RECORD_BYTES: Final = 16 * 1024
"""The maximum amount of plaintext in a TLS record."""
_SLICE_BYTES: Final = 4 * _RECORD_BYTES
"""The amount of data passed to OpenSSL at once. Its memory buffers never shrink, even on an idle connection."""
_MAX_CONTROL_BYTES: Final = 64 * 1024
"""The limit on replies to TLS messages after the handshake, which bypass the application's flow control."""


class TlsTransport(asyncio.Transport, asyncio.Protocol):
    """The server side of a TLS connection: a protocol to the TCP transport, and a transport to the application.

    Call `handshake` with the client's data until it returns True, and then `start`.
    """

    def __init__(self, tcp: asyncio.Transport, context: ssl.SSLContext) -> None:
        self._tcp = tcp
        self._incoming, self._outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
        self._tls = context.wrap_bio(self._incoming, self._outgoing, server_side=True)
        self._protocol = asyncio.Protocol()
        self._eof_received = self._eof_sent = False
        self._control_bytes = 0

    def handshake(self, data: bytes) -> bool:
        """Continue the handshake and return whether it is complete. On failure, send an alert and raise SSLError."""
        self._incoming.write(data)
        try:
            self._tls.do_handshake()
        except ssl.SSLWantReadError:
            return False
        finally:
            self._flush()
        return True

    def start(self, protocol: asyncio.Protocol) -> None:
        """Connect the application's protocol, and deliver the data that arrived with the end of the handshake."""
        self._protocol = protocol
        early = self._incoming.read()
        self._tcp.set_protocol(self)
        protocol.connection_made(self)
        if early and not self.is_closing():
            self.data_received(early)

    def _flush(self) -> None:
        if (data := self._outgoing.read()) and self._is_writable():
            self._tcp.write(data)

    def _is_writable(self) -> bool:
        return not self._eof_sent and not self._tcp.is_closing()

    def _fail(self, reason: object) -> None:
        logger.debug("TLS connection aborted: %s", reason)
        self._tcp.abort()

    # Events of the TCP transport

    def data_received(self, data: bytes) -> None:
        if self._eof_received:
            return
        try:
            records, ended = self._decrypt(memoryview(data))
        except ssl.SSLError as error:
            self._fail(error)
            return
        if self._outgoing.pending:
            self._control_bytes += self._outgoing.pending
            if self._control_bytes > _MAX_CONTROL_BYTES:
                self._fail("too many control messages")
                return
            self._flush()
        if records:
            self._protocol.data_received(b"".join(records))
        if ended:
            self.eof_received()

    def _decrypt(self, data: memoryview) -> tuple[list[bytes], bool]:
        """Return the plaintext of all complete records, and whether the client has sent close_notify."""
        records: list[bytes] = []
        incoming, read = self._incoming, self._tls.read
        for start in range(0, len(data), _SLICE_BYTES):
            incoming.write(data[start : start + _SLICE_BYTES])
            try:
                while incoming.pending:
                    if not (record := read(_RECORD_BYTES)):
                        return records, True
                    records.append(record)
            except ssl.SSLWantReadError:
                continue
            except ssl.SSLZeroReturnError:
                return records, True
        return records, False

    def eof_received(self) -> bool:
        """Report the end of the input once. Many clients omit close_notify, and HTTP detects truncation itself."""
        if not self._eof_received:
            self._eof_received = True
            if not self._protocol.eof_received():
                self.close()
        return True

    def connection_lost(self, exc: Exception | None) -> None:
        protocol, self._protocol = self._protocol, asyncio.Protocol()  # Break the reference cycle.
        protocol.connection_lost(exc)

    def pause_writing(self) -> None:
        self._protocol.pause_writing()

    def resume_writing(self) -> None:
        self._protocol.resume_writing()

    # Calls by the application

    def write(self, data: bytes | bytearray | memoryview) -> None:
        self.writelines((data,))

    def writelines(self, list_of_data: Iterable[bytes | bytearray | memoryview]) -> None:
        if not self._is_writable():
            return
        encrypted = []
        try:
            for data in list_of_data:
                rest = memoryview(data)
                while rest:
                    rest = rest[self._tls.write(rest[:_SLICE_BYTES]) :]
                    encrypted.append(self._outgoing.read())
        except ssl.SSLError as error:
            self._fail(error)
            return
        self._tcp.writelines(encrypted)

    def can_write_eof(self) -> bool:
        return True

    def write_eof(self) -> None:
        if self._is_writable():
            self._send_close_notify()
            self._tcp.write_eof()

    def close(self) -> None:
        """Close after sending the buffered data, without waiting for the client's close_notify (RFC 8446, 6.1)."""
        if self._is_writable():
            self._send_close_notify()
        self._tcp.close()

    def _send_close_notify(self) -> None:
        with contextlib.suppress(ssl.SSLError):
            self._tls.unwrap()
        self._flush()
        self._eof_sent = True

    def abort(self) -> None:
        self._tcp.abort()

    def is_closing(self) -> bool:
        return self._tcp.is_closing()

    def get_extra_info(self, name: str, default: Any = None) -> Any:
        if name == "ssl_object":
            return self._tls
        return self._tls.context if name == "sslcontext" else self._tcp.get_extra_info(name, default)

    def set_protocol(self, protocol: asyncio.BaseProtocol) -> None:
        self._protocol = cast("asyncio.Protocol", protocol)

    def pause_reading(self) -> None:
        self._tcp.pause_reading()

    def resume_reading(self) -> None:
        self._tcp.resume_reading()

    def set_write_buffer_limits(self, high: int | None = None, low: int | None = None) -> None:
        self._tcp.set_write_buffer_limits(high, low)

    def get_write_buffer_size(self) -> int:
        return self._tcp.get_write_buffer_size()
