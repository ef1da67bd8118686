"""The state of the primary's gate, in memory that the agent shares with its forwarders."""

from __future__ import annotations

import ctypes
import mmap
import os
import time

_HOLD_SECONDS = 8.0
"""The time for which sessions wait for the renewal of an expired grant."""


def now() -> float:
    return time.clock_gettime(time.CLOCK_BOOTTIME)  # This clock also advances while the machine is suspended.


class GateState(ctypes.Structure):
    """Only the agent writes the fields. Each is an aligned word, so a reader sees its old or its new value."""

    _fields_ = [("open_until", ctypes.c_double), ("leader_revision", ctypes.c_int64), ("is_suspended", ctypes.c_bool)]
    open_until: float
    leader_revision: int
    is_suspended: bool
    """Set this to close the gate before a planned stop of the server."""

    @classmethod
    def map(cls, descriptor: int) -> GateState:
        """Return the state in a shared file. An empty file becomes a closed gate."""
        os.ftruncate(descriptor, ctypes.sizeof(cls))
        return cls.from_buffer(mmap.mmap(descriptor, 0))

    def is_open(self) -> bool:
        return now() < self.open_until and not self.is_suspended

    def term(self) -> int:
        """Return the revision of the leader key while the gate is open or may soon reopen for it, and otherwise 0."""
        return self.leader_revision if now() < self.open_until + _HOLD_SECONDS and not self.is_suspended else 0
