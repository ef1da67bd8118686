"""Splits the input of an HTTP/2 connection into frames (RFC 9113, 4) without copying request bodies.

Limits on frames and header blocks are enforced before a frame is buffered. Streams and flow control are handled in
`connection.py`.
"""

from __future__ import annotations

import struct
from collections.abc import Iterator

from anvil_http.errors import ErrorCodes, FrameError
from anvil_http.limits import ListenerLimits

DATA, HEADERS, PRIORITY, RST_STREAM, SETTINGS, PUSH_PROMISE, PING, GOAWAY, WINDOW_UPDATE, CONTINUATION = range(10)
END_STREAM = 0x1
ACK = 0x1
END_HEADERS = 0x4
PADDED = 0x8

HEADER_BYTES = 9
CONTROL_FRAME_BYTES = 16 * 1024
"""The maximum size of a control frame such as SETTINGS or GOAWAY.

Every implementation accepts this size, and none needs more.
"""

_unpack_header = struct.Struct(">HBBBI").unpack_from

FrameChunk = tuple[int, int, int, bytes | memoryview, int, bool]
"""A frame or part of one: type, flags, stream id, bytes, frame length, and whether the frame is now complete.

The length is -1 on all but a frame's first piece. DATA is delivered in pieces as it arrives, without padding. PRIORITY
and unknown frames are delivered without their unused bytes. All other frames are delivered whole, with their header.
"""


class FrameSplitter:
    """An incremental frame parser for the input after the preface. `feed` raises `FrameError` on a violation."""

    def __init__(self, limits: ListenerLimits) -> None:
        self._limits = limits
        self._partial = bytearray()
        self._needed = HEADER_BYTES
        self._remaining_bytes = 0
        """The number of bytes remaining in the current DATA frame or skipped frame."""
        self._head = (0, 0, 0)
        self._opened = -1
        self._block_stream = 0
        self._block_bytes = 0
        self._continuations = 0
        self._has_settings = False
        self.frames = 0
        """The number of frames started so far."""

    @property
    def unfinished(self) -> bool:
        """Whether a header block or a frame other than DATA has been only partly received."""
        if self._block_stream:
            return True
        return bool(self._partial) and (self._needed == HEADER_BYTES or self._head[0] != DATA)

    def feed(self, data: bytes) -> Iterator[FrameChunk]:
        view = memoryview(data)
        position, end = 0, len(data)
        while position < end:
            if self._remaining_bytes:
                taken = min(self._remaining_bytes, end - position)
                self._remaining_bytes -= taken
                kind, flags, stream = self._head
                if kind == DATA:
                    yield (
                        kind,
                        flags,
                        stream,
                        view[position : position + taken],
                        self._opened,
                        not self._remaining_bytes,
                    )
                    self._opened = -1
                position += taken
            elif self._partial or end - position < HEADER_BYTES:
                taken = min(self._needed - len(self._partial), end - position)
                self._partial += view[position : position + taken]
                position += taken
                if len(self._partial) == self._needed:
                    yield from self._partial_complete()
            else:
                length = self._begin(data, position)
                kind, flags, stream = self._head
                stop = position + HEADER_BYTES + length
                if kind == DATA and length and not flags & PADDED:
                    self._remaining_bytes, self._opened = max(0, stop - end), -1
                    if position + HEADER_BYTES < end:
                        yield kind, flags, stream, view[position + HEADER_BYTES : stop], length, stop <= end
                    else:
                        self._opened = length
                    position = stop
                elif kind == HEADERS and stop <= end:
                    yield kind, flags, stream, data[position:stop], length, True
                    position = stop
                elif self._is_streamable(length):
                    position += HEADER_BYTES
                    yield from self._open(length)
                elif stop <= end:
                    yield self._complete_frame(data[position:stop])
                    position = stop
                else:
                    self._partial += view[position:]
                    self._needed = HEADER_BYTES + length
                    position = end

    def _partial_complete(self) -> Iterator[FrameChunk]:
        if self._needed == HEADER_BYTES:
            length = self._begin(self._partial, 0)
            if self._is_streamable(length):
                self._partial.clear()
                yield from self._open(length)
                return
            self._needed += length
            if length:
                return
        raw = bytes(self._partial)
        self._partial.clear()
        self._needed = HEADER_BYTES
        yield self._complete_frame(raw)

    def _begin(self, data: bytes | bytearray, position: int) -> int:
        """Validate the frame header at `position`, store it in `_head` and return the payload length."""
        high, low, kind, flags, stream = _unpack_header(data, position)
        length: int = high << 8 | low
        stream &= 0x7FFFFFFF
        self._head = (kind, flags, stream)
        self.frames += 1
        if not self._has_settings and (kind != SETTINGS or flags & ACK):
            raise FrameError(ErrorCodes.PROTOCOL_ERROR, "the first frame must be SETTINGS")
        self._has_settings = True
        if length > self._limits.max_frame_bytes:
            raise FrameError(
                ErrorCodes.FRAME_SIZE_ERROR,
                f"a frame of {length} bytes, at most {self._limits.max_frame_bytes} allowed",
            )
        if kind != DATA or self._block_stream:
            self._check_block(kind, flags, stream, length)
        if kind == DATA:
            if not stream:
                raise FrameError(ErrorCodes.PROTOCOL_ERROR, "DATA on stream 0")
        elif kind in (RST_STREAM, SETTINGS, PUSH_PROMISE, PING, GOAWAY, WINDOW_UPDATE) and length > CONTROL_FRAME_BYTES:
            raise FrameError(ErrorCodes.FRAME_SIZE_ERROR, f"a control frame of {length} bytes")
        return length

    def _check_block(self, kind: int, flags: int, stream: int, length: int) -> None:
        """Enforce that only CONTINUATION frames continue a header block, and limit their number and size."""
        if kind == CONTINUATION:
            if not self._block_stream or stream != self._block_stream:
                raise FrameError(ErrorCodes.PROTOCOL_ERROR, "CONTINUATION without a header block before it")
            self._continuations += 1
        elif self._block_stream:
            raise FrameError(ErrorCodes.PROTOCOL_ERROR, f"a frame of type {kind} inside a header block")
        elif kind == HEADERS:
            self._block_bytes = self._continuations = 0
        else:
            return
        self._block_stream = 0 if flags & END_HEADERS else stream
        self._block_bytes += length
        limits = self._limits
        if self._block_bytes > limits.header_block_bytes or self._continuations > limits.max_continuations:
            raise FrameError(
                ErrorCodes.ENHANCE_YOUR_CALM,
                f"a header block of {self._block_bytes} bytes in {self._continuations + 1} frames",
            )

    def _is_streamable(self, length: int) -> bool:
        """Return whether the current frame can be passed on before it is complete.

        Padded DATA must be buffered whole.
        """
        kind, flags, _ = self._head
        return kind == PRIORITY or kind > CONTINUATION or (kind == DATA and not (flags & PADDED and length))

    def _open(self, length: int) -> Iterator[FrameChunk]:
        self._remaining_bytes = self._opened = length
        if self._head[0] == DATA and length:
            return
        kind, flags, stream = self._head
        yield kind, flags, stream, b"", length, True

    def _complete_frame(self, raw: bytes) -> FrameChunk:
        kind, flags, stream = self._head
        length = len(raw) - HEADER_BYTES
        if kind != DATA:
            return kind, flags, stream, raw, length, True
        padding = raw[HEADER_BYTES]
        if padding >= length:
            raise FrameError(ErrorCodes.PROTOCOL_ERROR, f"{padding} bytes of padding in a DATA frame of {length}")
        return kind, flags, stream, memoryview(raw)[HEADER_BYTES + 1 : len(raw) - padding], length, True
