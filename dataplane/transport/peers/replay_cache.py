"""Detects replayed peer requests with a nonce table that all workers of a node share.

Each entry holds eight bytes of a nonce and its arrival time. The table is sized for the requests that can arrive during
a request's validity period. If more arrive, the oldest neighbouring entry is evicted. The supervisor creates the table
as an anonymous memory file (Linux only), and workers inherit its descriptor.
"""

from __future__ import annotations

import mmap
import os
import struct

from dataplane.memory_file import create_memory_file
from dataplane.transport.peers.auth import WINDOW_SECONDS

TABLE_ENTRIES = 1 << 18
"""The number of table entries. They take 3 MiB and allow for 2,000 writes and deletes per second."""
RETENTION_SECONDS = 2 * WINDOW_SECONDS + 1
"""How long a nonce is retained.

The sender's clock may be a full window ahead, and the request stays valid until its timestamp is a full window in the
past.
"""

_ENTRY = struct.Struct("=QI")
_NEIGHBORS = 8


def create_nonce_table() -> int:
    """Create an empty nonce table and return its inheritable file descriptor."""
    descriptor = create_memory_file("anvil-nonces", inheritable=True)
    os.ftruncate(descriptor, TABLE_ENTRIES * _ENTRY.size)
    return descriptor


class ReplayCache:
    """One process's mapping of the shared nonce table."""

    def __init__(self, descriptor: int) -> None:
        self._memory = mmap.mmap(descriptor, TABLE_ENTRIES * _ENTRY.size)

    def is_new(self, nonce: str, now: float) -> bool:
        """Record a random hexadecimal nonce and return whether it was new. `now` is in Unix seconds."""
        name, first = int(nonce[:16], 16) or 1, int(nonce[16:24], 16)
        offsets = [(first + step) % TABLE_ENTRIES * _ENTRY.size for step in range(_NEIGHBORS)]
        # No lock is needed: two copies that reach different processes simultaneously just perform the same operation.
        found = [_ENTRY.unpack_from(self._memory, offset) for offset in offsets]
        if any(entry[0] == name and now - entry[1] <= RETENTION_SECONDS for entry in found):
            return False
        oldest = min(range(_NEIGHBORS), key=lambda step: found[step][1])
        _ENTRY.pack_into(self._memory, offsets[oldest], name, int(now))
        return True
