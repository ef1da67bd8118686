"""The sizes that decide which objects are packed, and when.

Bodies of up to 1 KiB share a page with their row, so packing them would leave holes and add a seek to each read. Larger
packs would save only files that are already few, while the packer holds one in memory and compaction rewrites it.
"""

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
MAX_STAGED_BODIES: Final = 1_000_000
"""The limits of the bodies that wait in the database. Beyond either, clients get `SlowDown`."""
DEFAULT_WAIT_SECONDS: Final = 300.0
MIN_PACK_BYTES: Final = 1 << 20
"""By default, a bucket's bodies are deferred, which leaves them in their rows, until they reach this size."""
MIN_DAILY_PACK_BYTES: Final = 64 << 10
"""After a day, they only have to exceed this size, above which a single object gets shards too."""
MAX_DEFERRED_BYTES: Final = 256 << 20
MAX_DEFERRED_BODIES: Final = 100_000
"""The limits of all deferred bodies, which every metadata snapshot includes."""
PACK_LEASES: Final = 16
"""The number of nodes that can pack at the same time, and of those that can compact."""
MAX_HEADROOM_BYTES: Final = 8 << 30
"""The most space on a store that new data leaves free for compaction."""


def pack_weight(stored_bytes: int) -> int:
    """Return what a body adds to the size of a pack. The minimum bounds the number of compressed bodies in one."""
    return max(stored_bytes, MAX_UNPACKED_BYTES)


PACK_WEIGHT_SQL: Final = f"greatest(coalesce(compressed_size, size), {MAX_UNPACKED_BYTES})"
"""The `pack_weight` of a version's row. The database trigger repeats it."""
