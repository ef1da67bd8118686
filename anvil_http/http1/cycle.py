"""Implements ASGI `receive` and `send` for one HTTP/1.1 request. `protocol.py` supplies the parsed input.

It differs from uvicorn's `RequestResponseCycle` in three ways. Headers are sent with the first body chunk, so a small
response takes one TCP segment. Body bytes are passed on without a second copy. `send` raises after the client
disconnects, so the application stops reading a large object.
"""

from __future__ import annotations

import asyncio
import logging
from functools import lru_cache
from typing import Any, cast

from uvicorn._types import ASGI3Application, ASGIReceiveEvent, ASGISendEvent
from uvicorn.protocols.http.httptools_impl import STATUS_LINE, RequestResponseCycle

from anvil_http.abort import abort_connection
from anvil_http.errors import ClientGone
from dataplane.contracts.connection import ResponseAbandoned

logger = logging.getLogger("anvil_http.http1.cycle")

PIECE_OVERHEAD_BYTES = 64
"""The overhead charged for each buffered piece, so that a body of tiny chunks cannot use unbounded memory."""
JOIN_BYTES = 32 * 1024
"""The maximum size at which headers and body are joined into one buffer. Above it, separate buffers are cheaper."""


@lru_cache(maxsize=1024)
def _line(name: bytes) -> tuple[bytes, bytes]:
    """Return a header's `name: ` prefix, and its lower-case name if it affects framing or keep-alive, else b""."""
    name = name.lower()
    return name + b": ", name if name in (b"content-length", b"transfer-encoding", b"connection") else b""


class Http1Cycle(RequestResponseCycle):
    """One HTTP/1.1 request and its response.

    The protocol reads `buffered_bytes` for backpressure and `awaiting_since` for stall detection.
    """

    def __init__(self, **arguments: Any) -> None:
        super().__init__(**arguments)
        self.buffered_bytes = 0
        self.body_requested = False
        """Whether the application has started to read the body."""
        self.awaiting_since: float | None = None
        self._pieces: list[bytes] = []
        self._end_delivered = False
        self._head = b""
        self._without_body = False
        self._probed = False

    # Request

    def feed(self, piece: bytes) -> None:
        self._pieces.append(piece)
        self.buffered_bytes += len(piece) + PIECE_OVERHEAD_BYTES
        self.message_event.set()

    async def receive(self) -> ASGIReceiveEvent:
        if self.waiting_for_100_continue and not self.transport.is_closing():
            self._continue()
        self.body_requested = True
        while not self.disconnected and not self.response_complete:
            if self._pieces or not (self.more_body or self._end_delivered):
                return self._next_message()
            self.flow.resume_reading()
            if not self._end_delivered:
                self.awaiting_since = asyncio.get_running_loop().time()
            self.message_event.clear()
            await self.message_event.wait()
            self.awaiting_since = None
        return {"type": "http.disconnect"}

    def _continue(self) -> None:
        self.transport.write(b"HTTP/1.1 100 Continue\r\n\r\n")
        self.waiting_for_100_continue = False

    def _next_message(self) -> ASGIReceiveEvent:
        pieces = self._pieces
        if len(pieces) > 1 and self.buffered_bytes > JOIN_BYTES * len(pieces):
            body = pieces.pop(0)  # For large pieces, one more message is cheaper than a copy.
            self.buffered_bytes -= len(body) + PIECE_OVERHEAD_BYTES
            return {"type": "http.request", "body": body, "more_body": True}
        self._pieces, self.buffered_bytes = [], 0
        self._end_delivered = not self.more_body
        if self.more_body:
            self.flow.resume_reading()
        return {"type": "http.request", "body": b"".join(pieces), "more_body": self.more_body}

    def discard(self) -> None:
        """Discard the buffered request body."""
        self._pieces.clear()
        self.buffered_bytes = 0

    # Response

    def probe(self) -> None:
        """Send the first byte of the response early, at most once. It is the same for every status.

        A client that has closed its socket answers with a reset. One that has only half-closed it keeps waiting.
        """
        if not self.response_started and not self._probed:
            self._probed, self.waiting_for_100_continue = True, False
            self.transport.write(b"H")

    async def run_asgi(self, app: ASGI3Application) -> None:
        try:
            await app(self.scope, self.receive, self.send)
        except asyncio.CancelledError:
            abort_connection(self.transport)
            raise
        except ResponseAbandoned:
            pass
        except Exception as error:
            if self._client_gone:
                logger.debug("request ended after the client disconnected", exc_info=error)
                return
            logger.exception("Unhandled exception in the application", extra={"method": self.scope["method"]})
            await self._fail()
        else:
            if not self.response_complete and not self._client_gone:
                logger.error("the application returned without completing its response")
                await self._fail()
        finally:
            self.on_response = lambda: None
            if not self.response_complete:
                self.transport.close()

    @property
    def _client_gone(self) -> bool:
        """Whether the client has disconnected. The transport detects this slightly before `disconnected` is set."""
        return self.disconnected or (self.transport.is_closing() and not self.response_complete)

    async def _fail(self) -> None:
        if self.response_started and not self._head:
            return
        self._head, self.response_started, self.chunked_encoding = b"", False, None
        try:
            await self.send_500_response()
        except ClientGone:
            logger.debug("the client disconnected before the error response was sent")

    async def send(self, message: ASGISendEvent) -> None:
        if self.flow.write_paused and not self.disconnected:
            await self.flow.drain()
        if self._client_gone:
            raise ClientGone("the client closed the connection before the response was complete")
        kind = message["type"]
        if not self.response_started:
            if kind != "http.response.start":
                raise RuntimeError(f"expected http.response.start, the application sent {kind}")
            self._start(cast("dict[str, Any]", message))
        elif self.response_complete or kind != "http.response.body":
            raise RuntimeError(
                f"unexpected {kind} after the reply was {'completed' if self.response_complete else 'begun'}"
            )
        else:
            body = cast("dict[str, Any]", message)
            self._body(body.get("body", b""), body.get("more_body", False))
            if self.flow.write_paused and not (self.response_complete or self.disconnected):
                # If the application prepared its next piece now, that would leave the CPU cache before it is sent.
                await self.flow.drain()

    def _start(self, message: dict[str, Any]) -> None:
        """Build the status line and headers, and buffer them until the first body chunk."""
        status = message["status"]
        self._without_body = self.scope["method"] == "HEAD" or status in (204, 304)
        if self.waiting_for_100_continue and self.more_body:
            # The client may or may not send the body now: only a new connection is unambiguous (RFC 9110, 10.1.1).
            self.keep_alive = False
        elif self.waiting_for_100_continue and not self._pieces:
            # Send 100 Continue even for an empty body. Otherwise, aws-cli and many boto3 versions misread the next
            # response on the connection.
            self._continue()
        self.waiting_for_100_continue = False
        lines = [STATUS_LINE[status][:-2]]
        closes = False
        for name, value in [*self.default_headers, *message.get("headers", ())]:
            begin, framing = _line(name)
            lines.append(begin + value)
            if not framing:
                continue
            if framing == b"content-length" and self.chunked_encoding is None:
                self.expected_content_length = int(value)
                self.chunked_encoding = False
            elif framing == b"transfer-encoding" and value.lower() == b"chunked":
                self.chunked_encoding = True
            elif framing == b"connection" and b"close" in value.lower():
                closes, self.keep_alive = True, False
        if not self.keep_alive and not closes:
            lines.append(b"connection: close")
        if self.chunked_encoding is None and not self._without_body:
            self.chunked_encoding = True
            lines.append(b"transfer-encoding: chunked")
        head = b"\r\n".join(lines)
        if head.count(b"\n") != len(lines) - 1 or head.count(b"\r") != len(lines) - 1 or b"\0" in head:
            raise RuntimeError("a reply header holds CR, LF or NUL")
        self._head = (head[1:] if self._probed else head) + b"\r\n\r\n"
        self.response_started = True

    def _body(self, body: bytes, more_body: bool) -> None:
        if self._without_body:
            buffers = [self._head]
            self.expected_content_length = 0
        elif self.chunked_encoding:
            buffers = [self._head]
            if body:
                buffers += (b"%x\r\n" % len(body), body, b"\r\n")
            if not more_body:
                buffers.append(b"0\r\n\r\n")
        else:
            self.expected_content_length -= len(body)
            if self.expected_content_length < 0:
                raise RuntimeError("the reply's body is longer than its content-length")
            buffers = [self._head, body]
        self._head = b""
        self._write([buffer for buffer in buffers if len(buffer)])
        if more_body:
            return
        if self.expected_content_length > 0:
            raise RuntimeError("the reply's body is shorter than its content-length")
        self.response_complete = True
        self.discard()
        self.message_event.set()
        if not self.keep_alive and not self.more_body:
            self.transport.close()
        self.on_response()

    def _write(self, buffers: list[bytes]) -> None:
        if not buffers:
            return
        if len(buffers) == 1:
            self.transport.write(buffers[0])
        elif sum(map(len, buffers)) <= JOIN_BYTES:
            self.transport.write(b"".join(buffers))
        else:
            self.transport.writelines(buffers)
