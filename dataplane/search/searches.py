"""`Searches`: a page of the objects of a bucket that fit a query and that the caller may read.

Without a text a page ends where it is full, at the last object, or when the bound of objects was compared; then it says
`incomplete` and has a token to go on with. Must not know: how it is decided who may read what.
"""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from typing import Any, Final

from dataplane.contracts import BucketRecord, ObjectVersion
from dataplane.errors import IndexNotReady, InvalidArgument, NoTextIndex
from dataplane.indexes.filters import EVERYTHING
from dataplane.indexes.object_fields import described
from dataplane.indexes.text_query import TextQuery
from dataplane.metadata.database.pool import MetadataPool
from dataplane.metadata.database.replica import Reads
from dataplane.metadata.indexes.document_labels import FOREIGN, WITH_ACL
from dataplane.metadata.indexes.document_rows import DocumentRows
from dataplane.metadata.indexes.document_search import BOUNDS, Bounds, Match, order_of
from dataplane.metadata.indexes.index_rows import IndexRows, TextIndex
from dataplane.metadata.indexes.ordered_search import Order, OrderedSearch
from dataplane.metadata.listings.key_ranges import common, without
from dataplane.metadata.listings.object_search import RowSearch
from dataplane.search.facets import COUNTED, facets_document
from dataplane.search.fence import Fence
from dataplane.search.names import names_of
from dataplane.search.notices import Notice
from dataplane.search.page_token import PageTokens
from dataplane.search.query import Query
from dataplane.search.walks import MayRead, Reader, Walk
from dataplane.search.word_store import DatabaseWords, WordSearch, WordStore

FAILURES: Final = 100
FAILURES_AT_ONCE: Final = 500
"""Are looked at, of which the caller may perhaps read few."""


@dataclass(frozen=True, slots=True)
class Page:
    hits: Sequence[ObjectVersion]
    next_token: str | None
    """None: there is no more."""
    incomplete: bool
    """Whether there may be more hits although the page is not full."""
    with_tags: bool
    snippets: dict[str, str] = field(default_factory=dict)
    """By key."""
    facets: dict[str, Any] | None = None
    """Only of a first page."""
    names_only: bool = False
    """Whether the text was searched in names only, not in contents."""
    notices: Sequence[Notice] = ()

    def document(self) -> dict[str, Any]:
        hits = [described(version, with_tags=self.with_tags) for version in self.hits]
        for hit in hits:
            if hit["key"] in self.snippets:
                hit["snippet"] = self.snippets[hit["key"]]
        page: dict[str, Any] = {"hits": hits, "next_token": self.next_token, "incomplete": self.incomplete}
        if self.names_only:
            page["names_only"] = True
        if self.notices:
            page["notices"] = [notice._asdict() for notice in self.notices]
        return page if self.facets is None else {**page, "facets": self.facets}


class Searches:
    """One per process. `secret` is the same on all nodes of the region."""

    def __init__(
        self,
        pool: MetadataPool,
        secret: str,
        *,
        bounds: Bounds = BOUNDS,
        reads: Reads | None = None,
        words: WordStore | None = None,
    ) -> None:
        self._reads = reads or pool
        self._words = words or DatabaseWords(pool)
        self.indexes = IndexRows(pool)
        self.fence = Fence(pool)
        self._documents = DocumentRows(pool)
        self._tokens = PageTokens(secret)
        self._bounds = bounds

    async def page(self, bucket: BucketRecord, query: Query, reader: Reader) -> Page:
        """Raises `InvalidArgument`, `NoTextIndex`, `IndexNotReady`."""
        bound_to = [reader.name, bucket.id, *query.asked]
        place = self._tokens.read(query.token, bound_to) if query.token else ""
        rows = RowSearch(self._reads, bucket.id, query.filter, suffix=query.suffix)
        walk = Walk(rows, reader, query.limit, query.tells_of_tags, self._bounds.compared)
        if query.text is not None:
            page = await self._text_page(bucket, query, query.text, walk, place)
        else:
            page = await self._filtered_page(bucket, query, walk, place)
        if page.next_token is None:
            return page
        return replace(page, next_token=self._tokens.write(page.next_token, bound_to))

    async def _filtered_page(self, bucket: BucketRecord, query: Query, walk: Walk, place: str) -> Page:
        """Return a page whose `next_token` is still the unsigned place."""
        if query.order_by:
            index = await self._ready_index(bucket, query)
            order = _order(index, query.order_by, descending=query.descending)
            found = await walk.by_field(OrderedSearch(self._reads, index, order, query.filter, query.suffix), place)
        else:
            found = await walk.by_key(place)
        facets = None
        if query.facets and not query.token:
            counted = await replace(walk, limit=COUNTED + 1).by_key("")
            facets = facets_document(counted.hits, query.facets, complete=counted.place is None)
        return Page(found.hits, found.place, found.incomplete, walk.with_tags, facets=facets)

    async def _text_page(self, bucket: BucketRecord, query: Query, text: TextQuery, walk: Walk, place: str) -> Page:
        """Return a page whose `next_token` is still the unsigned place."""
        index = await self.indexes.of_bucket(bucket.id)
        names = names_of(self._reads, bucket, index, query, listed=walk.reader.listed, place=place)
        snippets: dict[str, str] = {}
        matches: list[Match] = []
        cut = False
        if not names.only:
            index = await self._ready_index(bucket, query)
            bounds = self._bounds._replace(ranked=COUNTED) if query.facets else self._bounds
            search = self._words.search(self._reads, index, text, bounds, wanted=query.filter, suffix=query.suffix)
            matches, cut = await _matches(search, walk.reader)
        found = await names.walk(walk, matches, place)
        if matches and index is not None:
            snippets = await asyncio.to_thread(_snippets, search.text, await self._documents.bodies(index, found.hits))
        facets = None
        if query.facets and not query.token:
            counted = await names.walk(replace(walk, limit=COUNTED + 1), matches, "")
            complete = counted.place is None and not counted.incomplete and not cut
            facets = facets_document(counted.hits, query.facets, complete=complete)
        incomplete = found.incomplete or (cut and found.place is None)
        notices = names.notices(found)
        return Page(found.hits, found.place, incomplete, walk.with_tags, snippets, facets, names.only, notices)

    async def index(self, bucket: BucketRecord) -> TextIndex:
        """Raises `NoTextIndex`."""
        index = await self.indexes.of_bucket(bucket.id)
        if index is None:
            raise NoTextIndex(bucket.name)
        return index

    async def text_index(self, bucket: BucketRecord) -> TextIndex:
        """Raises `NoTextIndex`, also where it has only fields."""
        index = await self.index(bucket)
        if index.definition.fields_only:
            raise NoTextIndex(bucket.name, has_fields=True)
        return index

    async def failures(self, index: TextIndex, may_read: MayRead) -> dict[str, str]:
        """The first documents of the index that have no words, and why; those that the caller may read."""
        rows = RowSearch(self._reads, index.bucket_id, EVERYTHING)
        found: dict[str, str] = {}
        last = ""
        for _ in range(0, self._bounds.judged, FAILURES_AT_ONCE):
            failed = await self._documents.failed(index, after=last, limit=FAILURES_AT_ONCE)
            there = [*(await rows.among({each.key: each.written for each in failed})).values()]
            allowed = await may_read(there, False) if there else ()
            readable = {version.key for version, allows in zip(there, allowed, strict=True) if allows}
            found |= {each.key: each.failure or "" for each in failed if each.key in readable}
            if len(failed) < FAILURES_AT_ONCE or len(found) >= FAILURES:
                break
            last = failed[-1].key
        return dict([*found.items()][:FAILURES])

    async def _ready_index(self, bucket: BucketRecord, query: Query) -> TextIndex:
        is_fresh = query.fresh or query.after is not None
        if is_fresh:
            await self.fence.wait(None if query.fresh else query.after)
        index = await (self.index if query.text is None else self.text_index)(bucket)
        if is_fresh:
            index = await self.fence.whole(index)
        if not index.generation:
            raise IndexNotReady(f"The text index of {bucket.name!r} is still being built. Try again later.")
        return index


async def _matches(search: WordSearch, reader: Reader) -> tuple[list[Match], bool]:
    """Documents that the caller may perhaps read, the best first, and whether there may be more."""
    listed, scope = reader.listed, reader.scope
    sure = common(listed, scope.sure)
    parts = [
        await search.among_readable(sure),
        await search.to_judge(without(common(listed, scope.perhaps), sure)),
        await search.to_judge(listed, FOREIGN),
        await search.to_judge(without(listed, scope.possible), WITH_ACL),
    ]
    found = {match.key: match for part in parts for match in part.found}
    return sorted(found.values(), key=lambda match: order_of(match.place)), any(part.cut for part in parts)


def _snippets(text: TextQuery, bodies: dict[str, str]) -> dict[str, str]:
    return {key: text.snippet(body) for key, body in bodies.items()}


def _order(index: TextIndex, name: str, *, descending: bool) -> Order:
    """Raises `InvalidArgument`, `IndexNotReady`."""
    names = [*index.definition.fields]
    if name not in names:
        known = f"it orders by {', '.join(names)}" if names else "it has no fields"
        raise InvalidArgument("order_by", name[:64], f"the index of the bucket does not have it; {known}")
    if index.generation < index.fields_since:
        raise IndexNotReady("The fields of the index are still being built. Try again later.")
    return Order(names.index(name) + 1, descending)
