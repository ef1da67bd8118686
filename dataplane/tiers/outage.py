"""Keeps requests for an unreachable tier from occupying a node.

`CircuitBreaker` lets the next request find out whether a resource is back. Here a client would wait for that request's
timeout, so a probe does it instead.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Awaitable, Callable
from typing import Final

PROBE_INTERVAL_SECONDS = 2.0
FIRST_PROBE_SECONDS: Final = 1.0
"""The time after the breaker has opened for which all requests wait, because the first probe may close it again."""
IDLE_SECONDS: Final = 300.0
"""The time without requests after which probing ends. The next request is then sent to the tier."""


class OutageBreaker:
    """While the breaker is open, a background task probes the tier, so that no request has to wait for a timeout."""

    def __init__(self, probe: Callable[[], Awaitable[str]]) -> None:
        """Create a closed breaker. `probe` returns the reason why the tier is unavailable, or "" if it answers."""
        self.reason = ""
        """The last failure, or "" while the tier answers."""
        self._probe = probe
        self._prober: asyncio.Task[None] | None = None
        self._since = 0.0
        self._opened_at = 0.0
        self._requested_at = 0.0

    @property
    def seconds(self) -> float:
        """The duration of the current outage."""
        return time.monotonic() - self._since if self.reason else 0.0

    async def admit(self, outage_seconds: float) -> bool:
        """Return whether to send a request, after waiting for the end of an outage of up to `outage_seconds`."""
        self._requested_at = now = time.monotonic()
        if (prober := self._prober) is None:
            return True
        deadline = max(self._since + outage_seconds, self._opened_at + FIRST_PROBE_SECONDS)
        if now < deadline:
            await asyncio.wait([prober], timeout=deadline - now)
        return self._prober is not prober

    def record_failure(self, reason: str) -> None:
        now = time.monotonic()
        if not self.reason:
            self._since = now
        self.reason = reason
        if self._prober is None:
            self._opened_at = self._requested_at = now
            self._prober = asyncio.create_task(self._probe_until_answered())

    def record_response(self) -> None:
        self.reason = ""
        self.stop_probing()

    def stop_probing(self) -> None:
        if self._prober is not None:
            self._prober.cancel()
            self._prober = None

    async def _probe_until_answered(self) -> None:
        try:
            while reason := await self._probe():
                self.reason = reason
                if time.monotonic() - self._requested_at > IDLE_SECONDS:
                    return
                await asyncio.sleep(PROBE_INTERVAL_SECONDS)
            self.reason = ""
        finally:
            if self._prober is asyncio.current_task():
                self._prober = None
