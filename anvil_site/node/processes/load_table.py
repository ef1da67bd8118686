"""A shared-memory table of the number of connections that each worker holds.

The supervisor creates it as a Linux memfd, and the workers inherit the descriptor. Each slot has a single writer, so no
locks are needed, but a value may be slightly stale.
"""

from __future__ import annotations

import mmap
import os
import struct

from dataplane.memory_file import create_memory_file

_SLOT = struct.Struct("=I")


def create_load_table(slots: int) -> int:
    """Create a zero-filled table and return its inheritable descriptor."""
    descriptor = create_memory_file("anvil-load", inheritable=True)
    os.ftruncate(descriptor, slots * _SLOT.size)
    return descriptor


class LoadTable:
    """One worker's view of the load table. The worker writes its own slot and reads the others."""

    def __init__(self, descriptor: int, *, slot: int, slots: int) -> None:
        if not 0 <= slot < slots:
            raise ValueError(f"slot {slot} of a table of {slots}")
        self._memory = mmap.mmap(descriptor, slots * _SLOT.size)
        self._own_offset = slot * _SLOT.size
        self._other_offsets = tuple(n * _SLOT.size for n in range(slots) if n != slot)

    def publish(self, connections: int) -> None:
        _SLOT.pack_into(self._memory, self._own_offset, connections)

    def min_of_others(self) -> int | None:
        """Return the lowest connection count among the other workers, or None if there are none."""
        memory = self._memory
        return min((_SLOT.unpack_from(memory, offset)[0] for offset in self._other_offsets), default=None)
