"""An injectable clock, which lets tests control time.

It is used for deadlines, cache expiry and backoff. Row timestamps come from the database clock.
"""

from __future__ import annotations

import time
from collections.abc import Callable
from datetime import UTC, datetime
from typing import Protocol

_TIMER_MARGIN_SECONDS = 0.005
"""An event loop's timer can fire slightly early, and must not do so before the multiple."""


class Clock(Protocol):
    def now(self) -> datetime:
        """Return the current time as an aware datetime in UTC."""
        ...

    def monotonic(self) -> float:
        """Return monotonic time in seconds, for measuring durations."""
        ...


class SystemClock:
    def now(self) -> datetime:
        return datetime.now(UTC)

    def monotonic(self) -> float:
        return time.monotonic()


SYSTEM_CLOCK = SystemClock()


def seconds_to_next_multiple(interval_seconds: float, clock: Callable[[], float] = time.time) -> float:
    """Return the time until the wall clock next reaches a multiple of the interval.

    Loops that wait this long wake up together, which costs an idle process much less than separate wake-ups. The result
    is between half the interval and all of it, so a loop may need two waits to reach a multiple.
    """
    left_seconds = interval_seconds - clock() % interval_seconds + _TIMER_MARGIN_SECONDS
    return min(max(left_seconds, interval_seconds / 2), interval_seconds)


def uptime() -> float:
    """Return the seconds since boot. Unlike `time.monotonic`, they include the time for which the machine slept."""
    return time.clock_gettime(time.CLOCK_BOOTTIME)
