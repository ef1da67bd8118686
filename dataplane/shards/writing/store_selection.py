"""Chooses the erasure coding profile and candidate stores for a new blob, by availability and free space."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from dataplane.contracts.storage import ErasureProfile, StoreRecord
from dataplane.erasure.profile import candidate_profiles
from dataplane.erasure.stripes import StripeLayout
from dataplane.errors import QuorumNotReached, StorageFull
from dataplane.placement.domains import domain_count, max_shards_per_cell, node_count
from dataplane.transport.base import ShardTransport


@dataclass(frozen=True, slots=True)
class WriteSettings:
    """The settings for writing blobs."""

    segment_bytes: int = 1 << 20
    wanted_profile: ErasureProfile | None = None
    """The region's configured erasure coding profile, or None to choose one from the profile ladder."""
    floor_profile: ErasureProfile | None = None
    """The minimum profile. Writes that would tolerate fewer lost shards are rejected."""
    max_bytes_in_flight: int = 48 << 20
    """The process-wide memory limit for segments being written, including their encrypted and encoded copies."""
    max_batched_bytes: int = 36 << 20
    """The additional limit for segments that are held back to be sent with a later one. Nobody waits for it."""
    straggler_grace_seconds: float = 1.0
    """The time to wait for the remaining shards once the quorum is reached, for each segment of a batch."""


async def choose_stores(
    transport: ShardTransport, size: int | None, settings: WriteSettings, wanted: ErasureProfile | None = None
) -> tuple[list[StoreRecord], ErasureProfile]:
    """Return the eligible stores and the profile for a blob of `size` bytes, which is None if unknown.

    The result is the best profile for which enough stores are available and have space. The bucket's profile `wanted`
    takes precedence over the region's. With two or more failure domains, a profile without parity is used only if it is
    requested. Raises `StorageFull` or `QuorumNotReached`.
    """
    live = await transport.writable(0)
    floor = settings.floor_profile
    # In a cluster, the minimum redundancy refers to nodes, so the drives of one node cannot satisfy it.
    needed_nodes = floor.m + 1 if floor is not None and floor.m and transport.spans_nodes else 0
    if needed_nodes and (nodes := node_count(live)) < needed_nodes:
        raise QuorumNotReached(
            nodes,
            needed_nodes,
            f"MIN_PROFILE is {floor} and only {nodes} of the nodes can store shards; bring nodes back or lower it",
        )
    profiles = supported_profiles(live, floor=floor, wanted=wanted or settings.wanted_profile)
    for profile in profiles:
        with_space = await transport.writable(shard_bytes(size, profile, settings))
        if domain_count(with_space) >= profile.shards and (not needed_nodes or node_count(with_space) > 1):
            return with_space, profile
    if profiles:
        raise StorageFull(settings.segment_bytes if size is None else size)
    raise _too_few_stores(live, floor)


def supported_profiles(
    stores: Sequence[StoreRecord], *, floor: ErasureProfile | None = None, wanted: ErasureProfile | None = None
) -> list[ErasureProfile]:
    """Return the profiles that these stores can support, best first.

    If the nodes span several cells, profiles that survive the loss of any one cell come first. With two cells of three
    nodes each, 2+2 does and 4+2 does not. The explicitly configured profile `wanted` is exempt from this rule.
    """
    domains = domain_count(stores)
    fitting = [
        profile
        for profile in candidate_profiles(floor=floor, wanted=wanted)
        if profile.shards <= domains and (profile.m > 0 or domains == 1 or profile == wanted)
    ]
    return sorted(
        fitting, key=lambda profile: profile != wanted and max_shards_per_cell(stores, profile.shards) > profile.m
    )


def better_profiles(present: ErasureProfile, fitting: Sequence[ErasureProfile], domains: int) -> list[ErasureProfile]:
    """Return the profiles to which a blob may be re-encoded from `present`, best first, or [] to leave it as is.

    `fitting` is the result of `supported_profiles` for a new blob. Re-encoding never reduces parity. If there are
    currently too few failure domains for `present`, the blob waits for them to return.
    """
    if present in fitting:
        return [profile for profile in fitting[: fitting.index(present)] if profile.m >= present.m]
    if present.shards > domains:
        return []
    return [profile for profile in fitting if profile.m > present.m or (profile.m, profile) == (present.m, fitting[0])]


def shard_bytes(size: int | None, profile: ErasureProfile, settings: WriteSettings) -> int:
    """Return the length of each shard file of a blob. If `size` is None, assume one segment."""
    plain = settings.segment_bytes if size is None else size
    return StripeLayout(plain, settings.segment_bytes, profile, sealed=True).shard_bytes


def _too_few_stores(stores: Sequence[StoreRecord], floor: ErasureProfile | None) -> QuorumNotReached:
    if floor is None:
        return QuorumNotReached(0, 1, "no store of this node is available; the log has the reason for each")
    return QuorumNotReached(
        len(stores),
        floor.shards,
        f"MIN_PROFILE is {floor} and {len(stores)} stores are available; bring stores back or lower it",
    )
