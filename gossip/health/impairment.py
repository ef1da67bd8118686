"""Describes an impaired machine or link, and what follows from it for shards and the database."""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import dataclass
from enum import StrEnum


class Cause(StrEnum):
    BLOCKED = "blocked"
    SLOW = "slow"
    DISTANT = "distant"
    DRIVE = "drive"
    CPU = "cpu"


_EXPLANATIONS = {
    Cause.BLOCKED: "data does not get through. Check the firewalls, the routes and the MTU",
    Cause.SLOW: "transfers take several times longer than between other nodes. Check the link's speed and packet loss",
    Cause.DISTANT: "round trips take several times longer than between other nodes",
    Cause.DRIVE: "the drive of its database hangs or flushes slowly. Check that drive",
    Cause.CPU: "its processes wait for CPU time. Check its other programs, its CPU limit and its memory",
}


@dataclass(frozen=True, slots=True)
class Impairment:
    nodes: tuple[str, ...]
    """The ID of the impaired node, or the IDs at both ends of the impaired link."""
    cause: Cause
    is_recovering: bool = False
    """Whether the measurements are good again, but not yet for long enough."""
    is_accepted: bool = False
    """Whether a distance counts as intended, because it is not new. Writes then use the nodes as usual."""
    names: tuple[str, ...] = ()
    """The names of the `nodes`."""
    is_hung: bool = False
    """Whether the drive has completed no flush for so long that load does not explain it."""

    @property
    def is_link(self) -> bool:
        return len(self.nodes) > 1

    def __str__(self) -> str:
        subject = f"The {'link between' if self.is_link else 'node'} {' and '.join(self.names or self.nodes)}"
        if self.is_recovering:
            return f"{subject} was impaired ({self.cause}). It is avoided until it has worked well for a while."
        state = "distant, which slows down writes" if self.is_accepted else "impaired"
        return f"{subject} is {state}: {_EXPLANATIONS[self.cause]}."


def badly_reached(impairments: Collection[Impairment], node_id: str) -> frozenset[str]:
    """Return the other nodes that are impaired, or to which the node has an impaired link."""
    relevant = (each for each in impairments if not each.is_link or node_id in each.nodes)
    return frozenset(node for each in relevant for node in each.nodes if node != node_id)
