"""The keys of the ASGI state in which the listener describes a connection. Plain HTTP has no TLS keys."""

from __future__ import annotations

from typing import Final, Protocol

TLS_VERSION: Final = "tls_version"
"""The negotiated version as `s3:TlsVersion` writes it, such as "1.3"."""
TLS_CIPHER: Final = "tls_cipher"
"""OpenSSL's name of the negotiated cipher suite."""
FLOW_CONTROL: Final = "flow_control"
"""The request's `FlowControl`."""


class FlowControl(Protocol):
    """Lets an application keep the listener from buffering much for a slow client."""

    def send_room(self) -> int:
        """Return an estimate of how many bytes of the response can be sent without being buffered in this process."""
        ...

    def limit_send_buffer(self, socket_bytes: int) -> None:
        """Limit the unsent data in the socket, and buffer little in this process. A call with 0 must undo this."""
        ...

    def allow_read_ahead(self, is_allowed: bool) -> None:
        """Set whether more of the request's body is read ahead than for a request that has not been admitted."""
        ...

    def mark_endless(self) -> None:
        """Declare that the response has no end, so that a client which closes its sending side has left."""
        ...


class ResponseAbandoned(Exception):
    """Raised by an application that leaves its response incomplete on purpose. The server logs no error."""
