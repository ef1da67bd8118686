"""Set operations on object keys, represented as half-open ranges in listing order.

A set is a sorted tuple of ranges that neither overlap nor touch.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final, NamedTuple

from dataplane.metadata.listings.keyspace import BEYOND_ANY_KEY, key_successor, prefix_end


class KeyRange(NamedTuple):
    """The keys from `start` (inclusive) to `stop` (exclusive)."""

    start: str
    stop: str

    @classmethod
    def below(cls, prefix: str) -> KeyRange:
        return cls(prefix, prefix_end(prefix) or BEYOND_ANY_KEY)

    @classmethod
    def of_key(cls, key: str) -> KeyRange:
        return cls(key, key_successor(key))

    def rest(self, start: str) -> KeyRange | None:
        """Return the part of the range from `start` onward, or None if it is empty."""
        return KeyRange(max(self.start, start), self.stop) if start < self.stop else None


type KeyRanges = tuple[KeyRange, ...]

ALL_KEYS: Final[KeyRanges] = (KeyRange.below(""),)
NO_KEYS: Final[KeyRanges] = ()


def union(ranges: Iterable[KeyRange]) -> KeyRanges:
    """Return the union of arbitrary ranges, which may be unsorted and may overlap."""
    found: list[KeyRange] = []
    for each in sorted(ranges):
        if found and each.start <= found[-1].stop:
            found[-1] = KeyRange(found[-1].start, max(found[-1].stop, each.stop))
        else:
            found.append(each)
    return tuple(found)


def intersection(these: KeyRanges, those: KeyRanges) -> KeyRanges:
    found: list[KeyRange] = []
    one = other = 0
    while one < len(these) and other < len(those):
        start = max(these[one].start, those[other].start)
        stop = min(these[one].stop, those[other].stop)
        if start < stop:
            found.append(KeyRange(start, stop))
        if these[one].stop < those[other].stop:
            one += 1
        else:
            other += 1
    return tuple(found)


def difference(these: KeyRanges, those: KeyRanges) -> KeyRanges:
    """Return the keys that are in `these` but not in `those`."""
    starts = ["", *(each.stop for each in those)]
    stops = [*(each.start for each in those), BEYOND_ANY_KEY]
    gaps = (KeyRange(start, stop) for start, stop in zip(starts, stops, strict=True) if start < stop)
    return intersection(these, tuple(gaps))
