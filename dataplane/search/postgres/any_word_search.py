"""Finds and ranks the documents that contain any word of a query.

Word weights are computed only from documents that the caller may read. Otherwise the ranking would leak information
about other documents.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import Any, Final

from dataplane.metadata.database.arrays import TextArray
from dataplane.metadata.database.tables import statement
from dataplane.metadata.listings.key_ranges import KeyRanges
from dataplane.search.model.compiled_query import CompiledTerm
from dataplane.search.model.word_weights import SNIPPET_SHARE, WEIGHTS, at_least_two, group_by_weight, rarest_terms
from dataplane.search.postgres.document_search import (
    COUNT,
    NEWEST,
    UNPACKED,
    DocumentMatch,
    DocumentMatches,
    DocumentSearch,
    rank_by,
)
from dataplane.search.postgres.word_filter import WordFilter

MIN_TWO_WORD_MATCHES: Final = 100
"""The number of documents with two query words that suffices in a large index. With fewer, one word is a match."""
LENGTH_PENALTY: Final = 0.4
"""The exponent of the length penalty: 0 ignores a document's length, and 1 divides its rank by its number of words."""

_WEIGHTED_RANK: Final = " + ".join(
    f"%(weight{position})s::float8 * {rank_by(f'group{position}')}" for position in range(len(WEIGHTS))
)
ANY_WORD_RANK: Final = f"({_WEIGHTED_RANK}) / power(length(words), {LENGTH_PENALTY}::float8)"

TERM_FREQUENCIES = statement(
    f"""
    WITH newest AS MATERIALIZED (SELECT {UNPACKED} AS words FROM ({NEWEST} LIMIT %(sampled)s::bigint) found),
    asked AS MATERIALIZED (
        SELECT %(readable)s::text::tsquery && term::tsquery AS query, place
        FROM unnest(%(terms)s::text[]) WITH ORDINALITY AS t (term, place)
    )
    SELECT count(*) FILTER (WHERE ts_match_vq(words, query)), count(*)
    FROM asked CROSS JOIN newest GROUP BY place ORDER BY place
    """
)
"""Counts, for each term, how many of the newest documents contain it and how many were sampled."""


class AnyWordSearch(DocumentSearch):
    """A search with `any_word`.

    Call `search_readable` first, because `search_unchecked` uses the weights that it computes.
    """

    def __init__(self, *arguments: Any, **options: Any) -> None:
        super().__init__(*arguments, **options)
        self._rank = ANY_WORD_RANK
        self._set_weights([int(term.is_stop_word) for term in self._text.terms], 1)

    async def search_readable(self, ranges: KeyRanges) -> DocumentMatches:
        terms, bounds = self._text.terms, self._bounds
        where = self._where(ranges)
        queries = TextArray([term.exact for term in terms])
        frequencies = await self._read(TERM_FREQUENCIES, {**where, "terms": queries}) if ranges else []
        if not frequencies:
            return DocumentMatches([], cut=False)
        sampled = frequencies[0][1]
        # Words such as "what" are rare in some collections, but say nothing about the question.
        counts = [sampled if term.is_stop_word else count for term, (count, _) in zip(terms, frequencies, strict=True)]
        self._set_weights(counts, sampled)
        [(documents,)] = await self._read(COUNT, where)
        kept = rarest_terms(terms, counts, sampled, bounds.ranked / max(1, documents))
        found: dict[str, DocumentMatch] = {}
        is_large = documents >= bounds.judged
        is_common = is_large and min(counts) >= bounds.common
        if is_large and len(kept) > 1:
            self._set_terms(kept)
            self._words.candidates += f" & ({at_least_two([term.anywhere for term in kept])})"
            found = await self._matches_by_key(ranges)
        self._set_terms(kept)
        if len(found) < MIN_TWO_WORD_MATCHES:
            found |= await self._matches_by_key(ranges, of_newest=is_common)
        self.shown = tuple(rarest_terms(terms, counts, sampled, SNIPPET_SHARE))
        return DocumentMatches([*found.values()], is_common or len(found) >= bounds.ranked or len(kept) < len(terms))

    async def _matches_by_key(self, ranges: KeyRanges, *, of_newest: bool = False) -> dict[str, DocumentMatch]:
        return {match.key: match for match in await self._best(self._where(ranges), of_newest=of_newest)}

    def _set_terms(self, terms: Sequence[CompiledTerm]) -> None:
        self._words = WordFilter(self._index, replace(self._text, required=(tuple(terms),)))

    def _set_weights(self, counts: Sequence[int], sampled: int) -> None:
        # Two words with the same stem count once.
        ranked = dict(zip((term.ranked for term in self._text.terms), counts, strict=True))
        for position, group in enumerate(group_by_weight([*ranked], [*ranked.values()], sampled)):
            self._parameters |= {f"group{position}": group.query, f"weight{position}": group.weight}
