"""What is held of a body that comes in crumbs."""

from __future__ import annotations

from dataplane.objects.ingest import SMALL_PIECE_BYTES, Piece, _append_piece


def test_crumbs_are_kept_together() -> None:
    pieces: list[Piece] = []
    crumbs = [bytes([number % 256]) for number in range(10_000)]
    for crumb in crumbs:
        _append_piece(pieces, crumb)
    assert b"".join(pieces) == b"".join(crumbs)
    assert len(pieces) == 2, "not one object for each byte"


def test_large_pieces_are_kept_as_they_are() -> None:
    large = bytes(SMALL_PIECE_BYTES)
    pieces: list[Piece] = []
    for piece in (large, b"a", b"b", large, b"c"):
        _append_piece(pieces, piece)
    assert pieces == [large, b"ab", large, b"c"]
    assert pieces[0] is pieces[2] is large
