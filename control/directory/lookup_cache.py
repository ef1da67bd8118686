"""A bounded cache for slow lookups, with negative caching, expiry and at most one lookup in flight per key.

All methods must be called on the same event loop.

If a key is invalidated during its lookup, the callers already waiting still receive the result, because their requests
preceded the invalidation. The result is not cached, and later callers start a new lookup.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable
from typing import Any, Generic, TypeVar

from dataplane.errors import Overloaded

V = TypeVar("V")


class _Lookup(Generic[V]):
    __slots__ = ("future", "outdated", "started")

    def __init__(self, future: asyncio.Future[V | None], started: float) -> None:
        self.future = future
        self.started = started
        self.outdated = False


class LookupCache(Generic[V]):
    """A read-through cache.

    `start(key)` begins a lookup and returns a future, which resolves to None if the key does not exist.
    """

    def __init__(
        self,
        what: str,
        start: Callable[[str], asyncio.Future[V | None]],
        *,
        capacity: int,
        ttl_seconds: float,
        negative_ttl_seconds: float,
        lookups_limit: int,
        clock: Callable[[], float] = time.monotonic,
    ) -> None:
        self._name = what
        self._start = start
        self._capacity = capacity
        self._ttl_seconds = ttl_seconds
        self._negative_ttl_seconds = negative_ttl_seconds
        self._lookups_limit = lookups_limit
        self._clock = clock
        self._age_cap_seconds = float("inf")
        self._max_age_seconds = ttl_seconds
        # Negative entries are separate, so that a flood of unknown keys cannot evict entries in use. Eviction is FIFO,
        # so reads need no bookkeeping.
        self._found: dict[str, tuple[V, float]] = {}
        self._missing: dict[str, float] = {}
        self._lookups: dict[str, _Lookup[V]] = {}

    def __len__(self) -> int:
        return len(self._found) + len(self._missing)

    def cached(self, key: str) -> V | None:
        """Return the cached value, or None if the key is uncached, expired or known not to exist."""
        entry = self._found.get(key)
        if entry is None or self._clock() - entry[1] >= self._max_age_seconds:
            return None
        return entry[0]

    async def get(self, key: str) -> V | None:
        """Return the value for the key, looking it up if necessary, or None if it does not exist.

        Raises `Overloaded` if too many lookups are in flight. Errors from the lookup propagate.
        """
        value = self.cached(key)
        if value is not None or self._is_known_missing(key):
            return value
        lookup = self._lookups.get(key)
        if lookup is None:
            lookup = self._begin(key)
        # Shield the shared lookup, so that one canceled caller does not cancel it for the others.
        return await asyncio.shield(lookup.future)

    def drop(self, key: str) -> None:
        self._found.pop(key, None)
        self._missing.pop(key, None)
        lookup = self._lookups.pop(key, None)
        if lookup is not None:
            lookup.outdated = True

    def drop_where(self, concerns: Callable[[V], bool]) -> None:
        """Invalidate the values that match `concerns`.

        Negative entries and lookups in flight cannot be tested, so all of them are invalidated too.
        """
        for key in [key for key, (value, _) in self._found.items() if concerns(value)]:
            del self._found[key]
        self._missing.clear()
        self._invalidate_lookups()

    def clear(self) -> None:
        self._found.clear()
        self._missing.clear()
        self._invalidate_lookups()

    def cap_age(self, seconds: float) -> None:
        """Limit the age of all entries to `seconds`, even if their TTL is longer. Infinity removes the limit."""
        self._age_cap_seconds = seconds
        self._max_age_seconds = min(self._ttl_seconds, seconds)

    def _is_known_missing(self, key: str) -> bool:
        stored = self._missing.get(key)
        limit_seconds = min(self._negative_ttl_seconds, self._age_cap_seconds)
        return stored is not None and self._clock() - stored < limit_seconds

    def _begin(self, key: str) -> _Lookup[V]:
        if len(self._lookups) >= self._lookups_limit:
            raise Overloaded(f"The lookup of {self._name}")
        # Measure the age from the start of the lookup, because the result may already be that old.
        lookup = _Lookup(self._start(key), self._clock())
        self._lookups[key] = lookup
        lookup.future.add_done_callback(lambda future: self._finished(key, lookup, future))
        return lookup

    def _finished(self, key: str, lookup: _Lookup[V], future: asyncio.Future[V | None]) -> None:
        if self._lookups.get(key) is lookup:
            del self._lookups[key]
        if future.cancelled() or future.exception() is not None or lookup.outdated:
            return
        value = future.result()
        self._found.pop(key, None)
        self._missing.pop(key, None)
        if value is None:
            self._missing[key] = lookup.started
            _trim(self._missing, self._capacity)
        else:
            self._found[key] = (value, lookup.started)
            _trim(self._found, self._capacity)

    def _invalidate_lookups(self) -> None:
        for lookup in self._lookups.values():
            lookup.outdated = True
        self._lookups.clear()


def _trim(entries: dict[str, Any], capacity: int) -> None:
    while len(entries) > capacity:
        del entries[next(iter(entries))]
