"""Tracks recently failed resources, so that they are avoided for an exponentially growing period."""

from __future__ import annotations

from collections.abc import Hashable

from dataplane.runtime.backoff import Backoff

INITIAL_SECONDS = 1.0
MAX_SECONDS = 30.0
"""The maximum cooldown, which bounds how long a recovered resource stays unused."""
_BACKOFF = Backoff(first_seconds=INITIAL_SECONDS, factor=2.0, max_seconds=MAX_SECONDS)


class Cooldowns:
    """Tracks how long to avoid each resource that has failed and not succeeded since.

    A resource is identified by any hashable name. The caller must bound the number of names.
    """

    def __init__(self) -> None:
        self._failed: dict[Hashable, tuple[float, float]] = {}
        """The end time and the duration of each name's last cooldown."""

    def fail(self, name: Hashable, now: float) -> None:
        """Start a cooldown that is twice as long as the last one. Failures during a cooldown are ignored."""
        until, previous = self._failed.get(name, (now, 0.0))
        if until <= now:
            duration = _BACKOFF.next_seconds(previous)
            self._failed[name] = (now + duration, duration)

    def record_success(self, name: Hashable) -> None:
        self._failed.pop(name, None)

    def is_cooling(self, name: Hashable, now: float) -> bool:
        return name in self._failed and now < self._failed[name][0]
