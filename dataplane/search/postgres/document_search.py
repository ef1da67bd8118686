"""Finds the documents of a text index that match a text query, within key ranges.

For a common word only the newest documents are ranked, and their selection must not leak information about documents
that the caller may not read. There are therefore two kinds of query. In fully readable ranges, the newest matches are
ranked. In other ranges, all matches among the newest documents are ranked, however many there are.
"""

from __future__ import annotations

from collections.abc import Mapping
from datetime import datetime
from typing import Any, Final, NamedTuple

from dataplane.metadata.database.replica import DatabaseReader
from dataplane.metadata.database.tables import INDEX_DOCUMENT, OBJECT_VERSION, Statement, statement
from dataplane.metadata.listings.key_ranges import ALL_KEYS, KeyRanges
from dataplane.metadata.listings.range_sql import IN_RANGES, range_parameters
from dataplane.search.model.compiled_query import CompiledQuery
from dataplane.search.model.filters import MATCH_ALL, SearchFilter
from dataplane.search.postgres.document_labels import FOREIGN, folders_query, mark_query
from dataplane.search.postgres.index_rows import TextIndex
from dataplane.search.postgres.object_filters import FilterSql
from dataplane.search.postgres.word_filter import OF_GENERATION, OVERFLOW_KEYS, WordFilter, tsquery
from dataplane.telemetry.metrics import DATABASE_LIST


class SearchBounds(NamedTuple):
    """The limits on how much one search examines."""

    compared: int = 100_000
    """The maximum number of objects examined by a search without text."""
    ranked: int = 1_000
    """The maximum number of matches ranked in fully readable ranges. If there are more, the newest are ranked."""
    judged: int = 20_000
    """The maximum number of documents examined if each needs an access check, or if the words are common."""
    sampled: int = 500
    """The number of newest documents that are sampled to decide whether the words are common."""
    common: int = 25
    """The number of sampled matches that makes the words common.

    Finding all their matches would take a second in a million documents.
    """


BOUNDS: Final = SearchBounds()

_COLUMNS: Final = "key, written, words, passages, has_overflow"
NEWEST: Final = f"""
    SELECT {_COLUMNS} FROM {INDEX_DOCUMENT}
    WHERE {OF_GENERATION} AND {IN_RANGES}
        AND (%(marked)s::text = '' OR ts_match_vq(words, %(marked)s::text::tsquery))
    ORDER BY written DESC, key
    """

UNPACKED: Final = "setweight(words, 'D', '{}'::text[])"
"""A no-op on `words` that makes PostgreSQL decompress the vector once instead of for every use."""


def rank_by(parameter: str, normalization: int = 0) -> str:
    """Return SQL for the rank by a tsquery. A stem counts as much as a word, and the key twice as much as the text."""
    return f"ts_rank('{{0.1, 0.1, 0.2, 0.2}}'::float4[], words, {tsquery(parameter)}, {normalization})"


ALL_WORDS_RANK: Final = f"{rank_by('text', 1)} + {rank_by('lexemes', 1)}"
"""The SQL for a document's rank.

PostgreSQL ranks a conjunction by how close its words are, and a disjunction by how often they occur.
"""
_ALL_WORDS_IN_FORMAT_1: Final = rank_by("text", 1)
"""The SQL for the rank in format 1. Page tokens hold a rank, so it must match on nodes that only know that format."""

# Unlike the operator, the function cannot use the index, so documents are read newest first until enough match.
_NEWEST_CANDIDATES: Final = f"""
    ({NEWEST} LIMIT %(judged)s::bigint) d
    WHERE (
        ts_match_vq(words, {tsquery("wanted")})
        OR (has_overflow AND key IN ({OVERFLOW_KEYS}) AND ts_match_vq(words, {tsquery("scope")}))
    )
    """
# `wanted` includes the folder labels, so one index lookup filters by both words and location.
_ALL_CANDIDATES: Final = f"""
    (
        SELECT {_COLUMNS} FROM {INDEX_DOCUMENT} WHERE words @@ %(wanted)s::text::tsquery
        UNION ALL
        SELECT found.* FROM ({OVERFLOW_KEYS}) o JOIN LATERAL (
            SELECT {_COLUMNS} FROM {INDEX_DOCUMENT} WHERE {OF_GENERATION} AND key = o.key LIMIT 1
        ) found ON ts_match_vq(words, {tsquery("scope")}) AND NOT ts_match_vq(words, {tsquery("wanted")})
    ) d
    WHERE {IN_RANGES}
    """


def ranking_statement(fits: str, *, of_newest: bool, rank: str = ALL_WORDS_RANK) -> Statement:
    """Build the query that ranks matches. `fits` is a condition on the document `d`, and `rank` scores its `words`."""
    return statement(
        f"""
        SELECT rank::text, key, written FROM (
            SELECT key, written, {rank} AS rank FROM (
                SELECT key, written, {UNPACKED} AS words FROM (
                    SELECT key, written, words FROM {_NEWEST_CANDIDATES if of_newest else _ALL_CANDIDATES} AND {fits}
                    ORDER BY written DESC, key LIMIT %(ranked)s::bigint
                ) newest OFFSET 0
            ) found OFFSET 0
        ) compared
        ORDER BY compared.rank DESC, key
        """
    )


SAMPLE = statement(
    f"""
    SELECT count(*) FROM ({NEWEST} LIMIT %(sampled)s::bigint) newest
    WHERE ts_match_vq(words, {tsquery("anywhere")})
    """
)

COUNT = statement(
    f"""
    SELECT count(*) FROM (
        SELECT FROM unnest(%(starts)s::text[], %(stops)s::text[]) AS r (start, stop)
        JOIN LATERAL (
            SELECT FROM {INDEX_DOCUMENT}
            WHERE {OF_GENERATION} AND key >= start AND key < stop LIMIT %(judged)s::bigint
        ) found ON true
        LIMIT %(judged)s::bigint
    ) counted
    """
)

COUNT_MARKED = statement(
    f"""
    SELECT count(*) FROM (
        SELECT FROM {INDEX_DOCUMENT} WHERE words @@ %(marked)s::text::tsquery AND {IN_RANGES} LIMIT %(judged)s::bigint
    ) counted
    """
)


class DocumentMatch(NamedTuple):
    rank: str
    """The rank in PostgreSQL's text form. Higher is better."""
    key: str
    written: datetime

    @property
    def position(self) -> str:
        """The match's position in the ranking, encoded for `rank_sort_key`."""
        return f"{self.rank} {self.key}"


def rank_sort_key(position: str) -> tuple[float, str]:
    """Return the sort key for a `DocumentMatch.position`: by descending rank, then by key."""
    rank, _, key = position.partition(" ")
    return -float(rank), key


class DocumentMatches(NamedTuple):
    found: list[DocumentMatch]
    cut: bool
    """Whether matches may be missing, because only the newest of very many were ranked."""


class DocumentSearch:
    """A text search in one index, limited to objects that match `wanted` and `suffix`. Raises `InvalidArgument`."""

    def __init__(
        self,
        reads: DatabaseReader,
        index: TextIndex,
        text: CompiledQuery,
        bounds: SearchBounds,
        *,
        wanted: SearchFilter = MATCH_ALL,
        suffix: str = "",
    ) -> None:
        self._reads = reads
        self._index = index
        self._text = text
        self._rank = _ALL_WORDS_IN_FORMAT_1 if index.format == 1 else ALL_WORDS_RANK
        self.shown = text.terms
        self._words = WordFilter(index, text)
        self._bounds = bounds
        self._parameters: dict[str, Any] = {"index_id": index.id, "generation": index.generation}
        self._condition = "true"
        if suffix:
            self._condition = "right(key, length(%(suffix)s::text)) = %(suffix)s::text"
            self._parameters["suffix"] = suffix
        if wanted != MATCH_ALL:
            filtered = FilterSql(wanted)
            self._parameters |= {**filtered.parameters, "bucket_id": index.bucket_id}
            self._condition += f"""
                AND (
                    SELECT {filtered.condition} FROM {OBJECT_VERSION} o
                    WHERE o.bucket_id = %(bucket_id)s::bigint AND o.is_current
                        AND o.key = d.key AND o.created = d.written
                    LIMIT 1
                )
                """

    async def search_readable(self, ranges: KeyRanges) -> DocumentMatches:
        """Return the matches in key ranges that the caller may read, excluding objects of other owners."""
        if not ranges:
            return DocumentMatches([], cut=False)
        where = self._where(ranges)
        # Decide only from what the caller may see, or the result would leak information about other documents.
        is_common = (ranges == ALL_KEYS or await self._has_many_documents(where)) and await self._is_common(where)
        found = await self._best(where, of_newest=is_common)
        is_cut = len(found) >= self._bounds.ranked or (is_common and await self._has_many_documents(where))
        return DocumentMatches(found, is_cut)

    async def search_unchecked(self, ranges: KeyRanges, mark: str = "") -> DocumentMatches:
        """Return matches that each need an access check. With `mark`, search only the objects that have that mark."""
        if not ranges:
            return DocumentMatches([], cut=False)
        marked = self._marked(mark) if mark else ""
        where = self._where(ranges, marked)
        where |= {"marked": marked, "ranked": self._bounds.judged}
        [(count,)] = await self._read(COUNT_MARKED if mark else COUNT, where)
        if not count:
            return DocumentMatches([], cut=False)
        is_cut = count >= self._bounds.judged
        return DocumentMatches(await self._best(where, of_newest=is_cut), is_cut)

    async def _best(self, where: Mapping[str, Any], *, of_newest: bool) -> list[DocumentMatch]:
        query = ranking_statement(
            f"{self._condition} AND {self._words.condition}", of_newest=of_newest, rank=self._rank
        )
        return [DocumentMatch(*row) for row in await self._read(query, where)]

    async def _has_many_documents(self, where: Mapping[str, Any]) -> bool:
        """Return whether the ranges contain at least `SearchBounds.judged` documents."""
        [(count,)] = await self._read(COUNT, where)
        return bool(count >= self._bounds.judged)

    async def _is_common(self, where: Mapping[str, Any]) -> bool:
        [(count,)] = await self._read(SAMPLE, where)
        return bool(count >= self._bounds.common)

    def _marked(self, mark: str) -> str:
        return mark_query(self._index.id, self._index.generation, mark)

    def _where(self, ranges: KeyRanges, marked: str = "") -> dict[str, Any]:
        """Return the query parameters. `marked` selects documents by mark; by default, foreign objects are excluded."""
        condition = marked or f"!{self._marked(FOREIGN)}"
        places = folders_query(self._index.id, self._index.generation, ranges)
        return {
            **self._parameters,
            **self._words.parameters,
            "scope": f"{places} & {condition}",
            "wanted": f"{places} & {condition} & {self._words.candidates}",
            "anywhere": f"{condition} & {self._text.anywhere}",
            "text": self._text.exact,
            "lexemes": self._text.any_lexeme,
            "readable": condition,
            "marked": "",
            **self._bounds._asdict(),
            **range_parameters(ranges),
        }

    async def _read(self, query: bytes, parameters: Mapping[str, Any]) -> list[Any]:
        return await self._reads.read(query, dict(parameters), timed_as=DATABASE_LIST)
