"""Finding documents of text indexes by their words, within ranges of keys. Must not know: who may see them.

Of a common word not all documents can be compared: then it is the newest that are, and which these are must not tell of
documents that the caller may not read. So there are two ways to ask: within keys that all may be read the newest that
fit are compared; within others those that fit among the newest, however many do.
"""

from __future__ import annotations

from collections.abc import Mapping
from datetime import datetime
from typing import Any, Final, NamedTuple

from dataplane.indexes.compiled_query import CompiledQuery
from dataplane.indexes.filters import EVERYTHING, Filter
from dataplane.metadata.database.replica import Reads
from dataplane.metadata.database.tables import INDEX_DOCUMENT, OBJECT_VERSION, Statement, statement
from dataplane.metadata.indexes.document_labels import FOREIGN, mark_query, places_query
from dataplane.metadata.indexes.index_rows import TextIndex
from dataplane.metadata.indexes.word_filter import OF_GENERATION, OVERFLOW_KEYS, WordFilter, tsquery
from dataplane.metadata.listings.key_ranges import ALL_KEYS, Ranges
from dataplane.metadata.listings.object_filters import FilterSql
from dataplane.metadata.listings.range_sql import IN_RANGES, range_parameters
from dataplane.metrics import DATABASE_LIST


class Bounds(NamedTuple):
    """What one search looks at."""

    compared: int = 100_000
    """Objects, without a text."""
    ranked: int = 1_000
    """Documents with the text, where all that fit may be read. Of more the newest are compared."""
    judged: int = 20_000
    """Documents with any text, where each must be judged, or where the text is common."""
    sampled: int = 500
    """The newest documents tell whether the words are common."""
    common: int = 25
    """So many of them have the words then. To find all that do would take a second in a million documents."""


BOUNDS: Final = Bounds()

_COLUMNS: Final = "key, written, words, passages, has_overflow"
NEWEST: Final = f"""
    SELECT {_COLUMNS} FROM {INDEX_DOCUMENT}
    WHERE {OF_GENERATION} AND {IN_RANGES}
        AND (%(marked)s::text = '' OR ts_match_vq(words, %(marked)s::text::tsquery))
    ORDER BY written DESC, key
    """

UNPACKED: Final = "setweight(words, 'D', '{}'::text[])"
"""Changes nothing, but the words of a document are unpacked once, not for each question about them."""


def rank_by(parameter: str, normalization: int = 0) -> str:
    """Return SQL for the rank by a tsquery. A stem counts as much as a word, and the key twice as much as the text."""
    return f"ts_rank('{{0.1, 0.1, 0.2, 0.2}}'::float4[], words, {tsquery(parameter)}, {normalization})"


ALL_WORDS: Final = f"{rank_by('text', 1)} + {rank_by('lexemes', 1)}"
"""PostgreSQL ranks a conjunction by how close its words are, and a disjunction by how often they occur."""
_ALL_WORDS_IN_FORMAT_1: Final = rank_by("text", 1)
"""Page tokens hold a rank, so this must equal the rank on the nodes that only know format 1."""

# The function, unlike the operator, cannot use the index: documents are read from the newest on, until enough fit.
_NEWEST_CANDIDATES: Final = f"""
    ({NEWEST} LIMIT %(judged)s::bigint) d
    WHERE (
        ts_match_vq(words, {tsquery("wanted")})
        OR (has_overflow AND key IN ({OVERFLOW_KEYS}) AND ts_match_vq(words, {tsquery("scope")}))
    )
    """
# The labels of places are in `wanted` too, so one index of the database finds and narrows at once.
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


def best_statement(fits: str, *, of_newest: bool, rank: str = ALL_WORDS) -> Statement:
    """`fits`: a condition on the document `d`. `rank`: how well it fits, by its `words`."""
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


class Match(NamedTuple):
    rank: str
    """As PostgreSQL writes it: the greater the better."""
    key: str
    written: datetime

    @property
    def place(self) -> str:
        """Among all matches, for `order_of`."""
        return f"{self.rank} {self.key}"


def order_of(place: str) -> tuple[float, str]:
    """Matches are in this order."""
    rank, _, key = place.partition(" ")
    return -float(rank), key


class Matches(NamedTuple):
    found: list[Match]
    cut: bool
    """Whether there may be more: of very many only the newest are compared."""


class DocumentSearch:
    """In one index: documents with a text, whose objects fit `wanted` and `suffix`. Raises `InvalidArgument`."""

    def __init__(
        self,
        reads: Reads,
        index: TextIndex,
        text: CompiledQuery,
        bounds: Bounds,
        *,
        wanted: Filter = EVERYTHING,
        suffix: str = "",
    ) -> None:
        self._reads = reads
        self._index = index
        self._text = text
        self._rank = _ALL_WORDS_IN_FORMAT_1 if index.format == 1 else ALL_WORDS
        self.shown = text.terms
        self._words = WordFilter(index, text)
        self._bounds = bounds
        self._parameters: dict[str, Any] = {"index_id": index.id, "generation": index.generation}
        self._fits = "true"
        if suffix:
            self._fits = "right(key, length(%(suffix)s::text)) = %(suffix)s::text"
            self._parameters["suffix"] = suffix
        if wanted != EVERYTHING:
            filtered = FilterSql(wanted)
            self._parameters |= {**filtered.parameters, "bucket_id": index.bucket_id}
            self._fits += f"""
                AND (
                    SELECT {filtered.condition} FROM {OBJECT_VERSION} o
                    WHERE o.bucket_id = %(bucket_id)s::bigint AND o.is_current
                        AND o.key = d.key AND o.created = d.written
                    LIMIT 1
                )
                """

    async def among_readable(self, ranges: Ranges) -> Matches:
        """Within keys that the caller may read, but for objects of other owners."""
        if not ranges:
            return Matches([], cut=False)
        where = self._where(ranges)
        # What decides is what the caller may know: another answer would tell of other documents.
        is_common = (ranges == ALL_KEYS or await self._are_many(where)) and await self._is_common(where)
        found = await self._best(where, of_newest=is_common)
        is_cut = len(found) >= self._bounds.ranked or (is_common and await self._are_many(where))
        return Matches(found, is_cut)

    async def to_judge(self, ranges: Ranges, mark: str = "") -> Matches:
        """Within keys of which the caller may read some. `mark`: only objects that are marked so."""
        if not ranges:
            return Matches([], cut=False)
        marked = self._marked(mark) if mark else ""
        where = self._where(ranges, marked)
        where |= {"marked": marked, "ranked": self._bounds.judged}
        [(count,)] = await self._read(COUNT_MARKED if mark else COUNT, where)
        if not count:
            return Matches([], cut=False)
        is_cut = count >= self._bounds.judged
        return Matches(await self._best(where, of_newest=is_cut), is_cut)

    async def _best(self, where: Mapping[str, Any], *, of_newest: bool) -> list[Match]:
        query = best_statement(f"{self._fits} AND {self._words.condition}", of_newest=of_newest, rank=self._rank)
        return [Match(*row) for row in await self._read(query, where)]

    async def _are_many(self, where: Mapping[str, Any]) -> bool:
        """Whether there are more than will be looked at one by one."""
        [(count,)] = await self._read(COUNT, where)
        return bool(count >= self._bounds.judged)

    async def _is_common(self, where: Mapping[str, Any]) -> bool:
        [(count,)] = await self._read(SAMPLE, where)
        return bool(count >= self._bounds.common)

    def _marked(self, mark: str) -> str:
        return mark_query(self._index.id, self._index.generation, mark)

    def _where(self, ranges: Ranges, marked: str = "") -> dict[str, Any]:
        """`marked`: a mark of documents; otherwise those that are as readable as their keys."""
        condition = marked or f"!{self._marked(FOREIGN)}"
        places = places_query(self._index.id, self._index.generation, ranges)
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
