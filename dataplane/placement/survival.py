"""Computes the failures that stored blobs survive, from the number of their shards on each node."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass
from typing import NamedTuple

from dataplane.placement.stripe import Stripe, Topology
from dataplane.placement.tolerance import Tolerance, failures_survived, format_count


class Distribution(NamedTuple):
    """The worst case for a group of blobs: they can lose `spare` shards, and nodes hold up to `per_node` of them."""

    spare: int
    per_node: tuple[int, ...]
    """The shard counts, in descending order."""

    @classmethod
    def of(cls, stripe: Stripe, topology: Topology) -> Distribution:
        return cls(stripe.profile.m, tuple(sorted(stripe.max_shards_by_node(topology).values(), reverse=True)))

    def after_losing(self, stores_per_node: Iterable[int]) -> Distribution:
        """Return the worst case after some nodes have lost the given numbers of stores."""
        lost = sum(map(min, self.per_node, sorted(stores_per_node, reverse=True), strict=False))
        return Distribution(self.spare - lost, self.per_node)


@dataclass(frozen=True, slots=True)
class Survival:
    """Data survives the loss of `machines` machines together with `more_drives` drives, or of any `drives` drives."""

    machines: int
    more_drives: int
    drives: int

    @classmethod
    def of(cls, distributions: Collection[Distribution]) -> Survival:
        """Return what all of the distributions survive, if each store is a drive and each node is a machine."""
        machines = min(failures_survived(*each) for each in distributions)
        more_drives = min(each.spare - sum(each.per_node[:machines]) for each in distributions)
        return cls(machines, more_drives if machines else 0, max(0, min(each.spare for each in distributions)))

    @classmethod
    def of_copies(cls, machines: int, copies_per_machine: Sequence[int]) -> Survival:
        """Return what full copies on separate drives survive, if the loss of `machines` machines is tolerated."""
        remaining = sum(sorted(copies_per_machine, reverse=True)[machines:])
        return cls(machines, max(0, remaining - 1) if machines else 0, max(0, sum(copies_per_machine) - 1))

    def on_hardware(self, nodes_per_machine: Sequence[int], stores_per_drive: Sequence[int]) -> Survival:
        """Return what is survived for certain if nodes share machines, or stores share drives."""
        machines = failures_survived(self.machines, nodes_per_machine)
        more_drives = failures_survived(self.more_drives, stores_per_drive) if machines else 0
        return Survival(machines, more_drives, max(machines, failures_survived(self.drives, stores_per_drive)))

    def limited_by(self, other: Survival) -> Survival:
        """Return what both survive. A machine that one of them can spare counts as a further drive."""
        machines = min(self.machines, other.machines)
        more_drives = min(each.more_drives + each.machines - machines for each in (self, other)) if machines else 0
        return Survival(machines, more_drives, min(self.drives, other.drives))

    def __str__(self) -> str:
        if not self.drives:
            return "no drive and no machine"
        drives = f"any {format_count(self.drives, 'drive')}"
        if not self.machines:
            return f"{drives} but no machine"
        return f"{drives}{',' if self.more_drives else ''} or {Tolerance(self.machines, self.more_drives)}"
