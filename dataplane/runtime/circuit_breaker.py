"""Tracks recently failed resources, so that callers avoid them for a while. The caller supplies the time."""

from __future__ import annotations

from collections.abc import Hashable

from anvil.s3.backoff import Backoff

INITIAL_SECONDS = 1.0
MAX_SECONDS = 30.0
"""The maximum cooldown of `record_failure`, which bounds how long a recovered resource stays unused."""
_BACKOFF = Backoff(first_seconds=INITIAL_SECONDS, factor=2.0, max_seconds=MAX_SECONDS)
_MAX_OPEN = 1000


class CircuitBreaker:
    """Has one circuit for each hashable name. A failure opens the circuit, and a success or time closes it.

    Report failures with either `record_failure` or `open_for`, not with both.
    """

    def __init__(self) -> None:
        self._failed: dict[Hashable, tuple[float, float]] = {}
        """The end time and the duration of each name's last cooldown."""

    def record_failure(self, name: Hashable, now: float) -> None:
        """Open the circuit for twice as long as the last time, unless it is open. The caller must bound the names."""
        until, previous = self._failed.get(name, (now, 0.0))
        if until <= now:
            duration = _BACKOFF.next_seconds(previous)
            self._failed[name] = (now + duration, duration)

    def open_for(self, name: Hashable, now: float, seconds: float) -> None:
        """Open the circuit for `seconds`. Closed circuits are forgotten, and the number of open ones is bounded."""
        self._failed = {each: cooldown for each, cooldown in self._failed.items() if self.is_open(each, now)}
        if len(self._failed) < _MAX_OPEN:
            self._failed[name] = (now + seconds, seconds)

    def record_success(self, name: Hashable) -> None:
        self._failed.pop(name, None)

    def is_open(self, name: Hashable, now: float) -> bool:
        return name in self._failed and now < self._failed[name][0]
