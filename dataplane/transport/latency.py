"""Estimates the latency of a drive or node from its recent responses, as the callers observe them."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from time import monotonic

FORGET_SECONDS = 5.0
"""The idle time after which the estimate is reset, because the drive or node may have recovered."""
_SHARE = 1 / 8
"""The weight of one response in the moving average, so that one late response does not count as slowness."""
_GIVEN_UP_TIMES = 2
"""The factor applied to an abandoned wait, as a rough guess at how long the response would have taken."""


class AnswerTimes:
    """An exponential moving average of response times. `clock` returns seconds."""

    __slots__ = ("_clock", "_last", "_usual")

    def __init__(self, clock: Callable[[], float] = monotonic) -> None:
        self._clock = clock
        self._usual = 0.0
        self._last = 0.0

    @property
    def usual_seconds(self) -> float:
        """The estimated response time, or 0 if there are no recent samples."""
        return self._usual if self._clock() - self._last < FORGET_SECONDS else 0.0

    @contextmanager
    def waiting(self) -> Iterator[None]:
        """Measure the wait for one response and add it to the average."""
        began, times = self._clock(), _GIVEN_UP_TIMES
        try:
            yield
            times = 1
        finally:
            now = self._clock()
            self._usual = (1 - _SHARE) * self.usual_seconds + _SHARE * times * (now - began)
            self._last = now
