"""Divides the memory with which a process speeds up its transfers. All parts follow TRANSFER_MEMORY.

Admission (`transfer_memory.py`) covers what a transfer needs to proceed one segment at a time. As much again is divided
here. Nobody waits for the memory of batches, which can be held at a client's pace. The parts that are waited for are
held only while stores work, so a client cannot block them, and they cannot block each other.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

MIB: Final = 1 << 20


@dataclass(frozen=True, slots=True)
class MemoryShares:
    """The limits that follow from a process's transfer memory. The default suits a job with few transfers."""

    transfer_bytes: int = 96 * MIB

    @property
    def batch_bytes(self) -> int:
        """The memory for batches that are being written or read."""
        return self.transfer_bytes * 3 // 4

    @property
    def standalone_batch_bytes(self) -> int:
        """The same for a node without peers. Its batches save only thread handoffs, which are worth less memory."""
        return max(self.batch_bytes // 3, min(self.batch_bytes, 64 * MIB))

    @property
    def sending_bytes(self) -> int:
        """The memory for segments that are written singly. It fits at least two of the default size."""
        return max(self.transfer_bytes * 3 // 16, 6 * MIB)

    @property
    def hashing_bytes(self) -> int:
        """The memory for segments that wait to be hashed together. It fits at least one round."""
        return max(self.transfer_bytes // 16, 8 * MIB)

    @property
    def peer_bytes(self) -> int:
        """The memory for the messages of peers, which is additional. Its minimum allows for peers that have more."""
        return max(self.transfer_bytes // 2, 48 * MIB)


class BatchMemory:
    """The memory for batches, which reads and writes share. Each leaves a quarter of it to the other."""

    def __init__(self, total_bytes: int) -> None:
        self.total_bytes = total_bytes
        self.reads = BatchAccount(self)
        self.writes = BatchAccount(self)

    @property
    def used_bytes(self) -> int:
        return self.reads.used_bytes + self.writes.used_bytes


class BatchAccount:
    """The part of a `BatchMemory` that either reads or writes hold."""

    def __init__(self, memory: BatchMemory) -> None:
        self.shared = memory
        self.max_bytes = memory.total_bytes * 3 // 4
        self.used_bytes = 0

    @property
    def free_bytes(self) -> int:
        return min(self.max_bytes - self.used_bytes, self.shared.total_bytes - self.shared.used_bytes)

    def try_take(self, count: int) -> int:
        """Reserve all `count` bytes or none, and return the amount."""
        if count > self.free_bytes:
            return 0
        self.used_bytes += count
        return count

    def give(self, count: int) -> None:
        self.used_bytes -= count
