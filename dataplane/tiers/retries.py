"""Decides how often and for how long a request to a tier is repeated after transient failures.

A request is sent in rounds of a few quick attempts. A round that fails opens the tier's breaker. Callers that may wait
for an outage start another round when the tier answers again.
"""

from __future__ import annotations

import asyncio
import random
import time
from dataclasses import dataclass
from typing import Final

from anvil.s3.backoff import Backoff

TIMEOUT_SECONDS = 10.0
"""The longest wait for a response without a body, or for the next bytes of a download."""
ATTEMPTS_PER_ROUND: Final = 4
ATTEMPT_BACKOFF = Backoff(first_seconds=0.05)
ROUND_BACKOFF = Backoff(first_seconds=0.5, factor=2.0, max_seconds=8.0)


@dataclass(frozen=True, slots=True)
class RetryLimits:
    timeouts: int
    """The duration of a round, as a multiple of `TIMEOUT_SECONDS`."""
    outage_seconds: float = 0.0
    """The duration of the longest outage that is waited for."""


FAIL_FAST: Final = RetryLimits(timeouts=1)
"""The limits for the requests of clients, and for tasks, which their queue retries."""
CHECK: Final = RetryLimits(timeouts=2)
"""The limits for checks, which must report an outage soon, but not a single stalled request."""
PATIENT: Final = RetryLimits(timeouts=2, outage_seconds=90.0)
"""The limits for backups and scans, which would otherwise skip everything that they reach during an outage."""


class Attempts:
    """The attempts of one request since it last made progress."""

    def __init__(self, limits: RetryLimits) -> None:
        self.limits = limits
        self._rounds = 0
        self._failures = 0
        self._began = self._round_began = time.monotonic()

    @property
    def timeout_seconds(self) -> float:
        """The timeout for the next attempt, which ends with the round at the latest."""
        return min(TIMEOUT_SECONDS, self.round_seconds_left)

    @property
    def round_seconds_left(self) -> float:
        return self._round_began + self.limits.timeouts * TIMEOUT_SECONDS - time.monotonic()

    @property
    def has_time_for_round(self) -> bool:
        return time.monotonic() - self._began < self.limits.outage_seconds

    async def wait_for_next_attempt(self) -> bool:
        """Wait after a failed attempt. Return False if the round is over."""
        self._failures += 1
        delay_seconds = _with_jitter(ATTEMPT_BACKOFF, self._failures)
        if self._failures >= ATTEMPTS_PER_ROUND or self.round_seconds_left - delay_seconds < TIMEOUT_SECONDS / 10:
            return False
        await asyncio.sleep(delay_seconds)
        return True

    async def wait_for_next_round(self) -> None:
        self._rounds += 1
        await asyncio.sleep(_with_jitter(ROUND_BACKOFF, self._rounds))
        self._failures, self._round_began = 0, time.monotonic()


def _with_jitter(backoff: Backoff, failures: int) -> float:
    return backoff.delay_seconds(failures, random.random())  # noqa: S311 - only jitter
