"""Spaces out the probes of one path, which bounds their traffic."""

from __future__ import annotations

import random

from dataplane.runtime.clock import seconds_to_next_multiple
from gossip.health.report import probe_interval_factor

_INTERVAL_SECONDS = 1.5
_URGENT_INTERVAL_SECONDS = 0.25
_URGENT_BURST_SECONDS = 30.0
_URGENT_SHARE = 0.05
"""The share of time for urgent probing after a burst. On a lossy link, probes disagree indefinitely."""


class ProbeSchedule:
    def __init__(self) -> None:
        self._budget_seconds = _URGENT_BURST_SECONDS

    def pause_seconds(self, peers: int, probe_seconds: float, *, is_urgent: bool) -> float:
        """Return the pause after a probe that took `probe_seconds`."""
        scale = probe_interval_factor(peers)
        if is_urgent and self._budget_seconds > 0:
            self._budget_seconds -= scale * _URGENT_INTERVAL_SECONDS
            return max(0.0, scale * _URGENT_INTERVAL_SECONDS - probe_seconds)
        interval_seconds = scale * _INTERVAL_SECONDS
        refill_seconds = interval_seconds * (_URGENT_SHARE if is_urgent else 1)
        self._budget_seconds = min(self._budget_seconds + refill_seconds, _URGENT_BURST_SECONDS)
        if scale > 1 or is_urgent:  # Many simultaneous probes would overflow a switch's buffer, and measure that loss.
            return interval_seconds * random.uniform(0.75, 1.25)  # noqa: S311 - jitter
        return seconds_to_next_multiple(interval_seconds)
