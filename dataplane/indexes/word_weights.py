"""How much each word of a question tells, by how many documents have it. Pure.

A question as people ask it has words that nearly all documents have. Where one word is enough, the rare ones find the
documents, and they count more in the order of the hits (inverse document frequency).
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Final, NamedTuple, TypeVar

Term = TypeVar("Term")

WEIGHTS: Final = (
    (0.002, 6.9), (0.005, 5.8), (0.0125, 4.8), (0.03, 3.9), (0.08, 3.0), (0.2, 2.1), (0.5, 1.1), (1.0, 0.35),
)  # fmt: skip
"""Of words that up to such a share of the documents have: the logarithm of how rare they are, in steps. So PostgreSQL
ranks a document eight times at most, however many words there are, and a few new documents do not change the order."""
SHOWN: Final = 0.4
"""Snippets show words that so many documents have together, not those that nearly all have."""
_WORD: Final = re.compile(r"'[^']+'")


class Group(NamedTuple):
    """Words that weigh the same."""

    query: str
    """As PostgreSQL's tsquery."""
    weight: float


def weight_of(count: int, sampled: int) -> float:
    """Of a word that so many of the sampled documents have."""
    return WEIGHTS[_step_of(count, sampled)][1]


def _step_of(count: int, sampled: int) -> int:
    share = (count + 0.5) / (sampled + 1)
    return next(place for place, (most, _) in enumerate(WEIGHTS) if share <= most)


def groups_of(terms: Sequence[str], counts: Sequence[int], sampled: int) -> list[Group]:
    """One for each of `WEIGHTS`. `counts`: how many of the sampled documents have each of the terms."""
    found: list[list[str]] = [[] for _ in WEIGHTS]
    for term, count in zip(terms, counts, strict=True):
        found[_step_of(count, sampled)].append(term)
    groups = []
    for queries, (_, weight) in zip(found, WEIGHTS, strict=True):
        query = _any_of(queries)
        groups.append(Group(query, weight * len({*_WORD.findall(query)})))  # PostgreSQL divides by their number
    return groups


def telling(terms: Sequence[Term], counts: Sequence[int], sampled: int, share: float) -> list[Term]:
    """The rarest terms: those that together find about this share of the documents, but at least one."""
    kept: list[Term] = []
    without = 1.0
    for count, term in sorted(zip(counts, terms, strict=True), key=lambda each: each[0]):
        without *= 1 - count / sampled
        if kept and 1 - without > share:
            break
        kept.append(term)
    return kept


def _any_of(terms: Sequence[str]) -> str:
    """As a tsquery."""
    return " | ".join(terms)


def two_of(terms: Sequence[str]) -> str:
    """Return a tsquery for documents with at least two of the terms."""
    half = len(terms) // 2
    parts = [part for part in (terms[:half], terms[half:]) if len(part) > 1]
    return _any_of([f"({_any_of(terms[:half])}) & ({_any_of(terms[half:])})", *map(two_of, parts)])
