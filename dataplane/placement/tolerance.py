"""Describes combinations of failures, and determines which of them a set of shards survives."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from itertools import accumulate

from dataplane.contracts.storage import StoreRecord


@dataclass(frozen=True, slots=True)
class Tolerance:
    """The simultaneous loss of any `nodes` nodes and any `drives` further drives."""

    nodes: int
    drives: int = 0

    def __str__(self) -> str:
        machines = format_count(self.nodes, "machine")
        return f"{machines} and {format_count(self.drives, 'more drive')}" if self.drives else machines

    def is_met(self, spare: int, shards_per_node: Iterable[int]) -> bool:
        """Return whether a blob that can lose `spare` shards survives these failures."""
        return sum(sorted(shards_per_node, reverse=True)[: self.nodes]) + self.drives <= spare


def format_count(count: int, noun: str) -> str:
    return f"{count:,} {noun}{'' if count == 1 else 's'}"


def failures_survived(spare: int, shards_per_domain: Iterable[int]) -> int:
    """Return how many of its fullest failure domains a blob can lose if it can lose `spare` shards."""
    return sum(lost <= spare for lost in accumulate(sorted(shards_per_domain, reverse=True)))


def shards_per_node(holders: Sequence[StoreRecord]) -> list[int]:
    return list(Counter(store.node_id for store in holders).values())


def shards_per_cell(holders: Sequence[StoreRecord]) -> list[int]:
    return list(Counter(store.cell for store in holders).values())
