"""Builds pages of hits ordered by key, by a field or by relevance, with an access check for each hit.

Objects that the caller may not read are treated as absent. They affect neither the length of a page nor its end.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass
from typing import Final, NamedTuple

from dataplane.access.policy.scope import ANY_KEY, KeyScope
from dataplane.contracts.objects import ObjectVersion
from dataplane.metadata.listings.key_ranges import KeyRanges, intersection
from dataplane.metadata.listings.keyspace import key_successor
from dataplane.search.postgres.document_search import DocumentMatch, rank_sort_key
from dataplane.search.postgres.name_search import NameSearch
from dataplane.search.postgres.object_search import OBJECTS_PER_SCAN, RowSearch
from dataplane.search.postgres.ordered_search import OrderedSearch

MAX_BATCH_SIZE: Final = 2_000
"""The limit to which the batch of matches grows if pages are small and the caller may read few objects."""

type ReadCheck = Callable[[Sequence[ObjectVersion], bool], Awaitable[Sequence[bool]]]
"""Returns whether the caller may read each object. If the flag is true, its tags must be readable too."""


@dataclass(frozen=True, slots=True)
class SearchCaller:
    """The caller of a search, and its permissions in the bucket."""

    name: str
    listed: KeyRanges
    """The key ranges that the caller may list."""
    may_read: ReadCheck
    """The access check for individual hits."""
    scope: KeyScope = ANY_KEY
    """The key ranges in which the caller may be able to read objects."""


class HitPage(NamedTuple):
    hits: list[ObjectVersion]
    position: str | None
    """The position at which the next page starts, or None if this is the last page."""
    incomplete: bool = False
    """Whether the page ended at a search limit, so that it may be short."""


@dataclass(frozen=True, slots=True)
class HitPager:
    rows: RowSearch
    reader: SearchCaller
    limit: int
    with_tags: bool
    max_compared: int

    async def by_key(self, start: str, names: NameSearch | None = None) -> HitPage:
        """Return the page that begins at the key `start`. With `names`, only the objects that it finds."""
        hits: list[ObjectVersion] = []
        compared, batch_size = 0, self.limit
        for keys in self.reader.listed:
            while (rest := keys.rest(start)) is not None:
                if compared >= self.max_compared:
                    return HitPage(hits, start, True)
                # The end of a page must not reveal which unreadable objects match.
                max_scanned = min(OBJECTS_PER_SCAN, self.max_compared - compared)
                scanned = await (names or self.rows).stretch(rest, limit=batch_size, most=max_scanned)
                compared += scanned.compared
                hits += await self._readable(scanned.found)
                if len(hits) >= self.limit:
                    return HitPage(hits[: self.limit], key_successor(hits[self.limit - 1].key))
                start = rest.stop if scanned.next_start is None else scanned.next_start
                batch_size = max(batch_size, min(4 * batch_size, MAX_BATCH_SIZE))  # Few of the matches may be readable.
        return HitPage(hits, None)

    async def by_field(self, search: OrderedSearch, start: str) -> HitPage:
        """Return a page in field order.

        Only fully readable key ranges are searched, because the positions of other objects would leak information about
        them.
        """
        ranges = intersection(self.reader.listed, self.reader.scope.sure)
        hits: list[ObjectVersion] = []
        compared = 0
        position: str | None = start
        while position is not None:
            left = self.limit - len(hits)
            if not left or compared >= self.max_compared:
                return HitPage(hits, position, left > 0)
            max_scanned = min(OBJECTS_PER_SCAN, self.max_compared - compared)
            scanned = await search.stretch(ranges, position, limit=left, most=max_scanned)
            compared += scanned.compared
            hits += await self._readable(scanned.found)
            position = scanned.next_start
        return HitPage(hits, None, bool(intersection(self.reader.listed, self.reader.scope.perhaps)))

    async def by_rank(self, matches: Sequence[DocumentMatch], position: str) -> HitPage:
        """Return a page of the readable matches that follow `position`, that of the previous page's last hit."""
        rest = [match for match in matches if not position or rank_sort_key(match.position) > rank_sort_key(position)]
        hits: list[ObjectVersion] = []
        start, batch_size = 0, min(2 * self.limit, MAX_BATCH_SIZE)
        while start < len(rest):
            hits += await self._of_matches(rest[start : start + batch_size])
            if len(hits) > self.limit:
                del hits[self.limit :]
                last = next(match for match in rest if match.key == hits[-1].key)
                return HitPage(hits, last.position)
            start += batch_size
            batch_size = min(4 * batch_size, MAX_BATCH_SIZE)  # Few of the matches may be readable.
        return HitPage(hits, None)

    async def _of_matches(self, matches: Sequence[DocumentMatch]) -> list[ObjectVersion]:
        found = await self.rows.among({match.key: match.written for match in matches})
        return await self._readable([found[match.key] for match in matches if match.key in found])

    async def _readable(self, found: Sequence[ObjectVersion]) -> list[ObjectVersion]:
        allowed = await self.reader.may_read(found, self.with_tags) if found else ()
        return [each for each, readable in zip(found, allowed, strict=True) if readable]
