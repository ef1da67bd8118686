"""Finds and ranks the documents that match a text query in OpenSearch.

Word weights are computed only from documents that the caller may read. Otherwise the ranking would leak information
about other documents.
"""

from __future__ import annotations

import logging
from collections.abc import Mapping
from typing import Any, Final

from dataplane.errors import IndexNotReady
from dataplane.metadata.database.replica import DatabaseReader
from dataplane.metadata.listings.key_ranges import ALL_KEYS, KeyRanges
from dataplane.search.model.compiled_query import CompiledQuery, CompiledTerm
from dataplane.search.model.word_weights import SNIPPET_SHARE, rarest_terms, weight_of
from dataplane.search.opensearch.client import OpenSearchClient, OpenSearchFailed
from dataplane.search.opensearch.documents import (
    Clause,
    any_clause,
    check_size,
    clause_of,
    from_microseconds,
    label_of,
    start_marker,
    to_microseconds,
)
from dataplane.search.postgres.document_labels import FOREIGN
from dataplane.search.postgres.document_search import DocumentMatch, DocumentMatches, SearchBounds
from dataplane.search.postgres.external_index_rows import nth_newest_time
from dataplane.search.postgres.index_rows import TextIndex

logger = logging.getLogger("dataplane.search.opensearch.search")

MAX_RESULT_WINDOW: Final = 10_000
"""The maximum number of documents in one response, which is OpenSearch's default limit."""
MAX_RANGES: Final = 500
"""The maximum number of key ranges in a query. OpenSearch accepts 1,024 clauses, including those for words."""
SAMPLE_SIZE: Final = 100_000
"""The number of documents per shard that are sampled to estimate word frequencies."""


class OpenSearchSearch:
    def __init__(
        self,
        cluster: OpenSearchClient,
        reads: DatabaseReader,
        index: TextIndex,
        text: CompiledQuery,
        bounds: SearchBounds,
    ) -> None:
        check_size(text)
        self._text = text
        self.shown = text.terms
        self._cluster = cluster
        self._reads = reads
        self._index = index
        self._bounds = bounds
        self._label = label_of(index.id, index.generation)
        self._weights: dict[CompiledTerm, float] = {}

    async def search_readable(self, ranges: KeyRanges) -> DocumentMatches:
        """Return the matches in key ranges that the caller may read. Raises `IndexNotReady`."""
        try:
            existing = await self._cluster.existing_ids([start_marker(self._index.id, self._index.generation)])
        except OpenSearchFailed as error:
            raise _unavailable(error) from None
        if not existing:
            raise IndexNotReady("The text index is about to be built anew. Try again later.")
        if not ranges:
            return DocumentMatches([], cut=False)
        where = self._where(ranges)
        if len(self._text.terms) > 1:
            await self._set_weights(where)
        found = await self._ranked_matches(where, self._bounds.ranked)
        return DocumentMatches(found, len(found) >= self._bounds.ranked or len(ranges) > MAX_RANGES)

    async def search_unchecked(self, ranges: KeyRanges, mark: str = "") -> DocumentMatches:
        """Return matches that each need an access check. Raises `IndexNotReady`."""
        if not ranges:
            return DocumentMatches([], cut=False)
        # Examine the newest documents whether or not they match, so that the selection leaks nothing about unreadable
        # ones.
        older = await nth_newest_time(self._reads, self._index, ranges, mark, self._bounds.judged)
        where = self._where(ranges, mark)
        if older is not None:
            where["filter"].append({"range": {"written": {"gt": to_microseconds(older)}}})
        return DocumentMatches(
            await self._ranked_matches(where, MAX_RESULT_WINDOW), older is not None or len(ranges) > MAX_RANGES
        )

    def _where(self, ranges: KeyRanges, mark: str = "") -> dict[str, list[Clause]]:
        """Return the filter clauses. `mark` selects documents by mark; by default, foreign objects are excluded."""
        conditions: list[Clause] = [{"term": {"labels": f"{self._label}{mark}"}}]
        if ranges != ALL_KEYS:
            keys = [
                {"range": {"key": {"gte": f"{self._label}/{start}", "lt": f"{self._label}/{stop}"}}}
                for start, stop in ranges[:MAX_RANGES]
            ]
            conditions.append({"bool": {"should": keys, "minimum_should_match": 1}})
        return {"filter": conditions, "must_not": [] if mark else [{"term": {"labels": f"{self._label}{FOREIGN}"}}]}

    async def _set_weights(self, where: Mapping[str, list[Clause]]) -> None:
        terms = self._text.terms
        filters = {str(position): {"filter": clause_of(term)} for position, term in enumerate(terms)}
        counted = {"all": {"filter": {"match_all": {}}}, **filters}
        request = {"size": 0, "terminate_after": SAMPLE_SIZE, "query": {"bool": where}, "aggs": counted}
        found = (await self._search(request))["aggregations"]
        sampled, *counts = (found[name]["doc_count"] for name in counted)
        counts = [sampled if term.is_stop_word else count for term, count in zip(terms, counts, strict=True)]
        self._weights = {term: weight_of(count, sampled) for term, count in zip(terms, counts, strict=True)}
        if self._text.any_word and sampled:
            self.shown = tuple(rarest_terms(terms, counts, sampled, SNIPPET_SHARE))

    async def _ranked_matches(self, where: Mapping[str, list[Clause]], limit: int) -> list[DocumentMatch]:
        groups = self._text.required
        required = [any_clause([clause_of(term, self._weights.get(term, 1.0)) for term in group]) for group in groups]
        query = {**where, "must": required, "must_not": [*where["must_not"], *map(clause_of, self._text.excluded)]}
        order = [{"_score": "desc"}, {"key": "asc"}]
        request = {"size": limit, "query": {"bool": query}, "sort": order, "_source": ["key", "written"]}
        return [self._match(hit) for hit in (await self._search(request))["hits"]["hits"]]

    def _match(self, hit: Mapping[str, Any]) -> DocumentMatch:
        document = hit["_source"]
        return DocumentMatch(
            repr(float(hit["_score"])),
            document["key"].removeprefix(f"{self._label}/"),
            from_microseconds(document["written"]),
        )

    async def _search(self, request: Mapping[str, Any]) -> dict[str, Any]:
        try:
            return await self._cluster.search(request)
        except OpenSearchFailed as error:
            raise _unavailable(error) from None


def _unavailable(error: OpenSearchFailed) -> IndexNotReady:
    logger.warning("A text index could not be searched", extra={"reason": str(error)})
    return IndexNotReady("Text indexes cannot be searched now. Try again later.")
