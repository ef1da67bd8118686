"""Returns free heap memory to the kernel once a process is idle.

The allocator keeps freed buffers because reusing them is much faster than fetching new pages (see `process_setup.py`).
Without trimming, one burst of transfers would raise a process's memory until it exits.
"""

from __future__ import annotations

import asyncio
import ctypes
import mmap
import time
from collections.abc import Callable
from pathlib import Path

from dataplane.tasks.registry import PeriodicJob

_INTERVAL_SECONDS = 30.0
_IDLE_CPU_SECONDS = 3.0
"""A process is idle if it used less CPU time than this during an interval.

The limit must allow for gossip and periodic jobs, which take up to 5 % of a core in the steward of a cluster node.
"""
_MIN_GROWTH_BYTES = 16 << 20
"""Less growth is not returned, so that occasional requests still find their buffers in memory."""


def anonymous_bytes() -> int:
    """Return this process's resident memory without mapped files."""
    _, resident, files, *_ = map(int, Path("/proc/self/statm").read_text().split())
    return (resident - files) * mmap.PAGESIZE


class HeapTrimmer:
    """Trims the heap of an idle process that has grown. It has no effect without glibc."""

    def __init__(self, cpu_clock: Callable[[], float] = time.process_time) -> None:
        self._cpu_clock = cpu_clock
        self._cpu_seconds = cpu_clock()
        self._initial_bytes = self._baseline_bytes = anonymous_bytes()
        self._malloc_trim = getattr(ctypes.CDLL(None), "malloc_trim", None)

    def periodic_job(self) -> PeriodicJob:
        return PeriodicJob("trim-heap", self.trim_if_idle, _INTERVAL_SECONDS)

    async def trim_if_idle(self) -> None:
        previous, self._cpu_seconds = self._cpu_seconds, self._cpu_clock()
        if self._cpu_seconds - previous >= _IDLE_CPU_SECONDS:
            self._baseline_bytes = self._initial_bytes  # What was in use at the last trim may be free by now.
        elif self._malloc_trim is not None and anonymous_bytes() - self._baseline_bytes >= _MIN_GROWTH_BYTES:
            await asyncio.to_thread(self._malloc_trim, ctypes.c_size_t(0))
            self._baseline_bytes = anonymous_bytes()
