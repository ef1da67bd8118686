"""Combines several rankings into one by reciprocal rank fusion.

Text relevance scores and vector distances cannot be compared, but positions in a ranking can.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable
from typing import Final

SMOOTHING: Final = 60
"""The smoothing constant. The higher it is, the less one first place outweighs two middle places."""


def fuse_rankings(*rankings: Iterable[str]) -> list[str]:
    """Return all keys, best first, with ties ordered by key. A key may occur only once in each ranking."""
    scores: defaultdict[str, float] = defaultdict(float)
    for ranking in rankings:
        for position, key in enumerate(ranking, 1):
            scores[key] += 1 / (SMOOTHING + position)
    return sorted(scores, key=lambda key: (-scores[key], key))
