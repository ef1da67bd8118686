"""The receive buffers and flow-control windows of HTTP/2 streams.

A buffer holds views of the socket's data instead of copies, unless a small piece would keep a large read in memory.
"""

from __future__ import annotations

from typing import Final

SMALL_BYTES = 4096
PINNED_RATIO = 4
"""The maximum ratio of the memory that a view retains to its own size."""
MIN_UPDATE_BYTES: Final = 1024
"""The amount of consumed data above which an exhausted window is worth a WINDOW_UPDATE."""


def should_retain(piece: memoryview) -> bool:
    """Return whether a view is large enough to retain instead of copying it."""
    size = len(piece)
    return size >= SMALL_BYTES and size * PINNED_RATIO >= len(piece.obj)  # type: ignore[arg-type]


class StreamReceiveBuffer:
    """A buffer for a stream's unread body.

    It uses at most about `PINNED_RATIO` times `size` in memory, regardless of the peer's frame sizes.
    """

    __slots__ = ("_pieces", "size")

    def __init__(self) -> None:
        self._pieces: list[memoryview | bytearray] = []
        self.size = 0

    def put(self, piece: memoryview) -> None:
        size = len(piece)
        self.size += size
        if should_retain(piece):
            self._pieces.append(piece)
        elif self._pieces and isinstance(self._pieces[-1], bytearray):
            self._pieces[-1] += piece
        else:
            self._pieces.append(bytearray(piece))

    def take(self) -> list[memoryview | bytearray]:
        """Remove and return all buffered pieces."""
        pieces, self._pieces, self.size = self._pieces, [], 0
        return pieces

    def clear(self) -> int:
        """Discard the buffered data and return its size in bytes."""
        size, self.size = self.size, 0
        self._pieces.clear()
        return size


class StreamWindow:
    """The receive window of a stream or connection (RFC 9113, 5.2).

    Consumed bytes are returned in a single update once only a quarter of the window remains. Each update wakes the
    peer, which costs both sides more than reading some data.
    """

    __slots__ = ("_consumed_bytes", "_max_bytes", "left_bytes")

    def __init__(self, max_bytes: int) -> None:
        self._max_bytes = max_bytes
        self._consumed_bytes = 0
        self.left_bytes = max_bytes

    def take(self, count: int) -> bool:
        """Deduct `count` received bytes, and return False if they exceed the window."""
        self.left_bytes -= count
        return self.left_bytes >= 0

    def release(self, count: int) -> int:
        """Record `count` consumed bytes, and return the window increment to send now, or 0."""
        self._consumed_bytes += count
        consumed, limit = self._consumed_bytes, self._max_bytes
        if self.left_bytes:
            if consumed < limit // 2 or self.left_bytes > limit // 4:
                return 0
        elif consumed <= min(MIN_UPDATE_BYTES, limit // 4):
            return 0
        increment = min(consumed, limit - self.left_bytes)
        self._consumed_bytes = 0
        self.left_bytes += increment
        return increment

    def widen(self, max_bytes: int) -> int:
        """Enlarge the window to `max_bytes` and return the increment to send."""
        increment = max(0, max_bytes - self._max_bytes)
        withheld = min(increment, max(0, -self._consumed_bytes))
        self._max_bytes += withheld
        self._consumed_bytes += withheld
        increment -= withheld
        self.grow(increment)
        return increment

    def narrow(self, max_bytes: int) -> None:
        """Shrink the window to `max_bytes` by withholding updates until the peer has used the difference."""
        excess = max(0, self._max_bytes - max_bytes)
        self._max_bytes -= excess
        self._consumed_bytes -= excess

    def grow(self, count: int) -> None:
        self._max_bytes += count
        self.left_bytes += count
