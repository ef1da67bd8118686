"""Paces a node's repairs and moves: at full speed in an idle region, and in a share of the drives' time under load."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Awaitable, Callable
from weakref import WeakKeyDictionary

from dataplane.errors import Unavailable
from dataplane.jobs.throttle import FILE_COST_BYTES, Throttle
from dataplane.placement.sizing import MIN_REPAIR_BYTES_PER_SECOND
from dataplane.runtime.clock import SYSTEM_CLOCK, Clock

DRIVE_SHARE = 0.3
"""The share of each drive's time that repairs get while clients are active."""
MAX_BATCH_BYTES = 12 << 20
"""The limit on the size of a batch's blobs, and also on that of the shards that it rebuilds."""
BUSY_BATCH_BYTES = 1 << 20
_BURST_SECONDS = 0.25
"""The part of a fixed limit that one batch may use at once."""
_POLL_SECONDS = 1.0
_CATCH_UP_SECONDS = 0.1
"""The time that fast steps may make up after a slow one."""
_DECAY = 0.98
"""The weight of earlier steps in the measured speed. Steps vary, because several share one read."""


async def _never_busy() -> bool:
    return False


class RepairThrottle:
    """The pace of all repairs and moves in a process.

    A step is the time between two calls of `pace` by one task. It takes longer when the drives, the network or the
    processors are contended, and the pauses grow with it.
    """

    def __init__(
        self,
        limit: float | None,
        *,
        is_busy: Callable[[], Awaitable[bool]] = _never_busy,
        capacity: Callable[[], float] = lambda: 1.0,
        clock: Clock = SYSTEM_CLOCK,
    ) -> None:
        """Create the throttle. A `limit` in bytes per second replaces the automatic pace.

        `capacity` returns the number of concurrent steps that would fully occupy as many drives as this node has.
        """
        self._read_busy = is_busy
        self._capacity = capacity
        self._clock = clock
        self._fixed: Throttle | None = None
        self._is_busy = True
        self._poll_at = self._free_at = float("-inf")
        self._recent_bytes = self._recent_seconds = 0.0
        self._step_began: WeakKeyDictionary[object, float] = WeakKeyDictionary()
        self.set(limit)

    def set(self, limit: float | None) -> None:
        if limit is not None and self._fixed is not None:
            self._fixed.set(limit)
        else:
            self._fixed = None if limit is None else Throttle(limit, clock=self._clock)

    def batch_bytes(self, *, is_urgent: bool) -> int:
        if self._fixed is not None:
            return min(MAX_BATCH_BYTES, int(self._fixed.bytes_per_second * _BURST_SECONDS))
        return BUSY_BATCH_BYTES if self._is_busy and not is_urgent else MAX_BATCH_BYTES

    async def pace(self, count: int, *, files: int = 0, is_urgent: bool = False) -> None:
        """Wait until `count` more bytes may be transferred. Urgent work, which has no spare shard, ignores clients."""
        if self._fixed is not None:
            await self._fixed.pace(count)
            return
        task, now = asyncio.current_task(), self._clock.monotonic()
        step_seconds = now - self._step_began.get(task, now)
        if now >= self._poll_at:
            self._poll_at = now + _POLL_SECONDS
            with contextlib.suppress(Unavailable):  # A long repair continues while the database fails over.
                self._is_busy = await self._read_busy()
        if self._is_busy and not is_urgent and step_seconds:
            count += files * FILE_COST_BYTES
            self._recent_bytes = self._recent_bytes * _DECAY + count
            self._recent_seconds = self._recent_seconds * _DECAY + step_seconds
            share = DRIVE_SHARE * self._capacity() * self._recent_bytes / self._recent_seconds
            start = max(self._free_at, now - step_seconds - _CATCH_UP_SECONDS)
            self._free_at = start + count / max(share, MIN_REPAIR_BYTES_PER_SECOND)
            await asyncio.sleep(self._free_at - now)
        self._step_began[task] = self._clock.monotonic()
