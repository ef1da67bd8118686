"""Finds and ranks the documents that match a text query in OpenSearch.

Word weights are computed only from documents that the caller may read. Otherwise the ranking would leak information
about other documents.
"""

from __future__ import annotations

import logging
from collections.abc import Mapping
from typing import Any, Final

from dataplane.errors import IndexNotReady
from dataplane.metadata.database.replica import Reads
from dataplane.metadata.listings.key_ranges import ALL_KEYS, Ranges
from dataplane.search.model.compiled_query import CompiledQuery, CompiledTerm
from dataplane.search.model.word_weights import SHOWN, telling, weight_of
from dataplane.search.opensearch.client import OpenSearch, OpenSearchFailed
from dataplane.search.opensearch.documents import (
    Clause,
    begun_mark,
    check_size,
    clause_of,
    either,
    label_of,
    number_of,
    time_of,
)
from dataplane.search.postgres.document_labels import FOREIGN
from dataplane.search.postgres.document_search import Bounds, Match, Matches
from dataplane.search.postgres.external_index_rows import newest_but
from dataplane.search.postgres.index_rows import TextIndex

logger = logging.getLogger(__name__)

WINDOW: Final = 10_000
"""The maximum number of documents in one response, which is OpenSearch's default limit."""
MOST_RANGES: Final = 500
"""The maximum number of key ranges in a query. OpenSearch accepts 1,024 clauses, including those for words."""
SAMPLED: Final = 100_000
"""The number of documents per shard that are sampled to estimate word frequencies."""


class OpenSearchSearch:
    def __init__(
        self, cluster: OpenSearch, reads: Reads, index: TextIndex, text: CompiledQuery, bounds: Bounds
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

    async def among_readable(self, ranges: Ranges) -> Matches:
        """Return the matches in key ranges that the caller may read. Raises `IndexNotReady`."""
        try:
            there = await self._cluster.there([begun_mark(self._index.id, self._index.generation)])
        except OpenSearchFailed as error:
            raise _not_now(error) from None
        if not there:
            raise IndexNotReady("The text index is about to be built anew. Try again later.")
        if not ranges:
            return Matches([], cut=False)
        where = self._where(ranges)
        if len(self._text.terms) > 1:
            await self._weigh(where)
        found = await self._best(where, self._bounds.ranked)
        return Matches(found, len(found) >= self._bounds.ranked or len(ranges) > MOST_RANGES)

    async def to_judge(self, ranges: Ranges, mark: str = "") -> Matches:
        """Return matches that each need an access check. Raises `IndexNotReady`."""
        if not ranges:
            return Matches([], cut=False)
        # Examine the newest documents whether or not they match, so that the selection leaks nothing about unreadable
        # ones.
        older = await newest_but(self._reads, self._index, ranges, mark, self._bounds.judged)
        where = self._where(ranges, mark)
        if older is not None:
            where["filter"].append({"range": {"written": {"gt": number_of(older)}}})
        return Matches(await self._best(where, WINDOW), older is not None or len(ranges) > MOST_RANGES)

    def _where(self, ranges: Ranges, mark: str = "") -> dict[str, list[Clause]]:
        """Return the filter clauses. `mark` selects documents by mark; by default, foreign objects are excluded."""
        conditions: list[Clause] = [{"term": {"labels": f"{self._label}{mark}"}}]
        if ranges != ALL_KEYS:
            keys = [
                {"range": {"key": {"gte": f"{self._label}/{start}", "lt": f"{self._label}/{stop}"}}}
                for start, stop in ranges[:MOST_RANGES]
            ]
            conditions.append({"bool": {"should": keys, "minimum_should_match": 1}})
        return {"filter": conditions, "must_not": [] if mark else [{"term": {"labels": f"{self._label}{FOREIGN}"}}]}

    async def _weigh(self, where: Mapping[str, list[Clause]]) -> None:
        terms = self._text.terms
        filters = {str(place): {"filter": clause_of(term)} for place, term in enumerate(terms)}
        counted = {"all": {"filter": {"match_all": {}}}, **filters}
        asked = {"size": 0, "terminate_after": SAMPLED, "query": {"bool": where}, "aggs": counted}
        found = (await self._search(asked))["aggregations"]
        sampled, *counts = (found[name]["doc_count"] for name in counted)
        counts = [sampled if term.is_stop_word else count for term, count in zip(terms, counts, strict=True)]
        self._weights = {term: weight_of(count, sampled) for term, count in zip(terms, counts, strict=True)}
        if self._text.any_word and sampled:
            self.shown = tuple(telling(terms, counts, sampled, SHOWN))

    async def _best(self, where: Mapping[str, list[Clause]], limit: int) -> list[Match]:
        groups = self._text.required
        wanted = [either([clause_of(term, self._weights.get(term, 1.0)) for term in group]) for group in groups]
        query = {**where, "must": wanted, "must_not": [*where["must_not"], *map(clause_of, self._text.excluded)]}
        order = [{"_score": "desc"}, {"key": "asc"}]
        asked = {"size": limit, "query": {"bool": query}, "sort": order, "_source": ["key", "written"]}
        return [self._match(hit) for hit in (await self._search(asked))["hits"]["hits"]]

    def _match(self, hit: Mapping[str, Any]) -> Match:
        document = hit["_source"]
        return Match(
            repr(float(hit["_score"])), document["key"].removeprefix(f"{self._label}/"), time_of(document["written"])
        )

    async def _search(self, asked: Mapping[str, Any]) -> dict[str, Any]:
        try:
            return await self._cluster.search(asked)
        except OpenSearchFailed as error:
            raise _not_now(error) from None


def _not_now(error: OpenSearchFailed) -> IndexNotReady:
    logger.warning("A text index could not be searched", extra={"reason": str(error)})
    return IndexNotReady("Text indexes cannot be searched now. Try again later.")
