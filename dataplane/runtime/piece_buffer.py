"""Regroups a stream of pieces into chunks of a chosen size, and copies each byte once."""

from __future__ import annotations

from collections.abc import AsyncGenerator
from contextlib import aclosing

Piece = bytes | bytearray | memoryview

SMALL_PIECE_BYTES = 4096
"""The size below which pieces are coalesced, so that a client sending single bytes cannot cost one object each."""


class PieceBuffer:
    __slots__ = ("_pieces", "size")

    def __init__(self) -> None:
        self._pieces: list[Piece] = []
        self.size = 0

    def add(self, piece: Piece) -> None:
        pieces, length = self._pieces, len(piece)
        self.size += length
        if length >= SMALL_PIECE_BYTES or not pieces:
            pieces.append(piece)
        elif isinstance(pieces[-1], bytearray):
            pieces[-1] += piece
        else:
            pieces.append(bytearray(piece))

    def pop(self, count: int) -> bytes:
        """Remove the first `count` bytes and return them. The buffer must hold at least that many."""
        self.size -= count
        if not self.size:
            taken, self._pieces = self._pieces, []
            return b"".join(taken)
        taken = []
        for position, piece in enumerate(self._pieces):
            if len(piece) > count:
                view = memoryview(piece)
                taken.append(view[:count])
                self._pieces[: position + 1] = [view[count:]]
                break
            taken.append(piece)
            count -= len(piece)
        return b"".join(taken)

    def pop_all(self) -> bytes:
        return self.pop(self.size)


async def in_blocks(pieces: AsyncGenerator[bytes], block_bytes: int) -> AsyncGenerator[bytes]:
    """Yield a stream in blocks, of which the last may be shorter. Closing the result closes `pieces`."""
    buffer = PieceBuffer()
    async with aclosing(pieces):
        async for piece in pieces:
            buffer.add(piece)
            while buffer.size >= block_bytes:
                yield buffer.pop(block_bytes)
    if buffer.size:
        yield buffer.pop_all()
