"""The exceptions raised by the listener."""

from __future__ import annotations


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
