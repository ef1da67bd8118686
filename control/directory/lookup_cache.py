"""A bounded cache for slow lookups, with negative caching, expiry and at most one lookup in flight per key.

All methods must be called on the same event loop.

If a key is invalidated during its lookup, the callers already waiting still receive the result, because their requests
preceded the invalidation. The result is not cached, and later callers start a new lookup.

An entry is used for more than `UNCONFIRMED_SECONDS` only while the owner vouches for the invalidations (`trust_until`).
That trust lapses by itself, so it also ends in a process that was paused and has not yet read its notifications.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import Any, Final

from dataplane.runtime.clock import uptime
from dataplane.runtime.sized_cache import SizedCache

MISSING_KEYS_BYTES = 512 << 10
UNCONFIRMED_SECONDS: Final = 1.0


class _Lookup[V]:
    __slots__ = ("future", "outdated", "started")

    def __init__(self, future: asyncio.Future[V | None], started: float) -> None:
        self.future = future
        self.started = started
        self.outdated = False


class LookupCache[V]:
    """A read-through cache.

    `start(key)` begins a lookup and returns a future, which resolves to None if the key does not exist. Caches with
    different names can share one `memory`. `groups_of` names the groups with which a value can be invalidated.
    """

    def __init__(
        self,
        what: str,
        start: Callable[[str], asyncio.Future[V | None]],
        *,
        memory: SizedCache[Any],
        ttl_seconds: float,
        negative_ttl_seconds: float,
        groups_of: Callable[[V], tuple[str, ...]] = lambda _: (),
        clock: Callable[[], float] = uptime,
    ) -> None:
        self._name = what
        self._start = start
        self._groups_of = groups_of
        self._ttl_seconds = ttl_seconds
        self._negative_ttl_seconds = negative_ttl_seconds
        self._clock = clock
        self._trusted_until = self._last_lookup_at = float("-inf")
        # Negative entries are separate, so that a flood of unknown keys cannot evict entries in use.
        self._found: SizedCache[tuple[V, float]] = memory
        self._missing: SizedCache[float] = SizedCache(MISSING_KEYS_BYTES)
        self._lookups: dict[str, _Lookup[V]] = {}

    def cached(self, key: str) -> V | None:
        """Return the cached value, or None if the key is uncached, expired or known not to exist."""
        entry = self._found.get((self._name, key))
        if entry is None or not self._is_current(entry[1], self._ttl_seconds):
            return None
        return entry[0]

    async def get(self, key: str) -> V | None:
        """Return the value for the key, looking it up if necessary, or None if it does not exist.

        Errors from the lookup propagate, such as `Overloaded` if too many are waiting.
        """
        value = self.cached(key)
        if value is not None or self._is_known_missing(key):
            return value
        lookup = self._lookups.get(key)
        if lookup is not None and not self._is_current(lookup.started, self._ttl_seconds):
            # Its result may be too old for this caller. Waiting for it spares a slow source a second lookup at once.
            await asyncio.shield(lookup.future)
            lookup = self._lookups.get(key)
        if lookup is None:
            lookup = self._begin(key)
        # Shield the shared lookup, so that one canceled caller does not cancel it for the others.
        return await asyncio.shield(lookup.future)

    def drop(self, key: str) -> None:
        self._found.remove((self._name, key))
        self._missing.remove(key)
        lookup = self._lookups.pop(key, None)
        if lookup is not None:
            lookup.outdated = True

    def drop_group(self, group: str) -> None:
        """Invalidate the values of a group.

        The groups of negative entries and of lookups in flight are unknown, so all of those are invalidated too.
        """
        self._found.remove_group(f"{self._name}/{group}")
        self._drop_unknown()

    def clear(self) -> None:
        self._found.remove_group(self._name)
        self._drop_unknown()

    def trust_until(self, deadline: float) -> None:
        """Let entries live for their whole TTL until the clock reaches `deadline`."""
        self._trusted_until = deadline

    @property
    def is_idle(self) -> bool:
        """Whether all entries have outlived their TTL."""
        return self._clock() - self._last_lookup_at >= self._ttl_seconds

    def _is_current(self, loaded_at: float, ttl_seconds: float) -> bool:
        now = self._clock()
        return now - loaded_at < ttl_seconds and (now < self._trusted_until or now - loaded_at < UNCONFIRMED_SECONDS)

    def _is_known_missing(self, key: str) -> bool:
        stored = self._missing.get(key)
        return stored is not None and self._is_current(stored, self._negative_ttl_seconds)

    def _begin(self, key: str) -> _Lookup[V]:
        # Measure the age from the start of the lookup, because the result may already be that old.
        lookup = _Lookup(self._start(key), self._clock())
        self._lookups[key], self._last_lookup_at = lookup, lookup.started
        lookup.future.add_done_callback(lambda future: self._finished(key, lookup, future))
        return lookup

    def _finished(self, key: str, lookup: _Lookup[V], future: asyncio.Future[V | None]) -> None:
        if self._lookups.get(key) is lookup:
            del self._lookups[key]
        if future.cancelled() or future.exception() is not None or lookup.outdated:
            return
        value = future.result()
        self._found.remove((self._name, key))
        self._missing.remove(key)
        if value is None:
            self._missing.put(key, lookup.started)
        else:
            groups = (self._name, *(f"{self._name}/{group}" for group in self._groups_of(value)))
            self._found.put((self._name, key), (value, lookup.started), groups)

    def _drop_unknown(self) -> None:
        self._missing = SizedCache(MISSING_KEYS_BYTES)
        for lookup in self._lookups.values():
            lookup.outdated = True
        self._lookups.clear()
