"""Finds objects by name, for the part of a text search that no index covers.

Without a usable text index, all objects are searched by name. With an index of only some keys, its ranked hits come
first, and the other objects follow by name. Hits by name are in the order of their keys.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import Final

from dataplane.contracts.buckets import BucketRecord
from dataplane.errors import InvalidArgument
from dataplane.metadata.database.replica import DatabaseReader
from dataplane.metadata.listings.key_ranges import KeyRange, KeyRanges, difference, intersection
from dataplane.search import notices
from dataplane.search.model.definition import IndexDefinition
from dataplane.search.model.query_tree import QueryTree
from dataplane.search.notices import SearchNotice
from dataplane.search.paging import HitPage, HitPager
from dataplane.search.postgres.document_search import DocumentMatch
from dataplane.search.postgres.index_rows import TextIndex
from dataplane.search.postgres.name_search import NameSearch
from dataplane.search.query import SearchQuery

_ALL: Final = "all:"
_REST: Final = "rest:"
"""The prefixes of a page position among all names, and among the names that follow the ranked hits.

A search that began without an index continues without it, so that no hit is repeated or skipped.
"""


@dataclass(frozen=True, slots=True)
class NameSearchPlan:
    """The part of a text search that matches objects by name."""

    reads: DatabaseReader
    bucket_id: int
    tree: QueryTree
    ranges: KeyRanges
    indexed: IndexDefinition | None = None
    """The definition of the index, whose keys are excluded from the name search. None if no index is used."""
    notice: SearchNotice | None = None

    @property
    def only(self) -> bool:
        """Whether only names are searched, and no contents."""
        return self.indexed is None

    def notices(self, found: HitPage) -> list[SearchNotice]:
        own_notices = [] if self.notice is None else [self.notice]
        return [*own_notices, notices.names_truncated()] if found.incomplete and found.position is None else own_notices

    async def walk(self, walk: HitPager, matches: Sequence[DocumentMatch], position: str) -> HitPage:
        """Return a page of the ranked `matches`, followed by the hits by name."""
        ranked = HitPage([], None)
        if self.indexed is not None and not position.startswith(_REST):
            # While an index is rebuilt with a narrower definition, its old generation has keys outside the new one.
            covered = [match for match in matches if self.indexed.holds(match.key)]
            ranked = await walk.by_rank(covered, position)
        if ranked.position is not None or not self.ranges:
            return ranked
        mark = _ALL if self.only else _REST
        if len(ranked.hits) == walk.limit:
            return HitPage(ranked.hits, mark)
        if self.only and position and not position.startswith(_ALL):
            raise InvalidArgument("token", "...", "the index has changed since the last page; begin without a token")
        rest = replace(walk, reader=replace(walk.reader, listed=self.ranges), limit=walk.limit - len(ranked.hits))
        search = NameSearch(self.reads, self.bucket_id, walk.rows, self.tree, self.indexed)
        found = await rest.by_key(position.removeprefix(mark) if position.startswith(mark) else "", search)
        # Clients follow tokens to the end. With an index they expect a quick answer, not a scan of the whole bucket.
        is_last = found.position is None or (found.incomplete and not self.only)
        return HitPage([*ranked.hits, *found.hits], None if is_last else f"{mark}{found.position}", found.incomplete)


def plan_name_search(
    reads: DatabaseReader,
    bucket: BucketRecord,
    index: TextIndex | None,
    query: SearchQuery,
    *,
    listed: KeyRanges,
    position: str,
) -> NameSearchPlan:
    """Decide which of the `listed` keys are searched by name. `position` is where the page starts."""
    assert query.text is not None, "only a text is searched in names"
    names = NameSearchPlan(reads, bucket.id, query.text.tree, listed)
    if query.names_only:
        return names
    if index is None:
        return replace(names, notice=notices.no_index(bucket.name))
    definition = index.definition
    if definition.fields_only:
        return replace(names, notice=notices.fields_only(bucket.name))
    covered = (KeyRange.below(definition.prefix),)
    outside = notices.outside_index(bucket.name)
    if listed and not intersection(listed, covered):
        return replace(names, notice=outside)
    if position.startswith(_ALL) or (query.names_while_building and not index.generation):
        return replace(names, notice=notices.building(bucket.name))
    ranges = difference(listed, covered) if query.suffix.endswith(definition.suffix) else listed
    return replace(names, ranges=ranges, indexed=definition, notice=outside if ranges else None)
