"""Divides a number of shards among cells, nodes or stores in proportion to their weights."""

from __future__ import annotations

import math
from collections.abc import Sequence

_EPSILON = 1e-9


def fair_shares(count: float, weights: Sequence[float], limits: Sequence[int]) -> list[float]:
    """Return each member's average part of `count`. What exceeds a member's limit goes to the others."""
    shares = [0.0] * len(weights)
    order = sorted(range(len(weights)), key=lambda index: limits[index] / weights[index])
    ordered_weights = [weights[index] for index in order]
    for position, index in enumerate(order):
        share = min(limits[index], count * weights[index] / sum(ordered_weights[position:]))
        shares[index] = round(share) if abs(share - round(share)) < _EPSILON else share
        count -= share
    return shares


def round_shares(shares: Sequence[float], draws: Sequence[float]) -> list[int]:
    """Round each share up or down so that the sum is kept, and each result equals its share on average.

    `draws` are independent exponential variates. The members to round up are picked one by one with the probabilities
    of Brewer's sampling method, in a race that uses up their draws. A small change of the shares therefore changes few
    results, and with equal shares the lowest draws win, as in rendezvous hashing.
    """
    counts = [math.floor(share) for share in shares]
    fractions = {index: share % 1 for index, share in enumerate(shares) if share % 1}
    remaining = list(draws)
    for picks in range(round(sum(fractions.values())), 0, -1):
        total = sum(fractions.values())
        rates = {index: part * (total - part) / (total - part * picks) for index, part in fractions.items()}
        elapsed, winner = min((remaining[index] / rate, index) for index, rate in rates.items())
        for index, rate in rates.items():
            remaining[index] -= elapsed * rate
        counts[winner] += 1
        del fractions[winner]
    return counts
