"""Spaces out the probes and checks of one path, which bounds their traffic."""

from __future__ import annotations

import random

from dataplane.runtime.clock import seconds_to_next_multiple
from gossip.health.report import SMALL_PROBE_BYTES, probe_interval_factor

_INTERVAL_SECONDS = 1.5
_URGENT_INTERVAL_SECONDS = 0.25
_URGENT_BURST_SECONDS = 30.0
_URGENT_SHARE = 0.05
"""The share of time for urgent probing after a burst. On a lossy link, probes disagree indefinitely."""
_FRAME_BYTES = 9 << 10
"""This fills a jumbo frame, which finds a wrong MTU."""
_TURNS = 6
"""The number of intervals in which each path gets one frame. Three nodes have as many paths."""
_FRAMES_PER_BURST = 20
"""Every so many frames, a larger check finds a rate limit that lets short bursts pass."""


def turn_of(sender: int, receiver: int) -> int:
    """Return the turn of a path, given the ranks of its ends. Among three nodes, each link has every third turn."""
    return (sender + receiver) % (_TURNS // 2) + _TURNS // 2 * (sender < receiver)


def alarm_delay_seconds(peers: int) -> float:
    """Return the time from an alarm to a path's first probe. Many probes must not start together."""
    scale = probe_interval_factor(peers)
    return random.uniform(0, scale * _URGENT_INTERVAL_SECONDS) if scale > 1 else 0.0  # noqa: S311 - jitter


class ProbeSchedule:
    def __init__(self) -> None:
        self._budget_seconds = _URGENT_BURST_SECONDS
        self._cycle: int | None = None
        self._frames = 0

    def check_bytes(self, peers: int, turn: int, now: float) -> int:
        """Return the size of the check at the wall-clock time `now`. It is empty unless the path's turn has come."""
        interval = round(now / (probe_interval_factor(peers) * _INTERVAL_SECONDS))
        previous, self._cycle = self._cycle, (interval - turn) // _TURNS
        if previous in (None, self._cycle):
            return 0
        self._frames += 1
        return _FRAME_BYTES if self._frames % _FRAMES_PER_BURST else SMALL_PROBE_BYTES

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
