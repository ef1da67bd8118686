"""Reads and counts the raw bytes of a request body, in the bounded pieces that the ASGI server delivers.

This is the only module that calls `receive`. `s3gateway.body` removes the framing, and `s3gateway.app` drains any
unread data.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from typing import Protocol

from starlette.types import Message, Receive

ActivityCallback = Callable[[], None]
ThrottleCallback = Callable[[int], Awaitable[None]]


class PieceSource(Protocol):
    """A source from which a body is read in pieces."""

    async def read(self) -> bytes:
        """Return the next non-empty piece, or b"" once the input is exhausted."""
        ...


class ClientDisconnected(Exception):
    """The client disconnected before its request was complete, so no response can be sent."""


def _noop() -> None:
    return None


class RequestStream:
    """The raw body of a request, as a `PieceSource`.

    The first `read` makes the server send `100 Continue`. `touch` is called for each piece to report progress.
    """

    __slots__ = ("_receive", "_touch", "finished", "given_up", "pace", "received_bytes", "started", "waiting")

    def __init__(self, receive: Receive, touch: ActivityCallback = _noop) -> None:
        self._receive = receive
        self._touch = touch
        self.started = False
        """Whether reading has started. Until then, the client may still be waiting for 100 Continue."""
        self.finished = False
        """Whether the last byte was taken from the server."""
        self.waiting = False
        """Whether a read is currently waiting for the client."""
        self.given_up = False
        """Whether the request timed out, so that the rest of the body should not be awaited."""
        self.received_bytes = 0
        self.pace: ThrottleCallback | None = None
        """An optional callback that is awaited after each piece to throttle the sender."""

    async def read(self) -> bytes:
        """Return the next piece, or b"" at the end. Raises `ClientDisconnected` if the connection closes early."""
        self.started = True
        while not self.finished:
            self.waiting = True
            message = await self._receive()
            self.waiting = False
            if message["type"] != "http.request":
                raise ClientDisconnected
            if not message.get("more_body", False):
                self.finished = True
            self._touch()
            piece: bytes = message.get("body", b"")
            if piece:
                self.received_bytes += len(piece)
                if self.pace is not None:
                    await self.pace(len(piece))
                return piece
        return b""

    async def disconnected(self) -> None:
        """Wait until the client disconnects or the response is complete. The body must have been read completely."""
        while (await self._receive())["type"] == "http.request":
            pass


def no_body() -> RequestStream:
    """Return the stream of a call that did not arrive as an HTTP request."""
    stream = RequestStream(_disconnected)
    stream.finished = True
    return stream


async def _disconnected() -> Message:
    return {"type": "http.disconnect"}
