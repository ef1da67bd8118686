"""Handles unread request bodies, so that the connection is neither desynchronised nor closed too early.

The response to a rejected upload is often sent while the client is still sending. Closing immediately would reset the
connection before the client sees the error, and reading without a limit would let any client occupy a worker.
"""

from __future__ import annotations

import asyncio
import enum

from s3gateway.http.request import S3Request
from s3gateway.http.stream import ClientDisconnected, RequestStream
from s3gateway.settings import GatewaySettings


class UnreadBodyState(enum.Enum):
    NOTHING = "the body is read to its end: the connection can be used again"
    NOT_SENT = "the client waits for 100 Continue, or for nothing at all: what it will send nobody knows, so close"
    SENT_ON = "the client is still sending: reply, read on for a while, close"


def may_have_body(request: S3Request) -> bool:
    """Return whether the request may have a body. HTTP/2 needs no framing header, so PUT and POST always may."""
    headers = request.headers
    length = headers.get(b"content-length")
    if length is not None:
        return length != b"0"
    if b"transfer-encoding" in headers:
        return True
    return request.http_version.startswith("2") and request.method in ("PUT", "POST")


async def unread_body_state(request: S3Request, stream: RequestStream, settings: GatewaySettings) -> UnreadBodyState:
    """Return the state of the unread body.

    A short remainder is drained first, because most clients read the response only after sending everything.
    """
    if stream.given_up:
        return UnreadBodyState.NOT_SENT
    headers = request.headers
    if not stream.started and headers.get(b"expect", b"").lower() == b"100-continue":
        return UnreadBodyState.NOT_SENT
    length = headers.get(b"content-length", b"")
    if length.isdigit() and len(length) < 20:
        left_bytes = int(length) - stream.received_bytes
        if left_bytes <= settings.drain_before_reply_bytes and await drain(
            stream, settings.drain_before_reply_bytes, settings.drain_seconds
        ):
            return UnreadBodyState.NOTHING
    return UnreadBodyState.SENT_ON


async def drain(stream: RequestStream, limit_bytes: int, timeout_seconds: float) -> bool:
    """Discard the rest of the body and return whether its end was reached within the limits."""
    stop_at = stream.received_bytes + limit_bytes
    try:
        async with asyncio.timeout(timeout_seconds):
            while await stream.read():
                if stream.received_bytes > stop_at:
                    return False
    except TimeoutError, ClientDisconnected:
        return False
    return True
