"""Weights the words of a query by inverse document frequency.

A natural-language question contains words that nearly all documents have. In a search for any word, the rare words
select the documents, and count more in the ranking.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Final, NamedTuple

WEIGHTS: Final = (
    (0.002, 6.9), (0.005, 5.8), (0.0125, 4.8), (0.03, 3.9), (0.08, 3.0), (0.2, 2.1), (0.5, 1.1), (1.0, 0.35),
)  # fmt: skip
"""Pairs of a maximum share of documents and the weight of words that occur in that share.

The weight is the logarithm of a word's rarity, in steps. PostgreSQL therefore ranks a document at most eight times,
however many words there are, and a few new documents do not change the order.
"""
SNIPPET_SHARE: Final = 0.4
"""The share of documents that the words chosen for snippets may match together. It excludes very common words."""
_WORD: Final = re.compile(r"'[^']+'")


class WeightGroup(NamedTuple):
    """A group of query words with the same weight."""

    query: str
    """A PostgreSQL tsquery that matches any of the words."""
    weight: float


def weight_of(count: int, sampled: int) -> float:
    """Return the weight of a word that occurs in `count` of the `sampled` documents."""
    return WEIGHTS[_step_of(count, sampled)][1]


def _step_of(count: int, sampled: int) -> int:
    share = (count + 0.5) / (sampled + 1)
    return next(index for index, (max_share, _) in enumerate(WEIGHTS) if share <= max_share)


def group_by_weight(terms: Sequence[str], counts: Sequence[int], sampled: int) -> list[WeightGroup]:
    """Group the terms by the frequency bands in `WEIGHTS`. `counts` has the number of sampled documents per term."""
    found: list[list[str]] = [[] for _ in WEIGHTS]
    for term, count in zip(terms, counts, strict=True):
        found[_step_of(count, sampled)].append(term)
    groups = []
    for queries, (_, weight) in zip(found, WEIGHTS, strict=True):
        query = _any_of(queries)
        groups.append(
            WeightGroup(query, weight * len({*_WORD.findall(query)}))
        )  # PostgreSQL divides by the word count.
    return groups


def rarest_terms[Term](terms: Sequence[Term], counts: Sequence[int], sampled: int, share: float) -> list[Term]:
    """Return the rarest terms that together match about `share` of the documents, and at least one term."""
    selected: list[Term] = []
    unmatched = 1.0
    for count, term in sorted(zip(counts, terms, strict=True), key=lambda each: each[0]):
        unmatched *= 1 - count / sampled
        if selected and 1 - unmatched > share:
            break
        selected.append(term)
    return selected


def _any_of(terms: Sequence[str]) -> str:
    """Return a tsquery that matches any of the terms."""
    return " | ".join(terms)


def at_least_two(terms: Sequence[str]) -> str:
    """Return a tsquery for documents with at least two of the terms."""
    half = len(terms) // 2
    parts = [part for part in (terms[:half], terms[half:]) if len(part) > 1]
    return _any_of([f"({_any_of(terms[:half])}) & ({_any_of(terms[half:])})", *map(at_least_two, parts)])
