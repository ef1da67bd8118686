"""Selects the erasure coding profile (the numbers of data and parity shards) for a new blob.

`LADDER` lists the default profiles, best first. More stores in distinct failure domains allow a better profile. The
profile always has parity if two domains are available, and never has less than the region's configured minimum,
`floor`.
"""

from __future__ import annotations

import re

from dataplane.contracts.storage import ErasureProfile

LADDER: tuple[tuple[int, ErasureProfile], ...] = (
    (12, ErasureProfile(8, 4)),
    (9, ErasureProfile(6, 3)),
    (6, ErasureProfile(4, 2)),
    (4, ErasureProfile(2, 2)),
    (3, ErasureProfile(2, 1)),
    (2, ErasureProfile(1, 1)),
    (1, ErasureProfile(1, 0)),
)
"""The default profiles as (stores needed, profile), best first."""

assert all(needed == profile.shards for needed, profile in LADDER)

MAX_SHARDS = 32
"""The maximum number of shards that the codec supports."""

_PROFILE = re.compile(r"([1-9][0-9]?)\+([0-9]{1,2})")


def parse_profile(text: str) -> ErasureProfile:
    """Parse a profile such as `4+2`. Raises ValueError if it is invalid."""
    match = _PROFILE.fullmatch(text.strip())
    if match is None:
        raise ValueError(f"{text!r} is not an erasure profile: write data+parity, for example 4+2")
    profile = ErasureProfile(int(match[1]), int(match[2]))
    if profile.shards > MAX_SHARDS:
        raise ValueError(f"{text!r} has {profile.shards} shards; at most {MAX_SHARDS} are possible")
    if profile.m == 0 and profile.k > 1:
        raise ValueError(f"{text!r} would lose everything with any one of {profile.k} stores: give it parity")
    return profile


def tolerated_losses(profile: ErasureProfile) -> int:
    """Return the number of shards that can be lost simultaneously without data loss."""
    return profile.m


def candidate_profiles(
    *, floor: ErasureProfile | None = None, wanted: ErasureProfile | None = None
) -> list[ErasureProfile]:
    """Return the profiles that a write may use: the bucket's or region's `wanted` profile, then the ladder.

    Profiles that tolerate fewer losses than `floor` are omitted.
    """
    listed = [profile for _, profile in LADDER]
    if wanted is not None:
        listed = [wanted, *(profile for profile in listed if profile != wanted)]
    return [profile for profile in listed if floor is None or tolerated_losses(profile) >= tolerated_losses(floor)]


def choose_profile(
    domains: int, *, floor: ErasureProfile | None = None, wanted: ErasureProfile | None = None
) -> ErasureProfile | None:
    """Return the best profile for the number of available failure domains, or None if no allowed profile fits."""
    candidates = candidate_profiles(floor=floor, wanted=wanted)
    return next((profile for profile in candidates if profile.shards <= domains), None)
