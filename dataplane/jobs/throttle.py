"""An asynchronous bandwidth limit shared by the jobs in a process."""

from __future__ import annotations

import asyncio

from dataplane.runtime.clock import SYSTEM_CLOCK, Clock
from dataplane.runtime.token_bucket import TokenBucket

FILE_COST_BYTES = 128 << 10
"""The throttle charge per file for the seek. Without it, small shards would saturate the drive."""


class Throttle:
    """A token bucket rate limiter.

    The rate can change at any time, without affecting callers that are already waiting.
    """

    def __init__(self, bytes_per_second: float, *, clock: Clock = SYSTEM_CLOCK) -> None:
        self.bytes_per_second = bytes_per_second
        self._clock = clock
        self._bucket = TokenBucket(bytes_per_second, clock.monotonic())

    def set(self, bytes_per_second: float) -> None:
        self.bytes_per_second = bytes_per_second
        self._bucket.set_rate(bytes_per_second, self._clock.monotonic())

    async def pace(self, count: int) -> None:
        """Wait until `count` more bytes may be transferred."""
        wait_seconds = self._bucket.take(count, self._clock.monotonic())
        if wait_seconds > 0:
            await asyncio.sleep(wait_seconds)
