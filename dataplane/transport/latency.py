"""Estimates the latency of a drive or node from its recent responses, as the callers observe them."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from time import monotonic

RESET_SECONDS = 5.0
"""The idle time after which the estimate is reset, because the drive or node may have recovered."""
_SAMPLE_WEIGHT = 1 / 8
"""The weight of one response in the moving average, so that one late response does not count as slowness."""
_ABANDONED_FACTOR = 2
"""The factor applied to an abandoned wait, as a rough guess at how long the response would have taken."""


class LatencyEstimator:
    """An exponential moving average of response times. `clock` returns seconds."""

    __slots__ = ("_average", "_clock", "_last")

    def __init__(self, clock: Callable[[], float] = monotonic) -> None:
        self._clock = clock
        self._average = 0.0
        self._last = 0.0

    @property
    def latency_seconds(self) -> float:
        """The estimated response time, or 0 if there are no recent samples."""
        return self._average if self._clock() - self._last < RESET_SECONDS else 0.0

    @contextmanager
    def waiting(self) -> Iterator[None]:
        """Measure the wait for one response and add it to the average."""
        began, times = self._clock(), _ABANDONED_FACTOR
        try:
            yield
            times = 1
        finally:
            now = self._clock()
            self._average = (1 - _SAMPLE_WEIGHT) * self.latency_seconds + _SAMPLE_WEIGHT * times * (now - began)
            self._last = now
