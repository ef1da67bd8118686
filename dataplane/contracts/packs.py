"""The sizes that decide which objects are packed, and when. docs/decisions/packs.md gives the reasons."""

from __future__ import annotations

from typing import Final

MAX_UNPACKED_BYTES: Final = 1 << 10
"""Bodies up to this size stay in their row. The database triggers repeat this value and the next."""
MAX_PACKED_BYTES: Final = 1 << 20
PACK_BYTES: Final = 16 << 20
SMALL_PACK_BYTES: Final = PACK_BYTES // 4
"""Packs below this size are merged."""
MIN_LIVE_PERCENT: Final = 70
"""A pack is compacted when less of it is in use."""
MAX_GARBAGE_DAYS: Final = 30
"""A pack of this age is compacted if it holds any deleted body."""
MAX_STAGED_BYTES: Final = 4 << 30
MAX_STAGED_BODIES: Final = 250_000
"""The limits of the bodies that wait in the database. Beyond either, clients get `SlowDown`."""
MAX_HEADROOM_BYTES: Final = 8 << 30
"""The most space on a store that new data leaves free for compaction."""


def pack_weight(stored_bytes: int) -> int:
    """Return what a body adds to the size of a pack. The minimum bounds the number of compressed bodies in one."""
    return max(stored_bytes, MAX_UNPACKED_BYTES)


PACK_WEIGHT_SQL: Final = f"greatest(coalesce(compressed_size, size), {MAX_UNPACKED_BYTES})"
"""The `pack_weight` of a version's row. The database trigger repeats it."""
