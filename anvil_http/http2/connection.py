"""Tracks the server-side state of an HTTP/2 connection (RFC 9113): settings, streams, windows and header blocks.

`frames.py` delivers well-formed frames, and this module validates them against that state. It differs from a
general-purpose library in these ways:

- A GOAWAY in either direction changes no state, so in-flight responses are still sent.
- The caller enforces the limit on concurrent streams and each request's Content-Length.
- The connection window is replenished on receipt and a stream's window on consumption, so a stalled stream blocks only
  itself. A stream's window stays small until its body is read, so waiting requests use little memory.
- A header list that repeats an earlier one is not validated and parsed again.
"""

from __future__ import annotations

import struct
from collections.abc import Mapping, Sequence
from typing import Final, NamedTuple

from hpack.exceptions import HPACKError, OversizedHeaderListError

from anvil_http.errors import ErrorCodes, FrameError
from anvil_http.http2.frames import (
    ACK,
    CONTINUATION,
    DATA,
    END_HEADERS,
    END_STREAM,
    GOAWAY,
    HEADER_BYTES,
    HEADERS,
    PADDED,
    PING,
    RST_STREAM,
    SETTINGS,
    WINDOW_UPDATE,
)
from anvil_http.http2.hpack_decoder import HeaderDecoder
from anvil_http.http2.hpack_encoder import LiteralEncoder
from anvil_http.http2.receive_buffer import StreamWindow
from anvil_http.http2.request_head import (
    REQUEST_ID,
    Headers,
    MalformedRequest,
    RequestHead,
    oversized_error,
    parse_request_head,
)
from anvil_http.limits import MIB, ListenerLimits

PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
"""The connection preface that every HTTP/2 client sends first (RFC 9113, 3.4)."""
MAX_WINDOW = 2**31 - 1
DEFAULT_WINDOW: Final = 65535
DEFAULT_FRAME_BYTES: Final = 16384
CONNECTION_WINDOW_BYTES = 16 * MIB
"""The connection's receive window.

It is replenished on receipt, so it bounds only data in transit, and must be large enough not to limit throughput.
"""
LAST_STREAM_UNKNOWN = 2**31 - 1
"""The last stream id in the first GOAWAY of a graceful shutdown, which admits requests in transit (RFC 9113, 6.8)."""
MAX_TRACKED_RESETS: Final = 1024
"""The number of streams to remember after resetting them mid-request, so that frames in transit are not errors."""
MAX_CACHED_HEADS: Final = 16

HEADER_TABLE_SIZE, ENABLE_PUSH, MAX_CONCURRENT_STREAMS, INITIAL_WINDOW_SIZE, MAX_FRAME_SIZE, MAX_HEADER_LIST_SIZE = (
    range(1, 7)
)
_PRIORITY = 0x20
_frame_header = struct.Struct(">HBBBI").pack
_short_frame_header = struct.Struct(">xHBBI").pack
_setting = struct.Struct(">HI")
Buffers = list[bytes | memoryview]


class RequestReceived(NamedTuple):
    stream_id: int
    head: RequestHead | MalformedRequest
    ended: bool


class TrailersReceived(NamedTuple):
    """The peer ended a request with trailers."""

    stream_id: int
    headers: Headers


class StreamReset(NamedTuple):
    """A stream was reset, either by the peer or because of the peer's error."""

    stream_id: int


class PingAckReceived(NamedTuple):
    data: bytes


class GoAwayReceived(NamedTuple):
    """The peer sent GOAWAY."""

    code: int


class LateHeaders(NamedTuple):
    """The peer sent headers on a stream that the server has already reset."""


Http2Event = RequestReceived | TrailersReceived | StreamReset | PingAckReceived | GoAwayReceived | LateHeaders


def frame(kind: int, flags: int, stream_id: int, payload: bytes = b"") -> bytes:
    size = len(payload)
    return _frame_header(size >> 8, size & 0xFF, kind, flags, stream_id) + payload


def _uint32(value: int) -> bytes:
    return value.to_bytes(4)


class _OpenStream:
    """The state of an open or half-closed stream."""

    __slots__ = ("outbound", "receiving", "sending", "window")

    def __init__(self, outbound: int, window_bytes: int, receiving: bool) -> None:
        self.outbound = outbound
        """The stream's send window, in bytes."""
        self.window = StreamWindow(window_bytes)
        self.receiving = receiving
        self.sending = True


class ServerConnection:
    """The state machine of one HTTP/2 connection, without any I/O.

    Output accumulates in a buffer until `take_output` is called, but `write_data` appends to the caller's buffers.
    Methods that process input raise `FrameError` if the connection must be closed.
    """

    def __init__(self, limits: ListenerLimits) -> None:
        self._encoder = LiteralEncoder()
        self._limits = limits
        self._decoder = HeaderDecoder(limits.header_block_bytes)
        self._initial_window = min(limits.initial_buffer_bytes, limits.stream_window_bytes)
        self._advertised = {
            INITIAL_WINDOW_SIZE: self._initial_window,
            MAX_FRAME_SIZE: limits.max_frame_bytes,
            MAX_HEADER_LIST_SIZE: limits.header_bytes,
            ENABLE_PUSH: 0,
            MAX_CONCURRENT_STREAMS: limits.max_streams,
        }
        self._window = StreamWindow(CONNECTION_WINDOW_BYTES)
        self._output = bytearray()
        self._block = bytearray()
        """The incomplete header block. `_block_begin` holds the flags and stream id of its HEADERS frame."""
        self._block_begin = (0, 0)
        self._heads: dict[tuple[tuple[bytes, bytes], ...], RequestHead] = {}
        """A cache of parsed request heads, keyed by the decoded headers without a trailing request id."""
        self._given_up: dict[int, None] = {}
        self._peer_window = DEFAULT_WINDOW
        self.max_outbound_frame_size = DEFAULT_FRAME_BYTES
        self.outbound_flow_control_window = DEFAULT_WINDOW
        self.highest_inbound_stream_id = 0
        self.streams: dict[int, _OpenStream] = {}

    def open(self) -> None:
        """Send the initial SETTINGS and connection window, after the peer's preface has been received.

        The windows apply immediately, because anything the peer may send before reading them also fits.
        """
        self._advertise(self._advertised)
        self._output += frame(WINDOW_UPDATE, 0, 0, _uint32(CONNECTION_WINDOW_BYTES - DEFAULT_WINDOW))

    def _advertise(self, settings: Mapping[int, int]) -> None:
        payload = b"".join([_setting.pack(code, value) for code, value in settings.items()])
        self._output += frame(SETTINGS, 0, 0, payload)

    def advertise_streams(self, count: int) -> None:
        self._advertise({MAX_CONCURRENT_STREAMS: count})

    def advertise_window(self, window_bytes: int) -> None:
        """Raise the initial stream window to `window_bytes` if it is smaller.

        The peer also adds the difference to open streams (RFC 9113, 6.9.2).
        """
        if (more := window_bytes - self._initial_window) > 0:
            self._initial_window = window_bytes
            for stream in self.streams.values():
                stream.window.grow(more)
            self._advertise({INITIAL_WINDOW_SIZE: window_bytes})

    @property
    def has_output(self) -> bool:
        return bool(self._output)

    def take_output(self) -> bytes:
        if not self._output:
            return b""
        output = bytes(self._output)
        self._output.clear()
        return output

    def go_away(self, code: int, last_stream: int, reason: str = "") -> None:
        self._output += frame(GOAWAY, 0, 0, _uint32(last_stream) + _uint32(code) + reason.encode()[:256])

    def ping(self, data: bytes) -> None:
        """Send a PING with eight bytes of `data`."""
        self._output += frame(PING, 0, 0, data)

    # Receiving

    def receive(self, kind: int, flags: int, stream_id: int, raw: bytes | memoryview) -> Http2Event | None:
        """Process a complete frame, including its header, and return any resulting event.

        DATA and WINDOW_UPDATE have their own methods.
        """
        if kind == HEADERS and flags & (END_HEADERS | PADDED | _PRIORITY) == END_HEADERS and stream_id:
            return self._headers_received(flags, stream_id, bytes(raw[HEADER_BYTES:]))
        if kind in (HEADERS, CONTINUATION):
            return self._header_frame(kind, flags, stream_id, raw)
        payload = bytes(raw[HEADER_BYTES:])
        if kind == RST_STREAM:
            return self._reset_received(stream_id, payload)
        if stream_id:
            raise FrameError(ErrorCodes.PROTOCOL_ERROR, f"a frame of type {kind} on stream {stream_id}")
        if kind == SETTINGS:
            self._settings_received(flags, payload)
        elif kind == PING:
            if len(payload) != 8:
                raise FrameError(ErrorCodes.FRAME_SIZE_ERROR, f"PING of {len(payload)} bytes")
            if flags & ACK:
                return PingAckReceived(payload)
            self._output += frame(PING, ACK, 0, payload)
        elif kind == GOAWAY:
            if len(payload) < 8:
                raise FrameError(ErrorCodes.FRAME_SIZE_ERROR, f"GOAWAY of {len(payload)} bytes")
            return GoAwayReceived(int.from_bytes(payload[4:8]))
        else:
            raise FrameError(ErrorCodes.PROTOCOL_ERROR, f"a frame of type {kind} from a client")
        return None

    def _settings_received(self, flags: int, payload: bytes) -> None:
        if len(payload) % _setting.size or (flags & ACK and payload):
            raise FrameError(ErrorCodes.FRAME_SIZE_ERROR, f"SETTINGS of {len(payload)} bytes")
        if flags & ACK:
            return
        for code, value in _setting.iter_unpack(payload):
            if code == INITIAL_WINDOW_SIZE:
                self._change_windows(value)
            elif code == MAX_FRAME_SIZE:
                if not DEFAULT_FRAME_BYTES <= value < 1 << 24:
                    raise FrameError(ErrorCodes.PROTOCOL_ERROR, f"MAX_FRAME_SIZE is {value}")
                self.max_outbound_frame_size = value
            elif code == ENABLE_PUSH and value > 1:
                raise FrameError(ErrorCodes.PROTOCOL_ERROR, f"ENABLE_PUSH is {value}")
        self._output += frame(SETTINGS, ACK, 0)

    def _change_windows(self, value: int) -> None:
        change = value - self._peer_window
        if value > MAX_WINDOW or any(each.outbound + change > MAX_WINDOW for each in self.streams.values()):
            raise FrameError(ErrorCodes.FLOW_CONTROL_ERROR, f"INITIAL_WINDOW_SIZE is {value}")
        self._peer_window = value
        for stream in self.streams.values():
            stream.outbound += change

    def _reset_received(self, stream_id: int, payload: bytes) -> StreamReset | None:
        if len(payload) != 4:
            raise FrameError(ErrorCodes.FRAME_SIZE_ERROR, f"RST_STREAM of {len(payload)} bytes")
        if self.streams.pop(stream_id, None) is None:
            self.check_not_idle(stream_id)
            return None
        return StreamReset(stream_id)

    def _header_frame(self, kind: int, flags: int, stream_id: int, raw: bytes | memoryview) -> Http2Event | None:
        if not stream_id:
            raise FrameError(ErrorCodes.PROTOCOL_ERROR, "HEADERS on stream 0")
        if kind == HEADERS:
            begin, end = HEADER_BYTES, len(raw)
            if flags & (PADDED | _PRIORITY):
                begin, end = _without_padding(flags, raw)
            if flags & END_HEADERS:
                return self._headers_received(flags, stream_id, bytes(raw[begin:end]))
            self._block_begin = (flags, stream_id)
            self._block += raw[begin:end]
            return None
        self._block += raw[HEADER_BYTES:]
        if not flags & END_HEADERS:
            return None
        block = bytes(self._block)
        self._block.clear()
        return self._headers_received(*self._block_begin, block)

    def _headers_received(self, flags: int, stream_id: int, block: bytes) -> Http2Event:
        """Process a complete header block. Even an unwanted block is decoded, to keep the HPACK table in sync."""
        ended = flags & END_STREAM != 0
        if stream_id > self.highest_inbound_stream_id:
            if not stream_id & 1:
                raise FrameError(ErrorCodes.PROTOCOL_ERROR, f"a request on stream {stream_id}, which is a server's")
            self.highest_inbound_stream_id = stream_id
            self.streams[stream_id] = _OpenStream(self._peer_window, self._initial_window, not ended)
            return RequestReceived(stream_id, self._head_of(block), ended)
        headers = self._decode(block)
        stream = self.streams.get(stream_id)
        if stream is None:
            if stream_id in self._given_up:
                return LateHeaders()
            self.check_not_idle(stream_id)
            raise FrameError(ErrorCodes.STREAM_CLOSED, f"HEADERS on stream {stream_id}, which is over")
        if not stream.receiving or not ended:  # Trailers must end the request (RFC 9113, 8.1).
            self.reset(stream_id, ErrorCodes.PROTOCOL_ERROR if stream.receiving else ErrorCodes.STREAM_CLOSED)
            return StreamReset(stream_id)
        self.end_data(stream_id)
        return TrailersReceived(stream_id, headers)

    def _head_of(self, block: bytes) -> RequestHead | MalformedRequest:
        """Decode and parse a request's header block.

        gRPC clients repeat the same headers, except for the request id that Anvil's client appends, so parsed heads are
        cached. An alphanumeric id is always a valid header value; any other id is validated with the other headers.
        """
        headers = self._decode(block)
        request_id = b""
        if headers and headers[-1][0] == REQUEST_ID and headers[-1][1].isalnum():
            request_id = headers.pop()[1]
        key = tuple(headers)
        cached = self._heads.get(key)
        try:
            head = cached or parse_request_head(headers)
        except MalformedRequest as error:
            return error
        limits = self._limits
        if self._decoder.list_bytes > limits.header_bytes or len(head.headers) + bool(request_id) > limits.header_count:
            return oversized_error(head, limits)
        if cached is None:
            if len(self._heads) >= MAX_CACHED_HEADS:
                self._heads.clear()
            self._heads[key] = head
        return head._replace(request_id=request_id) if request_id else head

    def _decode(self, block: bytes) -> Headers:
        try:
            return self._decoder.decode(block)
        except OversizedHeaderListError as error:
            raise FrameError(ErrorCodes.ENHANCE_YOUR_CALM, str(error)) from error
        except HPACKError as error:
            raise FrameError(ErrorCodes.COMPRESSION_ERROR, f"a header block cannot be read: {error}") from error

    def window_update(self, stream_id: int, increment: int) -> bool:
        """Apply a WINDOW_UPDATE. Return False if it was invalid and the stream has been reset."""
        if not stream_id:
            if not increment:
                raise FrameError(ErrorCodes.PROTOCOL_ERROR, "WINDOW_UPDATE by 0")
            self.outbound_flow_control_window += increment
            if self.outbound_flow_control_window > MAX_WINDOW:
                raise FrameError(ErrorCodes.FLOW_CONTROL_ERROR, "the connection's window exceeds 2^31-1")
            return True
        stream = self.streams.get(stream_id)
        if stream is None:
            self.check_not_idle(stream_id)
        elif not increment or stream.outbound + increment > MAX_WINDOW:
            self.reset(stream_id, ErrorCodes.FLOW_CONTROL_ERROR if increment else ErrorCodes.PROTOCOL_ERROR)
            return False
        else:
            stream.outbound += increment
        return True

    def check_not_idle(self, stream_id: int) -> None:
        """Raise `FrameError` if the stream was never opened.

        Late frames for closed streams are tolerated (RFC 9113, 5.1).
        """
        if stream_id % 2 == 0 or stream_id > self.highest_inbound_stream_id:
            raise FrameError(ErrorCodes.PROTOCOL_ERROR, f"a frame on stream {stream_id}, which was never opened")

    def begin_data(self, stream_id: int, length: int) -> bool:
        """Charge a DATA frame to the receive windows. Return False if the stream rejects it and it must be dropped."""
        if not self._window.take(length):
            raise FrameError(ErrorCodes.FLOW_CONTROL_ERROR, "more DATA than the connection's window allows")
        if increment := self._window.release(length):
            self._output += frame(WINDOW_UPDATE, 0, 0, _uint32(increment))
        stream = self.streams.get(stream_id)
        if stream is None:
            self.check_not_idle(stream_id)
            return False
        if not stream.receiving:
            return False
        if not stream.window.take(length):
            self.reset(stream_id, ErrorCodes.FLOW_CONTROL_ERROR)
            return False
        return True

    def end_data(self, stream_id: int) -> None:
        """Record that the peer has sent END_STREAM."""
        stream = self.streams[stream_id]
        stream.receiving = False
        if not stream.sending:
            del self.streams[stream_id]

    def consumed(self, stream_id: int, count: int) -> None:
        """Record that `count` body bytes were consumed, and send a WINDOW_UPDATE once enough have accumulated."""
        stream = self.streams.get(stream_id)
        if stream is not None and stream.receiving and (increment := stream.window.release(count)):
            self._output += frame(WINDOW_UPDATE, 0, stream_id, _uint32(increment))

    def widen(self, stream_id: int, window_bytes: int) -> None:
        """Enlarge a stream's receive window to `window_bytes`, now that its body is being read."""
        stream = self.streams.get(stream_id)
        if stream is not None and stream.receiving and (increment := stream.window.widen(window_bytes)):
            self._output += frame(WINDOW_UPDATE, 0, stream_id, _uint32(increment))

    def unused_window(self, stream_id: int) -> int:
        """Return the remaining receive window of a stream, or of the connection if `stream_id` is 0."""
        return (self.streams[stream_id].window if stream_id else self._window).left_bytes

    # Sending

    def send_window(self, stream_id: int) -> int:
        """Return the number of bytes that may be sent on the stream now."""
        stream = self.streams.get(stream_id)
        if stream is None:
            return 0
        return min(self.outbound_flow_control_window, stream.outbound)

    def _sendable(self, stream_id: int) -> _OpenStream:
        stream = self.streams.get(stream_id)
        if stream is None or not stream.sending:
            raise RuntimeError(f"the reply on stream {stream_id} is over")
        return stream

    def send_block(self, stream_id: int, headers: Sequence[tuple[bytes, bytes]] | bytes, *, end: bool) -> None:
        """Send headers or trailers, using CONTINUATION frames if they exceed the peer's frame size.

        `headers` may be pre-encoded with `encode_literals`.
        """
        stream = self._sendable(stream_id)
        block = self._encoder.encode(headers)
        max_size = self.max_outbound_frame_size
        kind, flags = HEADERS, END_STREAM if end else 0
        while len(block) > max_size:
            self._output += frame(kind, flags, stream_id, block[:max_size])
            block, kind, flags = block[max_size:], CONTINUATION, 0
        self._output += frame(kind, flags | END_HEADERS, stream_id, block)
        if end:
            self._end_sending(stream_id, stream)

    def send_informational(self, stream_id: int, status: bytes) -> None:
        self.send_block(stream_id, [(b":status", status)], end=False)

    def write_small(self, stream_id: int, data: bytes) -> bool:
        """Append one DATA frame to the output buffer. Return False if it exceeds the send window or frame size."""
        stream = self._sendable(stream_id)
        size = len(data)
        if size > min(stream.outbound, self.outbound_flow_control_window, self.max_outbound_frame_size):
            return False
        stream.outbound -= size
        self.outbound_flow_control_window -= size
        self._output += _frame_header(size >> 8, size & 0xFF, DATA, 0, stream_id)
        self._output += data
        return True

    def reserve_frame(self, stream_id: int, size: int) -> bytes:
        """Reserve send window for one DATA frame and return its header.

        The caller must send the frame immediately. Return b"" if the frame does not fit or buffered output must be sent
        first.
        """
        stream = self.streams[stream_id]
        if self._output or size > min(stream.outbound, self.outbound_flow_control_window, self.max_outbound_frame_size):
            return b""
        stream.outbound -= size
        self.outbound_flow_control_window -= size
        return _frame_header(size >> 8, size & 0xFF, DATA, 0, stream_id)

    def write_reply(self, stream_id: int, headers: bytes, data: bytes, trailers: bytes) -> bool:
        """Append a complete short response to the output buffer, or return False if it does not fit.

        `headers` and `trailers` must be encoded with `encode_literals`.
        """
        stream = self._sendable(stream_id)
        size = len(data)
        window = min(stream.outbound, self.outbound_flow_control_window)
        if size > window or len(headers) + size + len(trailers) >= DEFAULT_FRAME_BYTES:
            return False
        self.outbound_flow_control_window -= size
        headers = self._encoder.encode(headers)
        self._output += b"".join(
            (
                _short_frame_header(len(headers), HEADERS, END_HEADERS, stream_id), headers,
                _short_frame_header(size, DATA, 0, stream_id), data,
                _short_frame_header(len(trailers), HEADERS, END_HEADERS | END_STREAM, stream_id), trailers,
            )
        )  # fmt: skip
        self._end_sending(stream_id, stream)
        return True

    def write_data(self, stream_id: int, data: memoryview, buffers: Buffers, *, end: bool, head: bytes = b"") -> None:
        """Append the buffered output to `buffers`, followed by DATA frames that reference `data` without copying it.

        `head` is a short prefix for `data`. Together they must fit in `send_window`.
        """
        stream = self._sendable(stream_id)
        if self._output:
            buffers.append(self.take_output())
        size = len(data)
        stream.outbound -= size + len(head)
        self.outbound_flow_control_window -= size + len(head)
        max_size = self.max_outbound_frame_size
        position = 0
        if head:
            position = min(size, max_size - len(head))
            first = position + len(head)
            buffers.append(_frame_header(first >> 8, first & 0xFF, DATA, 0, stream_id) + head)
            buffers.append(data[:position])
        while size - position > max_size:
            buffers.append(_frame_header(max_size >> 8, max_size & 0xFF, DATA, 0, stream_id))
            buffers.append(data[position : position + max_size])
            position += max_size
        rest = size - position
        if rest or end:
            buffers.append(_frame_header(rest >> 8, rest & 0xFF, DATA, END_STREAM if end else 0, stream_id))
            if rest:
                buffers.append(data[position:] if position else data)
        if end:
            self._end_sending(stream_id, stream)

    def _end_sending(self, stream_id: int, stream: _OpenStream) -> None:
        stream.sending = False
        if not stream.receiving:
            del self.streams[stream_id]

    def reset(self, stream_id: int, code: int) -> None:
        """Send RST_STREAM unless the stream is already closed."""
        stream = self.streams.pop(stream_id, None)
        if stream is None:
            return
        if stream.receiving:
            if len(self._given_up) >= MAX_TRACKED_RESETS:
                del self._given_up[next(iter(self._given_up))]
            self._given_up[stream_id] = None
        self._output += frame(RST_STREAM, 0, stream_id, _uint32(code))

    def is_closed(self, stream_id: int) -> bool:
        return stream_id not in self.streams


def _without_padding(flags: int, raw: bytes | memoryview) -> tuple[int, int]:
    """Return the start and end of the header block in a HEADERS frame, skipping padding and deprecated priority."""
    begin, end = HEADER_BYTES, len(raw)
    if flags & PADDED and begin < end:
        end -= raw[begin]
        begin += 1
    if flags & _PRIORITY:
        begin += 5
    if begin > end:
        raise FrameError(ErrorCodes.PROTOCOL_ERROR, f"HEADERS of {len(raw) - HEADER_BYTES} bytes is all padding")
    return begin, end
