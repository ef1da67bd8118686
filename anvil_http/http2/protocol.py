"""The asyncio protocol for an HTTP/2 connection, which dispatches streams to handlers and enforces resource limits.

`frames.py` splits the input, `connection.py` tracks the protocol state, `streams.py` represents requests, and
`write_scheduler.py` writes the output.
"""

from __future__ import annotations

import asyncio
import contextvars
import logging
from typing import Any, Protocol

from starlette.types import ASGIApp
from uvicorn.config import Config
from uvicorn.protocols.http.flow_control import service_unavailable
from uvicorn.protocols.utils import get_local_addr, get_remote_addr, is_ssl
from uvicorn.server import ServerState

from anvil_http.abort import abort_connection
from anvil_http.connection_stats import ConnectionStats
from anvil_http.errors import ErrorCodes, FrameError
from anvil_http.http2.asgi_exchange import AsgiExchange, request_scope
from anvil_http.http2.connection import (
    LAST_STREAM_UNKNOWN,
    GoAwayReceived,
    Http2Event,
    LateHeaders,
    PingAckReceived,
    RequestReceived,
    ServerConnection,
    StreamReset,
    TrailersReceived,
)
from anvil_http.http2.flood_limits import FloodGuard
from anvil_http.http2.frames import (
    ACK,
    CONTINUATION,
    DATA,
    END_STREAM,
    HEADER_BYTES,
    HEADERS,
    PING,
    PRIORITY,
    SETTINGS,
    WINDOW_UPDATE,
    FrameSplitter,
)
from anvil_http.http2.grpc_wire import RESOURCE_EXHAUSTED, status_trailers
from anvil_http.http2.request_head import MalformedRequest, OversizedRequest, check_trailers
from anvil_http.http2.streams import Http2Stream
from anvil_http.http2.write_scheduler import WriteScheduler
from anvil_http.limits import ListenerLimits
from anvil_http.send_buffer import blocked_bytes
from dataplane.contracts.connection import FLOW_CONTROL, TLS_VERSION

logger = logging.getLogger("anvil_http.http2.protocol")

SMALL_FRAME_BYTES = 256
_DRAIN_PING = b"draining"
_ALIVE_PING = b"alive? \n"


class StreamHandler(Protocol):
    """A handler that serves certain streams, such as gRPC calls, instead of the ASGI application."""

    def wants(self, stream: Http2Stream) -> bool: ...

    async def handle(self, stream: Http2Stream) -> None: ...


class Http2Protocol(asyncio.Protocol):
    def __init__(
        self,
        config: Config,
        server_state: ServerState,
        app_state: dict[str, Any],
        _loop: asyncio.AbstractEventLoop | None = None,
        *,
        limits: ListenerLimits,
        census: ConnectionStats,
        handler: StreamHandler | None = None,
        refusal: ASGIApp | None = None,
    ) -> None:
        """Create the protocol for a new connection.

        `refusal` is given if the connection exceeds the limit. It replaces the application, and the client is sent
        GOAWAY.
        """
        if not config.loaded:
            config.load()
        self.limits = limits
        self._stats = census
        self.loop = _loop or asyncio.get_event_loop()
        self.now = self.loop.time
        self.connection = ServerConnection(limits)
        self.write_scheduler: WriteScheduler
        self.scheme = "http"
        self.tls_version: str = app_state.get(TLS_VERSION, "")
        self._config = config
        self._app: ASGIApp = config.loaded_app
        self._state = server_state
        self._app_state = app_state
        self._handler = None if refusal else handler
        self._overload_app = refusal
        self._streams: dict[int, Http2Stream] = {}
        self._splitter = FrameSplitter(limits)
        self._transport: asyncio.Transport
        self.limit_settled = limits.settled_streams >= limits.max_streams
        self._peak_streams = 0
        """The peak number of concurrent streams since the last check."""
        self._long_lived_streams = 0
        self._grpc_only = True
        self._draining = False
        self._final_goaway_sent = False
        self._goaway_received = False
        self._broken = False
        now = self.now()
        self._floods = FloodGuard(limits, now)
        self._received_at = self._drained_at = self._idle_since = now
        self._unsent_bytes = 0
        self._pinged_at: float | None = None
        self._tick_timer: asyncio.TimerHandle | None = None
        self._partial_frame = -1
        """The sequence number of the partly received frame. `_partial_since` is the time at which it began."""
        self._partial_since = now

    @property
    def client_address(self) -> str:
        """The client's IP address, or "" if it has none."""
        return self._client[0] if self._client else ""

    # Connection

    def connection_made(self, transport: asyncio.Transport) -> None:  # type: ignore[override]
        self._transport = transport
        self._stats.joined("http2")
        self._state.connections.add(self)  # type: ignore[arg-type]
        self._client, self._server = get_remote_addr(transport), get_local_addr(transport)
        self.scheme = "https" if is_ssl(transport) else "http"
        transport.set_write_buffer_limits(high=self.limits.write_buffer_bytes)
        self.write_scheduler = WriteScheduler(transport, self.connection, self.loop, self.limits)
        self._tick_timer = self.loop.call_at(self.limits.next_tick(self.loop.time()), self._tick)
        self.connection.open()
        self.write_scheduler.flush()
        if self._overload_app is not None:
            self.shutdown()
        elif not self.limit_settled:
            self.loop.call_later(self.limits.settling_seconds, self._settle_limit)

    def _settle_limit(self) -> None:
        """Advertise `settled_streams` as the stream limit if the connection has been quiet, or check again later."""
        peak, self._peak_streams = self._peak_streams, len(self._streams)
        if self._broken or self._draining:
            return
        if peak > self.limits.settled_streams // 2:
            self.loop.call_later(self.limits.settling_seconds, self._settle_limit)
            return
        self.limit_settled = True
        self._advertise_limit()

    def _advertise_limit(self) -> None:
        limit = self.limits.settled_streams + self._long_lived_streams
        self.connection.advertise_streams(min(limit, self.limits.max_streams))
        self.write_scheduler.touch()

    def raise_stream_limit(self) -> None:
        """Raise the advertised stream limit by one to compensate for a long-lived stream.

        gRPC clients would otherwise wait forever for its slot. The limit is never lowered again, because that fails
        requests under load.
        """
        self._long_lived_streams += 1
        if self.limit_settled and self.limits.settled_streams + self._long_lived_streams <= self.limits.max_streams:
            self._advertise_limit()

    def expect_uploads(self) -> None:
        """Raise the initial stream window, which saves each upload a round trip.

        This applies only to connections that carry nothing but gRPC calls, whose bodies are read immediately. Other
        requests may be queued, and must use little memory while they wait.
        """
        if self._grpc_only:
            self.connection.advertise_window(self.limits.stream_window_bytes)
            self.write_scheduler.touch()

    def connection_lost(self, exc: Exception | None) -> None:
        self._broken = True
        self._state.connections.discard(self)
        if self._tick_timer is not None:
            self._tick_timer.cancel()
        for stream in list(self._streams.values()):
            stream.lost()
        self._stats.left("http2")

    def pause_writing(self) -> None:
        self.write_scheduler.pause()

    def resume_writing(self) -> None:
        self._drained_at = self.now()
        self.write_scheduler.resume()

    def shutdown(self) -> None:
        """Begin a graceful shutdown: serve the requests in progress or in transit, then close the connection."""
        if self._draining or self._broken:
            return
        self._draining = True
        self.connection.go_away(ErrorCodes.NO_ERROR, LAST_STREAM_UNKNOWN)
        self.connection.ping(_DRAIN_PING)
        self.write_scheduler.flush()
        self.loop.call_later(self.limits.drain_ping_seconds, self._final_goaway)

    @property
    def unused_since(self) -> float | None:
        """The time since which the connection has had no stream, or None while it has one."""
        return None if self._streams or self._transport.get_write_buffer_size() else self._idle_since

    def evict(self) -> None:
        """Close at once. The GOAWAY tells the client that a request in transit can be repeated."""
        if not self._broken:
            self.connection.go_away(ErrorCodes.NO_ERROR, self.connection.highest_inbound_stream_id)
            self.write_scheduler.flush()
        self._transport.abort()

    def _final_goaway(self) -> None:
        if self._final_goaway_sent or self._broken:
            return
        self._final_goaway_sent = True
        self.connection.go_away(ErrorCodes.NO_ERROR, self.connection.highest_inbound_stream_id)
        self.write_scheduler.touch()
        self._close_if_finished()

    def _close_if_finished(self) -> None:
        if not self._streams and (self._final_goaway_sent or self._goaway_received) and not self._broken:
            self._lingering_close()

    def _end_connection(self, code: int, reason: str) -> None:
        self._stats.refused("flood" if code == ErrorCodes.ENHANCE_YOUR_CALM else "malformed")
        logger.info("HTTP/2 connection ended: %s", reason, extra={"peer": self._client, "error_code": int(code)})
        self.connection.go_away(code, self.connection.highest_inbound_stream_id, reason)
        self._lingering_close()

    def _lingering_close(self) -> None:
        """Half-close the connection, and discard input for a moment before closing it.

        Closing with unread input would cause a TCP reset, and the peer could lose data that it has not read yet.
        """
        self._broken = True
        self.write_scheduler.flush()
        if self._transport.can_write_eof():
            self._transport.write_eof()
        self.loop.call_later(self.limits.linger_seconds, self._transport.close)
        for stream in list(self._streams.values()):
            stream.lost()

    def _abort(self, reason: str) -> None:
        self._stats.refused("timeout")
        logger.info("HTTP/2 connection aborted: %s", reason, extra={"peer": self._client})
        abort_connection(self._transport)

    # Input

    def data_received(self, data: bytes) -> None:
        if self._broken:
            return
        self._received_at = self.now()
        self._pinged_at = None
        try:
            for kind, flags, stream_id, piece, length, complete in self._splitter.feed(data):
                if kind == DATA:
                    self._data(flags, stream_id, memoryview(piece), length, complete)
                elif kind == HEADERS:
                    event = self.connection.receive(kind, flags, stream_id, piece)
                    if event is not None:
                        self._handle(event)
                elif kind == WINDOW_UPDATE:
                    self._window_update(stream_id, piece)
                else:
                    self._other_frame(kind, flags, stream_id, piece)
                if self._broken:
                    return
        except FrameError as error:
            self._end_connection(error.code, str(error))
        except Exception:
            logger.exception("HTTP/2 input could not be processed", extra={"peer": self._client})
            self._end_connection(ErrorCodes.INTERNAL_ERROR, "internal error")
        else:
            if self._splitter.unfinished and self._splitter.frames != self._partial_frame:
                self._partial_frame, self._partial_since = self._splitter.frames, self._received_at
            if self.connection.has_output:
                self.write_scheduler.touch()

    def _data(self, flags: int, stream_id: int, piece: memoryview, length: int, complete: bool) -> None:
        stream = self._streams.get(stream_id)
        if length >= 0:
            if not self.connection.begin_data(stream_id, length):
                if length < SMALL_FRAME_BYTES:  # Larger frames cost the peer more than the server.
                    self._floods.control(self._received_at, "DATA frames for streams that are over")
                if stream is not None and not stream.gone:
                    stream.abandon(ErrorCodes.STREAM_CLOSED)
                return
            padding = length - len(piece) if complete else 0
            if padding:
                self.connection.consumed(stream_id, padding)
            if not length and not flags & END_STREAM:
                self._floods.control(self._received_at, "empty DATA frames")
        if stream is None or stream.gone:
            return
        if piece:
            stream.data(piece)
        if complete and flags & END_STREAM and not stream.gone:
            self.connection.end_data(stream_id)
            stream.end_of_request()

    def _window_update(self, stream_id: int, frame: bytes | memoryview) -> None:
        if len(frame) != HEADER_BYTES + 4:
            raise FrameError(ErrorCodes.FRAME_SIZE_ERROR, f"WINDOW_UPDATE of {len(frame) - HEADER_BYTES} bytes")
        self._floods.window_update(self._received_at, self.write_scheduler.sent_bytes)
        taken = self.connection.window_update(stream_id, int.from_bytes(frame[HEADER_BYTES:]) & 0x7FFFFFFF)
        if not stream_id:
            self.write_scheduler.on_window_update()
            return
        stream = self._streams.get(stream_id)
        if stream is None:
            return
        if not taken:
            stream.lost()
        elif stream.unsent:
            self.write_scheduler.enqueue(stream)

    def _other_frame(self, kind: int, flags: int, stream_id: int, frame: bytes | memoryview) -> None:
        if kind in (SETTINGS, PING, PRIORITY) or kind > CONTINUATION:
            if not (kind == PING and flags & ACK):
                self._floods.control(self._received_at, "control frames")
            if kind == PRIORITY or kind > CONTINUATION:
                return
        event = self.connection.receive(kind, flags, stream_id, frame)
        if event is not None:
            self._handle(event)
        if kind == SETTINGS:
            for stream in list(self._streams.values()):
                if stream.unsent:
                    self.write_scheduler.enqueue(stream)

    def _handle(self, event: Http2Event) -> None:
        if isinstance(event, RequestReceived):
            self._open_stream(event)
        elif isinstance(event, TrailersReceived):
            self._trailers(event)
        elif isinstance(event, StreamReset):
            stream = self._streams.get(event.stream_id)
            # A reset after the response is how gRPC clients end a rejected upload, so it is not counted.
            if stream is None or not stream.response_ended:
                self._floods.reset(self._received_at, "cancelled streams")
            if stream is not None:
                stream.lost()
        elif isinstance(event, LateHeaders):
            self._floods.control(self._received_at, "HEADERS for streams that are over")
        elif isinstance(event, PingAckReceived):
            if event.data == _DRAIN_PING and self._draining:
                self.loop.call_later(self.limits.goaway_delay_seconds, self._final_goaway)
        elif isinstance(event, GoAwayReceived):
            self._goaway_received = True
            self._close_if_finished()

    def _trailers(self, event: TrailersReceived) -> None:
        """Validate and discard request trailers. No API uses them, as aws-chunked trailers are part of the body."""
        stream = self._streams.get(event.stream_id)
        if stream is None:
            return
        try:
            check_trailers(event.headers)
        except MalformedRequest as error:
            logger.info("malformed trailers: %s", error, extra={"peer": self._client})
            stream.abandon(ErrorCodes.PROTOCOL_ERROR)
        else:
            stream.end_of_request()

    # Streams

    def _open_stream(self, event: RequestReceived) -> None:
        stream_id = event.stream_id
        if len(self._streams) >= self.limits.max_streams or self._final_goaway_sent:
            self._refuse(stream_id, ErrorCodes.REFUSED_STREAM)
            return
        head = event.head
        if event.ended and not isinstance(head, MalformedRequest) and head.content_length:
            head = MalformedRequest(f"content-length {head.content_length} and no body")
        if isinstance(head, MalformedRequest):
            logger.info("malformed request: %s", head, extra={"peer": self._client})
            if isinstance(head, OversizedRequest):
                self._refuse_oversized(stream_id, head)
            else:
                self._refuse(stream_id, ErrorCodes.PROTOCOL_ERROR)
            return
        stream = self._streams[stream_id] = Http2Stream(self, stream_id, head)
        self._stats.streams += 1
        self._peak_streams = max(self._peak_streams, len(self._streams))
        stream.request_ended = event.ended
        coroutine = self._run(stream)
        if self._config.reset_contextvars:
            task = self.loop.create_task(coroutine, context=contextvars.Context())
        else:
            task = self.loop.create_task(coroutine)
        stream.task = task
        self._state.tasks.add(task)
        task.add_done_callback(self._state.tasks.discard)

    def _refuse(self, stream_id: int, code: int) -> None:
        self._floods.reset(self._received_at, "streams that had to be refused")
        self._stats.refused("streams" if code == ErrorCodes.REFUSED_STREAM else "malformed")
        self.connection.reset(stream_id, code)

    def _refuse_oversized(self, stream_id: int, error: OversizedRequest) -> None:
        """Send the error response, then tell the client to stop sending the body (RFC 9113, 8.1 and 10.5.1)."""
        self._floods.reset(self._received_at, "streams that had to be refused")
        self._stats.refused("too-large")
        if error.is_grpc:
            status = status_trailers(RESOURCE_EXHAUSTED, str(error))
            block = [(b":status", b"200"), (b"content-type", b"application/grpc"), *status]
        else:
            block = [(b":status", b"%d" % error.status), (b"content-length", b"0")]
        self.connection.send_block(stream_id, block, end=True)
        self.connection.reset(stream_id, ErrorCodes.NO_ERROR)

    async def _run(self, stream: Http2Stream) -> None:
        try:
            if self._handler is not None and self._handler.wants(stream):
                await self._handler.handle(stream)
            else:
                self._grpc_only = False
                scope = request_scope(
                    stream,
                    self._client,
                    self._server,
                    {**self._app_state, FLOW_CONTROL: stream},
                    self._config.root_path,
                )
                await AsgiExchange(stream, scope, self._state.default_headers).run(self._choose_app())
        finally:
            stream.handler_done = True
            if not stream.response_ended and not stream.unsent_ends:
                stream.abandon(ErrorCodes.INTERNAL_ERROR)
            self.settle(stream)

    def _choose_app(self) -> ASGIApp:
        if self._overload_app is not None:
            return self._overload_app
        limit = self._config.limit_concurrency
        if limit is not None and (len(self._state.connections) >= limit or len(self._state.tasks) >= limit):
            return service_unavailable  # type: ignore[return-value]
        return self._app

    def reset(self, stream: Http2Stream, code: int) -> None:
        """Reset the stream and discard its unsent output."""
        self.write_scheduler.forget(stream)
        if not self._broken:
            self.connection.reset(stream.id, code)
            self.write_scheduler.touch()
        stream.lost()

    def flush_response(self) -> None:
        """Flush a response immediately, or schedule the flush if other streams may add output to it."""
        if len(self._streams) > 1:
            self.write_scheduler.touch()
        else:
            self.write_scheduler.flush()

    def settle(self, stream: Http2Stream) -> None:
        """Release the stream's slot if the stream is finished.

        Until then even a reset stream counts against the limit, which defends against rapid reset.
        """
        if stream.over and self._streams.pop(stream.id, None) is not None:
            self._state.total_requests += 1
            self._stats.streams -= 1
            self._idle_since = self.now()
            self._close_if_finished()

    # Timeouts

    def _tick(self) -> None:
        """Enforce the timeouts. Inactivity counts only while the server is waiting for the peer."""
        now, limits = self.now(), self.limits
        self._tick_timer = self.loop.call_at(limits.next_tick(now), self._tick)
        unsent_bytes = blocked_bytes(self._transport)
        if unsent_bytes != self._unsent_bytes or not unsent_bytes:
            self._unsent_bytes = unsent_bytes
            self._drained_at = now
        if now - self._drained_at > limits.stall_seconds:
            self._abort("the peer does not read")
            return
        if self._splitter.unfinished and now - self._partial_since > limits.header_seconds:
            self._abort("the peer does not complete a frame")
            return
        self._stats.publish()
        if self._broken:
            return
        for stream in list(self._streams.values()):
            limit = limits.stall_seconds if stream.unsent else limits.body_stall_seconds
            # A stream that waits only for the socket is covered by the connection's timeout.
            is_behind_socket = unsent_bytes and self.connection.send_window(stream.id) > 0
            waits = stream.awaiting_body or (stream.unsent and not is_behind_socket)
            if waits and not stream.gone and now - stream.last_activity_seconds > limit:
                self._stats.refused("timeout")
                stream.abandon(ErrorCodes.CANCEL)
        if not self._streams:
            if now - max(self._idle_since, self._received_at) > limits.idle_seconds:
                self.shutdown()
        elif self._pinged_at is not None:
            if unsent_bytes:  # The PING may be queued behind data that the peer is still reading.
                self._pinged_at = now
            elif now - self._pinged_at > limits.ping_seconds:
                self._abort("no answer to PING")
        elif now - self._received_at > limits.ping_seconds:
            self._pinged_at = now
            self.connection.ping(_ALIVE_PING)
            self.write_scheduler.touch()
