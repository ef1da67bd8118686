"""Ids of the blobs that make up a metadata snapshot.

They are UUIDs of version 8: `a271ffff-TTTT-8TTT-8TTT-RRRRRRPPPPPP`, with the Unix time in seconds (T), random digits
(R) and the number of the piece (P). The fixed start puts all of them into one directory of a store, where they are
found without a database. Orphan sweeps of earlier releases only ever remove ids of version 7, so they keep these.
"""

from __future__ import annotations

import secrets
from typing import Final
from uuid import UUID

MARKER: Final = "a271ffff"
LEAF: Final = f"{MARKER[4:6]}/{MARKER[6:8]}"
"""The directory below `shards` that holds the files."""

_PIECE_DIGITS: Final = 6


def new_snapshot_prefix(unix_seconds: float) -> str:
    """Return the start that all ids of a new snapshot share. Prefixes sort by time."""
    time = f"{int(unix_seconds):010x}"
    return f"{MARKER}-{time[:4]}-8{time[4:7]}-8{time[7:]}-{secrets.token_hex(3)}"


def snapshot_seconds(prefix: str) -> int:
    """Return the Unix time at which the snapshot was started."""
    _, high, middle, low, _ = prefix.split("-")
    return int(high + middle[1:] + low[1:], 16)


def piece_id(prefix: str, number: int) -> UUID:
    """Return the blob id of a piece of the snapshot."""
    return UUID(f"{prefix}{number:0{_PIECE_DIGITS}x}")


def split_piece_id(blob_id: UUID) -> tuple[str, int]:
    """Return the snapshot's prefix and the number of the piece."""
    text = str(blob_id)
    return text[:-_PIECE_DIGITS], int(text[-_PIECE_DIGITS:], 16)


def is_snapshot_id(blob_id: UUID) -> bool:
    """Return whether the id belongs to a metadata snapshot."""
    return blob_id.version == 8 and blob_id.hex.startswith(MARKER)
