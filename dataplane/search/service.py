"""Returns pages of the objects in a bucket that match a query and that the caller may read.

Without a text, a page ends when it is full, at the last object, or at the limit on examined objects. In the last case
it is marked `incomplete` and has a continuation token.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from typing import Any, Final

from dataplane.contracts.buckets import BucketRecord
from dataplane.contracts.objects import LINK_METADATA, ObjectVersion
from dataplane.crypto.content_keys import WITHOUT_KEYS, ContentKeys
from dataplane.errors import IndexNotReady, InvalidArgument, NoTextIndex
from dataplane.metadata.database.pool import MetadataPool
from dataplane.metadata.database.replica import DatabaseReader
from dataplane.metadata.listings.key_ranges import difference, intersection
from dataplane.search import notices
from dataplane.search.backend import PostgresSearchBackend, SearchBackend, TextSearch
from dataplane.search.facets import MAX_COUNTED, facets_document
from dataplane.search.fence import IndexFence
from dataplane.search.hit_texts import HitTextReader, HitTexts
from dataplane.search.index_report import IndexReporter
from dataplane.search.model.object_fields import METADATA, hit_document
from dataplane.search.model.text_query import TextQuery
from dataplane.search.names import plan_name_search
from dataplane.search.notices import SearchNotice
from dataplane.search.page_token import PageTokens
from dataplane.search.paging import HitPager, ReadCheck, SearchCaller
from dataplane.search.postgres.document_labels import FOREIGN, WITH_ACL
from dataplane.search.postgres.document_search import BOUNDS, DocumentMatch, SearchBounds, rank_sort_key
from dataplane.search.postgres.index_rows import IndexRows, TextIndex
from dataplane.search.postgres.object_search import RowSearch
from dataplane.search.postgres.ordered_search import FieldOrder, OrderedSearch
from dataplane.search.query import SearchQuery

_RANKING: Final = re.compile(r"[a-z]+\|")
"""Matches the language prefix of a ranked hit's position. Ranks from different analyses cannot be compared."""


@dataclass(frozen=True, slots=True)
class SearchPage:
    hits: Sequence[ObjectVersion]
    next_token: str | None
    """The token for the next page, or None if this is the last."""
    incomplete: bool
    """Whether there may be more hits although the page is not full."""
    with_tags: bool
    snippets: dict[str, str] = field(default_factory=dict)
    """The snippet of each hit, by key."""
    facets: dict[str, Any] | None = None
    """The facet counts, which only the first page has."""
    names_only: bool = False
    """Whether the text was searched in names only, not in contents."""
    notices: Sequence[SearchNotice] = ()
    partial: dict[str, str] = field(default_factory=dict)
    """A description of the missing text of each partly indexed hit, by key."""
    word_forms: set[str] = field(default_factory=set)
    """The folded words of the snippets that match only by their stem."""

    def document(self) -> dict[str, Any]:
        hits = [hit_document(version, with_tags=self.with_tags) for version in self.hits]
        for hit in hits:
            if hit["key"] in self.snippets:
                hit["snippet"] = self.snippets[hit["key"]]
            if hit["key"] in self.partial:
                hit["partial"] = self.partial[hit["key"]]
        page: dict[str, Any] = {"hits": hits, "next_token": self.next_token, "incomplete": self.incomplete}
        if self.names_only:
            page["names_only"] = True
        if self.word_forms:
            page["word_forms"] = sorted(self.word_forms)
        if self.notices:
            page["notices"] = [notice._asdict() for notice in self.notices]
        return page if self.facets is None else {**page, "facets": self.facets}


class SearchService:
    """The search service, one per process. `secret` signs page tokens and must be the same across the region."""

    def __init__(
        self,
        pool: MetadataPool,
        secret: str,
        *,
        bounds: SearchBounds = BOUNDS,
        reads: DatabaseReader | None = None,
        words: SearchBackend | None = None,
        keys: ContentKeys = WITHOUT_KEYS,
    ) -> None:
        self._reads = reads or pool
        self._words = words or PostgresSearchBackend(pool)
        self.indexes = IndexRows(pool)
        self.fence = IndexFence(pool)
        self.texts = HitTextReader(pool, keys)
        self._tokens = PageTokens(secret)
        self._bounds = bounds

    async def page(self, bucket: BucketRecord, query: SearchQuery, reader: SearchCaller) -> SearchPage:
        """Return one page of hits. Raises `InvalidArgument`, `NoTextIndex` or `IndexNotReady`."""
        bound_to = [reader.name, bucket.id, *query.asked]
        position = self._tokens.read(query.token, bound_to) if query.token else ""
        rows = RowSearch(self._reads, bucket.id, query.filter, suffix=query.suffix)
        walk = HitPager(rows, reader, query.limit, query.uses_tags, self._bounds.compared)
        if query.text is not None:
            page = await self._text_page(bucket, query, query.text, walk, position)
        else:
            page = await self._filtered_page(bucket, query, walk, position)
        if page.next_token is None:
            return page
        return replace(page, next_token=self._tokens.write(page.next_token, bound_to))

    async def _filtered_page(
        self, bucket: BucketRecord, query: SearchQuery, walk: HitPager, position: str
    ) -> SearchPage:
        """Return a page of a search without text. Its `next_token` is still the unsigned position."""
        if query.order_by:
            index = await self._ready_index(bucket, query)
            order = _order(index, query.order_by, descending=query.descending)
            found = await walk.by_field(OrderedSearch(self._reads, index, order, query.filter, query.suffix), position)
        else:
            found = await walk.by_key(position)
        facets = None
        if query.facets and not query.token:
            counted = await replace(walk, limit=MAX_COUNTED + 1).by_key("")
            facets = facets_document(counted.hits, query.facets, complete=counted.position is None)
        return SearchPage(found.hits, found.position, found.incomplete, walk.with_tags, facets=facets)

    async def _text_page(
        self, bucket: BucketRecord, query: SearchQuery, text: TextQuery, walk: HitPager, position: str
    ) -> SearchPage:
        """Return a page of a text search. Its `next_token` is still the unsigned position."""
        index = await self.indexes.of_bucket(bucket.id)
        names = plan_name_search(self._reads, bucket, index, query, listed=walk.reader.listed, position=position)
        texts = HitTexts({}, {}, set())
        matches: list[DocumentMatch] = []
        truncated = False
        page_notices: list[SearchNotice] = []
        if names.only:
            found = await names.walk(walk, matches, position)
        else:
            index = await self._ready_index(bucket, query)
            position = _strip_ranking(index, position)
            bounds = self._bounds._replace(ranked=MAX_COUNTED) if query.facets else self._bounds
            compiled = await self.texts.compile(index, text)
            search = self._words.search(self._reads, index, compiled, bounds, wanted=query.filter, suffix=query.suffix)
            matches, truncated = await _matches(search, walk.reader)
            found = await names.walk(walk, matches, position)
            if _is_ranked(found.position):
                found = found._replace(position=f"{_ranking(index)}{found.position}")
            texts = await self.texts.read_hit_texts(index, text, search.shown, found.hits)
            if index.format == 1:
                truncated, page_notices = True, [notices.outdated_index(bucket.name)]
            if found.position is None and await self.report(index, walk.reader.may_read).affects(walk):
                page_notices.append(notices.missing_text(bucket.name))
        facets = None
        if query.facets and not query.token:
            counted = await names.walk(replace(walk, limit=MAX_COUNTED + 1), matches, "")
            complete = counted.position is None and not counted.incomplete and not truncated
            facets = facets_document(counted.hits, query.facets, complete=complete)
        incomplete = found.incomplete or (truncated and found.position is None)
        page_notices += names.notices(found)
        page = SearchPage(
            found.hits, found.position, incomplete, walk.with_tags, texts.snippets, facets, names.only, page_notices
        )
        return replace(page, partial=texts.partial, word_forms=texts.word_forms)

    async def index(self, bucket: BucketRecord) -> TextIndex:
        """Return the bucket's index. Raises `NoTextIndex` if it has none."""
        index = await self.indexes.of_bucket(bucket.id)
        if index is None:
            raise NoTextIndex(bucket.name)
        return index

    async def text_index(self, bucket: BucketRecord) -> TextIndex:
        """Return the bucket's full-text index. Raises `NoTextIndex` if it has none, or one with only fields."""
        index = await self.index(bucket)
        if index.definition.fields_only:
            raise NoTextIndex(bucket.name, has_fields=True)
        return index

    def report(self, index: TextIndex, may_read: ReadCheck) -> IndexReporter:
        """Return the report on the readable files whose text the index lacks."""
        return IndexReporter(self._reads, index, may_read, self._bounds.judged)

    async def _ready_index(self, bucket: BucketRecord, query: SearchQuery) -> TextIndex:
        is_fresh = query.fresh or query.after is not None
        if is_fresh:
            await self.fence.wait(bucket.id, None if query.fresh else query.after)
        index = await (self.index if query.text is None else self.text_index)(bucket)
        if is_fresh:
            index = await self.fence.wait_for_rebuild(index)
        if not index.generation:
            raise IndexNotReady(f"The text index of {bucket.name!r} is still being built. Try again later.")
        return index


async def _matches(search: TextSearch, reader: SearchCaller) -> tuple[list[DocumentMatch], bool]:
    """Return the matches that the caller might be allowed to read, best first, and whether there may be more."""
    listed, scope = reader.listed, reader.scope
    sure = intersection(listed, scope.sure)
    parts = [
        await search.search_readable(sure),
        await search.search_unchecked(difference(intersection(listed, scope.perhaps), sure)),
        await search.search_unchecked(listed, FOREIGN),
        await search.search_unchecked(difference(listed, scope.possible), WITH_ACL),
    ]
    found = {match.key: match for part in parts for match in part.found}
    return sorted(found.values(), key=lambda match: rank_sort_key(match.position)), any(part.cut for part in parts)


def _ranking(index: TextIndex) -> str:
    return "" if index.format == 1 else f"{index.language}|"


def _is_ranked(position: str | None) -> bool:
    return bool(position and position[0].isdigit())


def _strip_ranking(index: TextIndex, position: str) -> str:
    """Return the place without its ranking. Raises `InvalidArgument` if the index now ranks in another way."""
    ranking = match[0] if (match := _RANKING.match(position)) else ""
    position = position.removeprefix(ranking)
    if _is_ranked(position) and ranking != _ranking(index):
        raise InvalidArgument("token", "...", "the index has been rebuilt since the last page; begin without a token")
    return position


def _order(index: TextIndex, name: str, *, descending: bool) -> FieldOrder:
    """Return the sort order for a field of the index.

    Raises `InvalidArgument` for an unknown field, and `IndexNotReady` while the fields are being built.
    """
    if name.lower().removeprefix(METADATA) == LINK_METADATA:  # An index of an earlier version may hold these values.
        raise InvalidArgument("order_by", name, "the targets of links are not searchable; order by another field")
    names = [*index.definition.fields]
    if name not in names:
        known = f"it orders by {', '.join(names)}" if names else "it has no fields"
        raise InvalidArgument("order_by", name[:64], f"the index of the bucket does not have it; {known}")
    if index.generation < index.fields_since:
        raise IndexNotReady("The fields of the index are still being built. Try again later.")
    return FieldOrder(names.index(name) + 1, descending)
