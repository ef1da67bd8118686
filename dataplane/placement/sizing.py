"""Calculates the usable space of a set of stores, and the time that the rebuild of one takes."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, replace

from dataplane.contracts.storage import ErasureProfile, StoreRecord
from dataplane.placement.policy import StripePolicy
from dataplane.placement.stripe import Topology
from dataplane.placement.survival import Distribution, Survival

MIN_REPAIR_BYTES_PER_SECOND = 64 << 20
"""The rate on each node below which the automatic pace never limits repairs, however busy the clients are."""
DRIVE_BYTES_PER_SECOND = 150_000_000
"""The assumed average sequential rate of a hard drive."""


@dataclass(frozen=True, slots=True)
class Sizing:
    profile: ErasureProfile
    max_shards_per_node: int
    survival: Survival
    raw_bytes: int
    usable_bytes: int
    """The amount of object data that fits with this profile."""

    @property
    def stranded_bytes(self) -> int:
        """The raw space that the profile cannot use, because smaller nodes or stores fill first."""
        stranded = self.raw_bytes - self.usable_bytes * self.profile.shards // self.profile.k
        return stranded if stranded * 1000 > self.raw_bytes else 0


def size_cluster(policy: StripePolicy, capacities: Mapping[int, int]) -> Sizing | None:
    """Return the sizing for the stores' capacities in bytes, by number, or None if the policy allows no writes."""
    stripe, topology = policy.target, policy.topology
    if stripe is None:
        return None
    by_capacity = Topology(replace(store, weight=capacities.get(store.number) or 1) for store in topology.stores)
    distribution = Distribution.of(stripe, topology)
    return Sizing(
        stripe.profile,
        max_shards_per_node=distribution.per_node[0],
        survival=Survival.of([distribution]),
        raw_bytes=sum(int(store.weight) for store in by_capacity.stores),
        usable_bytes=round(stripe.usable_weight(by_capacity)),
    )


def rebuild_seconds(lost_bytes: int, profile: ErasureProfile, nodes: int, bytes_per_second: int) -> float:
    """Return the shortest rebuild under each node's repair limit, which counts k reads, a write and a verification."""
    return lost_bytes * (profile.k + 2) / (bytes_per_second * nodes)


def idle_rebuild_seconds(lost_bytes: int) -> float:
    """Return the time to refill a replaced hard drive without a limit. No other drive reads more than it writes."""
    return lost_bytes / DRIVE_BYTES_PER_SECOND


def usable_weight_after_loss(policy: StripePolicy, losses: Iterable[Collection[StoreRecord]]) -> float:
    """Return the object data that keeps its full protection after the worst of the losses, which may be none."""
    stripe = policy.target
    remainders = (Topology(store for store in policy.stores if store not in lost) for lost in losses)
    return min(stripe.usable_weight(each) if stripe and stripe.fits(each) else 0.0 for each in remainders)
