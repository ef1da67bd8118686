"""The exceptions raised by the listener, and the error codes of HTTP/2."""

from __future__ import annotations

import enum


class ErrorCodes(enum.IntEnum):
    """The codes that the server sends in RST_STREAM and GOAWAY frames (RFC 9113, 7)."""

    NO_ERROR = 0x0
    PROTOCOL_ERROR = 0x1
    INTERNAL_ERROR = 0x2
    FLOW_CONTROL_ERROR = 0x3
    STREAM_CLOSED = 0x5
    FRAME_SIZE_ERROR = 0x6
    REFUSED_STREAM = 0x7
    CANCEL = 0x8
    COMPRESSION_ERROR = 0x9
    ENHANCE_YOUR_CALM = 0xB


class ClientGone(ConnectionResetError):
    """The client closed the connection or cancelled the stream.

    ASGI 2.4 requires `send` to raise an `OSError` in this case. Subclassing `ConnectionResetError` distinguishes it
    from disk errors.
    """


class FrameError(Exception):
    """The peer violated HTTP/2 or a listener limit. The connection is closed with a GOAWAY that carries `code`."""

    def __init__(self, code: int, message: str) -> None:
        super().__init__(message)
        self.code = code
