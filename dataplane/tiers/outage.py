"""A circuit breaker, which keeps requests for an unreachable tier from occupying a node."""

from __future__ import annotations

import time

RETRY_SECONDS = 2.0


class OutageBreaker:
    def __init__(self) -> None:
        self.reason = ""
        """The last failure, or "" while the tier answers."""
        self._since = 0.0
        self._retry_at = 0.0

    @property
    def seconds(self) -> float:
        """The duration of the current outage."""
        return time.monotonic() - self._since if self.reason else 0.0

    def admit(self, timeout_seconds: float) -> bool:
        """Return whether to send a request. During an outage, one at a time is let through."""
        if not self.reason:
            return True
        if time.monotonic() < self._retry_at:
            return False
        self._retry_at = time.monotonic() + timeout_seconds
        return True

    def record_failure(self, reason: str) -> None:
        if not self.reason:
            self._since = time.monotonic()
        self.reason, self._retry_at = reason, time.monotonic() + RETRY_SECONDS

    def record_response(self) -> None:
        self.reason = ""
