"""The buffer returns its bytes in order, and small pieces cost no extra memory."""

from __future__ import annotations

import random
import tracemalloc

from dataplane.runtime.piece_buffer import SMALL_PIECE_BYTES, PieceBuffer


def test_tiny_pieces_are_coalesced() -> None:
    buffer = PieceBuffer()
    tracemalloc.start()
    for number in range(20_000):
        buffer.add(number.to_bytes(2))
    held_bytes, _ = tracemalloc.get_traced_memory()
    tracemalloc.stop()
    assert held_bytes < 4 * buffer.size


def test_a_whole_piece_is_not_copied() -> None:
    buffer, large = PieceBuffer(), bytes(SMALL_PIECE_BYTES)
    buffer.add(large)
    assert buffer.pop(len(large)) is large


def test_any_cuts_preserve_the_bytes() -> None:
    buffer, choices, popped = PieceBuffer(), random.Random(1), []
    pieces = [choices.randbytes(choices.choice((0, 1, 50, SMALL_PIECE_BYTES))) for _ in range(500)]
    for piece in pieces:
        buffer.add(piece)
        popped.append(buffer.pop(choices.choice((0, buffer.size // 2, buffer.size))))
    assert b"".join([*popped, buffer.pop_all()]) == b"".join(pieces)
