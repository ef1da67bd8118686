"""Rebuilds data shards with MinIO's Reed-Solomon code.

Shard number `n` holds the value at `n` of a polynomial over GF(2^8), so any `k` shards give the others by Lagrange
interpolation. pyeclib cannot be used, because it decodes only fragments that have its own header.
"""

from __future__ import annotations

from collections.abc import Mapping
from functools import cache, lru_cache
from itertools import accumulate
from typing import Final

_POWERS: Final = tuple(accumulate(range(254), lambda value, _: value << 1 ^ (0x11D if value & 0x80 else 0), initial=1))
_LOGARITHMS: Final = {value: exponent for exponent, value in enumerate(_POWERS)}


def join_shards(shards: Mapping[int, bytes]) -> bytes:
    """Return the padded data, given exactly `k` shards of equal length by their numbers, which start at 0."""
    return b"".join(shards[number] if number in shards else _rebuild(shards, number) for number in range(len(shards)))


def _rebuild(shards: Mapping[int, bytes], wanted: int) -> bytes:
    total = 0
    for shard, table in zip(shards.values(), _tables(tuple(shards), wanted), strict=True):
        total ^= int.from_bytes(shard.translate(table), "little")
    return total.to_bytes(len(shard), "little")


@lru_cache(maxsize=1024)
def _tables(known: tuple[int, ...], wanted: int) -> list[bytes]:
    """Return the multiplication table for the coefficient of each known shard."""
    exponents = (
        sum(_LOGARITHMS[wanted ^ other] - _LOGARITHMS[number ^ other] for other in known if other != number)
        for number in known
    )
    return [_multiplication_table(exponent % 255) for exponent in exponents]


@cache
def _multiplication_table(exponent: int) -> bytes:
    return bytes([0, *(_POWERS[(_LOGARITHMS[value] + exponent) % 255] for value in range(1, 256))])
