"""What an HTTP/2 peer sends: the unread body of a stream, and the windows that bound it. Pure: no waiting.

An inbox keeps views of what the socket delivered instead of copies, except where a small piece would keep a large read
alive.
"""

from __future__ import annotations

from typing import Final

SMALL_BYTES = 4096
PINNED_RATIO = 4
"""A view may keep at most this many times its own size in memory."""
SMALLEST_UPDATE_BYTES: Final = 1024
"""Worth a frame where the window is used up."""


def may_be_kept(piece: memoryview) -> bool:
    """Whether a view may stay instead of a copy of its bytes."""
    size = len(piece)
    return size >= SMALL_BYTES and size * PINNED_RATIO >= len(piece.obj)  # type: ignore[arg-type]


class Inbox:
    """Bytes in order; its memory is at most about `PINNED_RATIO` times `size`, however the peer cuts its frames."""

    __slots__ = ("_pieces", "size")

    def __init__(self) -> None:
        self._pieces: list[memoryview | bytearray] = []
        self.size = 0

    def put(self, piece: memoryview) -> None:
        size = len(piece)
        self.size += size
        if may_be_kept(piece):
            self._pieces.append(piece)
        elif self._pieces and isinstance(self._pieces[-1], bytearray):
            self._pieces[-1] += piece
        else:
            self._pieces.append(bytearray(piece))

    def take(self) -> list[memoryview | bytearray]:
        """Everything there is."""
        pieces, self._pieces, self.size = self._pieces, [], 0
        return pieces

    def clear(self) -> int:
        """Drops everything; returns how many bytes that were."""
        size, self.size = self.size, 0
        self._pieces.clear()
        return size


class StreamWindow:
    """The window that we give a peer, of a stream or of the connection (RFC 9113, 5.2).

    What was consumed is given back when a quarter of the window is left, in one frame instead of many: each wakes the
    peer, which costs both more than to read some data.
    """

    __slots__ = ("_consumed_bytes", "_most_bytes", "left_bytes")

    def __init__(self, most_bytes: int) -> None:
        self._most_bytes = most_bytes
        self._consumed_bytes = 0
        self.left_bytes = most_bytes

    def take(self, count: int) -> bool:
        """The peer has sent so much. False where that was too much."""
        self.left_bytes -= count
        return self.left_bytes >= 0

    def give_back(self, count: int) -> int:
        """So much was consumed. By how many bytes to update the window now, or 0."""
        self._consumed_bytes += count
        consumed, most = self._consumed_bytes, self._most_bytes
        if self.left_bytes:
            if consumed < most // 2 or self.left_bytes > most // 4:
                return 0
        elif consumed <= min(SMALLEST_UPDATE_BYTES, most // 4):
            return 0
        increment = min(consumed, most - self.left_bytes)
        self._consumed_bytes = 0
        self.left_bytes += increment
        return increment

    def widen(self, most_bytes: int) -> int:
        """By how many bytes to update the window so that it has `most_bytes` from now on, or 0. Never narrows it."""
        increment = max(0, most_bytes - self._most_bytes)
        self.grow(increment)
        return increment

    def grow(self, count: int) -> None:
        self._most_bytes += count
        self.left_bytes += count
