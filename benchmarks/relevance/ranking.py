"""A textbook BM25 baseline and the nDCG ranking metric."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Collection, Iterable, Mapping, Sequence
from math import log, log2
from typing import Final

SATURATION: Final = 1.2
"""BM25's k1 parameter. Lower values reduce the weight of term frequency."""
LENGTH: Final = 0.75
"""BM25's b parameter, the strength of document length normalization."""


class Bm25:
    def __init__(self, documents: Mapping[str, Sequence[str]]) -> None:
        """Index `documents`, which maps each name to the document's words."""
        self._count = len(documents)
        average = sum(map(len, documents.values())) / self._count
        self._lengths = {name: 1 - LENGTH + LENGTH * len(found) / average for name, found in documents.items()}
        self._places: defaultdict[str, dict[str, int]] = defaultdict(dict)
        for name, found in documents.items():
            for word, times in Counter(found).items():
                self._places[word][name] = times

    def best(self, question: Iterable[str], count: int) -> list[str]:
        """Return the names of the top `count` documents that contain any of the words, best first."""
        scores: defaultdict[str, float] = defaultdict(float)
        for word in set(question):
            having = self._places.get(word, {})
            rarity = log(1 + (self._count - len(having) + 0.5) / (len(having) + 0.5))
            for name, times in having.items():
                scores[name] += rarity * times * (SATURATION + 1) / (times + SATURATION * self._lengths[name])
        return sorted(scores, key=lambda name: (-scores[name], name))[:count]


def ndcg(found: Sequence[str], relevant: Collection[str], count: int = 10) -> float:
    """Return the normalized discounted cumulative gain of the first `count` results. An ideal ranking scores 1."""
    gain = sum(1 / log2(place + 1) for place, name in enumerate(found[:count], 1) if name in relevant)
    return gain / sum(1 / log2(place + 1) for place in range(1, min(count, len(relevant)) + 1))
