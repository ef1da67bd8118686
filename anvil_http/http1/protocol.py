"""Extends uvicorn's httptools HTTP/1.1 protocol with timeouts and with limits on headers and unread bodies.

It also works around llhttp's quirks, such as skipping the body of a request with an `UpgradeHandler` header.
"""

from __future__ import annotations

import asyncio
import logging
from typing import Any, cast
from urllib.parse import unquote_to_bytes

import httptools
from uvicorn.config import Config
from uvicorn.protocols.http.flow_control import service_unavailable
from uvicorn.protocols.http.httptools_impl import STATUS_LINE, HttpToolsProtocol
from uvicorn.server import ServerState

from anvil_http.abort import abort_connection, was_reset
from anvil_http.connection_stats import ConnectionStats
from anvil_http.http1.cycle import Http1Cycle
from anvil_http.http1.flow_control import Http1FlowControl
from anvil_http.http1.upgrades import SWITCHING_PROTOCOLS, UpgradeHandler, UpgradeProtocol
from anvil_http.http2.request_head import is_valid_host
from anvil_http.limits import ListenerLimits
from anvil_http.send_buffer import SendBuffer, blocked_bytes
from dataplane.contracts.connection import FLOW_CONTROL

logger = logging.getLogger("anvil_http.http1.protocol")


_INTERPRETED_HEADERS = frozenset((b"host", b"content-length", b"expect", b"transfer-encoding"))
"""The headers that the listener itself interprets."""
RAW_BODY_BYTES = 64 * 1024
"""The remaining body size at or above which the body bypasses the parser."""
_REASONS = {408: "timeout", 414: "too-large", 431: "too-large"}


class _RequestRejected(Exception):
    """An error that aborts parsing from within a callback and rejects the request with `status`."""

    def __init__(self, status: int, message: str) -> None:
        super().__init__(message)
        self.status = status


class Http1Protocol(HttpToolsProtocol):
    """The protocol for one HTTP/1.1 connection.

    A connection is idle, reading headers (`_head_since`), serving a request, lingering (`_lingering`) or ignoring
    all input (`_ignoring_input`).
    """

    cycle: Http1Cycle | None  # type: ignore[assignment]

    def __init__(
        self,
        config: Config,
        server_state: ServerState,
        app_state: dict[str, Any],
        _loop: asyncio.AbstractEventLoop | None = None,
        *,
        limits: ListenerLimits,
        census: ConnectionStats,
        refusal: Any = None,
        upgrade: UpgradeHandler | None = None,
    ) -> None:
        """Create the protocol for a new connection.

        `refusal` is given if the connection exceeds the limit, and serves one request instead of the application.
        `upgrade` is called for each request with an `UpgradeHandler` header, and may take over the connection.
        """
        super().__init__(config, server_state, app_state, _loop)
        self.limits = limits
        self._overload_app = refusal
        self._upgrade = upgrade
        self._successor: UpgradeProtocol | None = None
        self._census = census
        self._tick_timer: asyncio.TimerHandle | None = None
        self._received_at = self._drained_at = self.loop.time()
        self._unsent_bytes = 0
        self._head_since: float | None = None
        self._head_bytes = 0
        self._host_count = 0
        self._valid_host = b""
        """The Host of the previous request, which need not be validated again."""
        self._chunked = False
        """Whether the current request has a chunked body that has not ended yet."""
        self._framing_bytes = 0
        """Bytes of chunk extensions and trailers received since the last byte of the body."""
        self._most_headers, self._max_head_bytes = limits.header_count, limits.header_bytes
        self._body_length = self._body_bytes = 0
        """The declared length of the body, and the number of bytes received so far."""
        self._raw_body_left = 0
        self._linger_bytes = 0
        self._lingering = False
        self._linger_timer: asyncio.TimerHandle | None = None
        self._ignoring_input = False
        self._draining = False

    # Connection

    def connection_made(self, transport: asyncio.Transport) -> None:  # type: ignore[override]
        super().connection_made(transport)
        self._census.joined("http1")
        transport.set_write_buffer_limits(high=self.limits.write_buffer_bytes)
        self._flow_control = Http1FlowControl(SendBuffer(transport, self.limits.write_buffer_bytes))
        self._tick_timer = self.loop.call_at(self.limits.next_tick(self.loop.time()), self._tick)

    def connection_lost(self, exc: Exception | None) -> None:
        self._census.left("http1")
        if self._tick_timer is not None:
            self._tick_timer.cancel()
        if self._linger_timer is not None:
            self._linger_timer.cancel()
        for cycle, _ in self.pipeline:
            cycle.disconnected = True
        self.pipeline.clear()
        super().connection_lost(exc)

    def eof_received(self) -> bool:  # type: ignore[override]
        """Return whether to keep the connection open: requests that arrived whole are still answered."""
        cycle = self.cycle
        if cycle is None or cycle.response_complete or (cycle.more_body and not self.pipeline):
            return False
        if self._flow_control.is_endless:
            return False
        self._head_since = None
        cycle.keep_alive = False
        cycle.disconnected = cycle.more_body
        self.loop.call_later(self.limits.half_close_seconds, self._check_client)
        return True

    def _check_client(self) -> None:
        """End the request if the client has gone. A close looks like a half-close until we send something."""
        if self.transport.is_closing():
            return
        if was_reset(self.transport):
            self.transport.abort()
            return
        if self.cycle is not None and not self.pipeline:
            self.cycle.probe()
        self.loop.call_later(self.limits.half_close_seconds, self._check_client)

    def shutdown(self) -> None:
        """Begin a graceful shutdown. The next response has `Connection: close`, and an idle connection closes soon."""
        self._draining = True
        if self._idle:
            self._close_soon()
        elif self.cycle is not None and not self.cycle.response_started:
            self.cycle.keep_alive = False

    @property
    def _idle(self) -> bool:
        return self._head_since is None and (self.cycle is None or self.cycle.response_complete)

    @property
    def unused_since(self) -> float | None:
        """The time since which the connection has had no complete request head, or None while it serves a request."""
        if (self.cycle is not None and not self.cycle.response_complete) or self.transport.get_write_buffer_size():
            return None
        return self._received_at if self._head_since is None else self._head_since

    def evict(self) -> None:
        self.transport.abort()

    def _close_soon(self) -> None:
        self.loop.call_later(self.limits.last_request_seconds, self._close_if_idle)

    def _close_if_idle(self) -> None:
        if self._idle:
            self.transport.close()

    def resume_writing(self) -> None:
        self._drained_at = self.loop.time()
        super().resume_writing()

    def _tick(self) -> None:
        """Enforce the timeouts. Inactivity counts only while the server is waiting for the client."""
        now = self.loop.time()
        limits = self.limits
        self._tick_timer = self.loop.call_at(limits.next_tick(now), self._tick)
        unsent_bytes = blocked_bytes(self.transport)
        if unsent_bytes != self._unsent_bytes or not unsent_bytes:
            self._unsent_bytes = unsent_bytes
            self._drained_at = now
        if now - self._drained_at > limits.stall_seconds:
            self._abort("the client takes no more of its reply")
        elif self.transport.is_closing():
            return
        elif self._head_since is not None:
            if now - self._head_since > limits.header_seconds:
                self._refuse(408, f"The head of the request was not complete after {limits.header_seconds:g} s.")
        elif self.cycle is None or self.cycle.response_complete:
            if now - self._received_at > limits.idle_seconds:
                self.transport.close()
        elif self.cycle.awaiting_since is not None and now - self.cycle.awaiting_since > limits.body_stall_seconds:
            self._abort("the client sends no more of its body")

    def _abort(self, reason: str) -> None:
        self._census.refused("timeout")
        logger.info("connection aborted: %s", reason, extra={"peer": self.client})
        abort_connection(self.transport)

    # Input

    def data_received(self, data: bytes) -> None:  # type: ignore[override]  # Transports pass only bytes.
        self._received_at = self.loop.time()
        while data and not self._ignoring_input:
            data = self._feed_raw_body(data) if self._raw_body_left else self._feed(data)
        if data:
            self._drop(len(data))

    def _feed(self, data: bytes) -> bytes:
        """Parse `data` and return the unparsed remainder, which is empty except after an `UpgradeHandler` request."""
        in_head = self._head_since is not None
        cycle, body_bytes = self.cycle, self._body_bytes
        try:
            self.parser.feed_data(data)
            if self._chunked and self.cycle is cycle and self._head_since is None:
                self._count_framing(len(data) if self._body_bytes == body_bytes else 0)
            if in_head and self._head_since is not None:
                self._count_head_bytes(len(data))
            if self._head_since is None and self._body_length - self._body_bytes >= RAW_BODY_BYTES:
                self._bypass_parser()
        except httptools.HttpParserUpgrade as upgrade:
            rest = data[upgrade.args[0] :]
            if self._successor is not None:
                self._switch_protocol(self._successor, rest)
                return b""
            self._after_upgrade()
            return rest
        except _RequestRejected as refusal:
            self._refuse(refusal.status, str(refusal))
        except httptools.HttpParserError as error:
            cause = error.__context__
            if isinstance(cause, _RequestRejected):
                self._refuse(cause.status, str(cause))
            else:
                self._refuse(400, "This is not a well-formed HTTP/1.1 request.")
        return b""

    def _count_framing(self, count: int) -> None:
        """Bound what the parser buffers between chunks. A count of 0 means that the body has advanced."""
        self._framing_bytes = self._framing_bytes + count if count else 0
        if self._framing_bytes > self._max_head_bytes:
            raise _RequestRejected(431, f"Trailers and chunk extensions may have at most {self._max_head_bytes} bytes.")

    def _switch_protocol(self, successor: UpgradeProtocol, received: bytes) -> None:
        """Send the 101 response and transfer the connection to the upgraded protocol."""
        self._census.left("http1")
        if self._tick_timer is not None:
            self._tick_timer.cancel()
        self.connections.discard(self)
        self.transport.write(
            SWITCHING_PROTOCOLS + b"".join(b"%b: %b\r\n" % header for header in successor.headers) + b"\r\n"
        )
        successor.take_over(self.transport, received, self.connections)
        if self._draining:
            successor.shutdown()

    def _after_upgrade(self) -> None:
        """Ignore an unsupported `UpgradeHandler` (RFC 9110, 7.8), and arrange to read the body that llhttp skipped."""
        self.parser = httptools.HttpRequestParser(self)
        length = next((value for name, value in self.headers if name == b"content-length"), b"0")
        if self._chunked or not length.isdigit():
            self._refuse(501, "A chunked body together with an Upgrade header is not served.")
            return
        self._raw_body_left = int(length)
        if not self._raw_body_left:
            self._finish_body()

    def _bypass_parser(self) -> None:
        """Bypass the parser for the rest of a large body, because it would copy every byte."""
        if not self._chunked:
            self.parser = httptools.HttpRequestParser(self)
            self._raw_body_left = self._body_length - self._body_bytes

    def _feed_raw_body(self, data: bytes) -> bytes:
        """Deliver body bytes that bypass the parser, and return any data that follows the body."""
        piece, rest = data[: self._raw_body_left], data[self._raw_body_left :]
        self._raw_body_left -= len(piece)
        self.on_body(piece)
        if not self._raw_body_left:
            self._finish_body()
        return rest

    def _refuse(self, status: int, message: str) -> None:
        """Send an error response and close the connection. If a response is in progress, close after it instead."""
        self._census.refused(_REASONS.get(status, "malformed"))
        self._ignoring_input = True
        self._head_since = None
        cycle = self.cycle
        if self.transport.is_closing():
            return
        if cycle is not None and not cycle.response_complete:
            cycle.keep_alive = False
            cycle.disconnected = cycle.more_body
            cycle.message_event.set()
            if not cycle.disconnected or cycle.response_started or self.pipeline:
                return
        body = message.encode()
        lines = [STATUS_LINE[status][:-2]]
        lines += [name + b": " + value for name, value in self.server_state.default_headers]
        lines += [b"content-type: text/plain; charset=utf-8", b"content-length: %d" % len(body), b"connection: close"]
        self.transport.write(b"\r\n".join(lines) + b"\r\n\r\n" + body)
        self._begin_linger(closing=True)

    def _drop(self, count: int) -> None:
        """Count discarded input, and close a lingering connection once it exceeds the limit."""
        self._linger_bytes -= count
        if self._linger_bytes < 0 and self._lingering:
            self._ignoring_input = True
            self.transport.close()

    # Parser callbacks

    def on_message_begin(self) -> None:
        self.url = b""
        self.headers = []
        self.expect_100_continue = False
        self._head_since = self.loop.time()
        self._head_bytes = self._host_count = self._body_length = self._body_bytes = self._framing_bytes = 0

    def on_url(self, url: bytes) -> None:
        self.url += url

    def on_header(self, name: bytes, value: bytes) -> None:
        if self._head_since is None:
            return  # A trailer must not be merged into the headers (RFC 9112, 7.1.2), and nothing here reads one.
        name = name.lower()
        self._head_bytes += len(name) + len(value) + 4
        if self._head_bytes + len(self.url) > self._max_head_bytes:
            self._count_head_bytes(0)
        if name in _INTERPRETED_HEADERS:
            value = value.rstrip(b" \t")  # The parser strips only the leading white space.
            self._interpret_header(name, value.lower())
        headers = self.headers
        headers.append((name, value))
        if len(headers) > self._most_headers:
            raise _RequestRejected(431, f"A request may have at most {self._most_headers} headers.")

    def _interpret_header(self, name: bytes, value: bytes) -> None:
        if name == b"host":
            self._host_count += 1
            if value != self._valid_host and not is_valid_host(value):
                raise _RequestRejected(400, "The Host header must be a host name or address with an optional port.")
            self._valid_host = value
        elif name == b"content-length":
            self._body_length = int(value) if value.isdigit() and len(value) < 20 else 0
        elif name == b"expect":
            self.expect_100_continue = self.expect_100_continue or value == b"100-continue"
        elif value == b"chunked":
            self._chunked = True
        else:
            # The parser also accepts `gzip, chunked`, which would store the compressed bytes as the object.
            raise _RequestRejected(501, "The only transfer coding served is chunked.")

    def _count_head_bytes(self, count: int) -> None:
        self._head_bytes += count
        if self._head_bytes + len(self.url) > self.limits.header_bytes:
            status = 431 if self.headers else 414
            raise _RequestRejected(status, f"The head of a request may have at most {self.limits.header_bytes} bytes.")

    def on_headers_complete(self) -> None:
        self._head_since = None
        method = self.parser.get_method().decode("ascii")
        version = self.parser.get_http_version()
        if self._host_count != 1 and (self._host_count or version != "1.0"):
            raise _RequestRejected(400, f"A request needs exactly one Host header, this one has {self._host_count}.")
        if self._chunked and version != "1.1":
            raise _RequestRejected(
                400, f"HTTP/{version} has no Transfer-Encoding. Send Content-Length, or use HTTP/1.1."
            )
        if method == "CONNECT":
            raise _RequestRejected(405, "This server is not a proxy.")
        if len(self.url) > self.limits.header_bytes:
            raise _RequestRejected(414, f"The head of a request may have at most {self.limits.header_bytes} bytes.")
        self.scope = cast(Any, self._scope(method, version))
        existing = self.cycle
        if self._upgrade is not None and self.parser.should_upgrade() and not self._overload_app:
            if existing is None or existing.response_complete:
                self._successor = self._upgrade(self.scope)
            if self._successor is not None:
                return
        cycle = self.cycle = Http1Cycle(
            scope=self.scope,
            transport=self.transport,
            flow=self.flow,
            logger=logger,
            access_logger=logger,
            access_log=False,
            default_headers=self.server_state.default_headers,
            message_event=asyncio.Event(),
            expect_100_continue=self.expect_100_continue and version != "1.0",
            keep_alive=version != "1.0"
            and self.parser.should_keep_alive()
            and not (self._overload_app or self._draining),
            on_response=self.on_response_complete,
        )
        limit = self.limit_concurrency
        overloaded = limit is not None and (len(self.connections) >= limit or len(self.tasks) >= limit)
        app = self._overload_app or (service_unavailable if overloaded else self.app)
        if existing is None or existing.response_complete:
            self._start_asgi_task(cycle, app)
        else:
            self.flow.pause_reading()
            self.pipeline.appendleft((cycle, app))

    def _scope(self, method: str, version: str) -> dict[str, Any]:
        raw_path, _, query = self.url.partition(b"?")
        if raw_path[:1] != b"/" and raw_path != b"*":
            raw_path = httptools.parse_url(self.url).path or b"/"
            if raw_path[:1] != b"/":
                raise _RequestRejected(400, "The target of a request is a path, a URL or *.")
        path = unquote_to_bytes(raw_path) if b"%" in raw_path else raw_path
        return {
            "type": "http",
            "asgi": {"version": self.asgi_version, "spec_version": "2.4"},
            "http_version": version,
            "method": method,
            "scheme": self.scheme,
            "path": self.root_path + path.decode("utf-8", "replace"),
            "raw_path": self.root_path.encode() + raw_path,
            "query_string": query,
            "root_path": self.root_path,
            "headers": self.headers,
            "client": self.client,
            "server": self.server,
            "state": {**self.app_state, FLOW_CONTROL: self._flow_control},
        }

    def on_body(self, body: bytes) -> None:
        self._body_bytes += len(body)
        cycle = self.cycle
        if cycle is None:
            return
        if cycle.response_complete or cycle.disconnected:
            self._drop(len(body))
            return
        cycle.feed(body)
        reads_ahead = cycle.body_requested and self._flow_control.reads_ahead
        if cycle.buffered_bytes > (
            self.limits.request_buffer_bytes if reads_ahead else self.limits.initial_buffer_bytes
        ):
            self.flow.pause_reading()

    def on_message_complete(self) -> None:
        if not self.parser.should_upgrade():
            self._finish_body()

    def _finish_body(self) -> None:
        self._chunked = False
        cycle = self.cycle
        if cycle is None:
            return
        cycle.more_body = False
        cycle.message_event.set()
        if cycle.response_complete:
            self._lingering = False
            if not cycle.keep_alive:
                self.transport.close()

    # Responses

    def on_response_complete(self) -> None:
        self.server_state.total_requests += 1
        self._flow_control.reads_ahead, self._flow_control.is_endless = True, False
        self._received_at = self.loop.time()
        if self.transport.is_closing():
            return
        self.flow.resume_reading()
        if self.pipeline:
            cycle, app = self.pipeline.pop()
            self._start_asgi_task(cycle, app)
        elif self.cycle is not None and self.cycle.more_body:
            self._begin_linger(closing=not self.cycle.keep_alive)
        elif self._draining:
            self._close_soon()

    def _begin_linger(self, *, closing: bool) -> None:
        """Read and discard a bounded amount of the remaining request.

        Closing with unread input would cause a TCP reset, and the client could lose the response.
        """
        self._linger_bytes, seconds = self.limits.linger_bytes, self.limits.linger_seconds
        if self.scheme == "https" and not (self._ignoring_input or self._draining):
            self._linger_bytes, seconds = self.limits.tls_linger_bytes, self.limits.tls_linger_seconds
        self._lingering = True
        self.flow.resume_reading()
        if closing and self.transport.can_write_eof():
            self.transport.write_eof()
        if self._linger_timer is not None:
            self._linger_timer.cancel()
        self._linger_timer = self.loop.call_later(seconds, self._end_linger)

    def _end_linger(self) -> None:
        if self._lingering:
            self.transport.close()
