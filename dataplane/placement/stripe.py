"""Places the shards of a blob on distinct stores, with a cap for each node and cell.

The shards are divided among the cells, each cell's part among its nodes, and each node's part among its stores. Every
step is proportional to weight, as far as the caps allow.
"""

from __future__ import annotations

import math
from collections import Counter, deque
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from functools import cached_property

from dataplane.contracts.storage import ErasureProfile, StoreRecord
from dataplane.placement.rendezvous import draw, draw_all
from dataplane.placement.shares import fair_shares, round_shares


class _Node(list[StoreRecord]):
    @cached_property
    def weight(self) -> float:
        return sum(store.weight for store in self)


_Cell = list[_Node]


class Topology:
    """The stores that accept shards, grouped by cell and node."""

    def __init__(self, stores: Iterable[StoreRecord]) -> None:
        self.stores = [store for store in stores if not store.read_only and store.weight > 0]
        cells: dict[str, dict[str, _Node]] = {}
        for store in self.stores:
            cells.setdefault(store.cell, {}).setdefault(store.node_id, _Node()).append(store)
        self.cells = [list(nodes.values()) for nodes in cells.values()]
        self.nodes = [node for cell in self.cells for node in cell]
        self.domains = len(self.nodes) if len(self.nodes) > 1 else len(self.stores)
        """The number of nodes or, on a single node, of stores."""

    @classmethod
    def cached(cls, stores: list[StoreRecord]) -> Topology:
        """Return a shared topology. The available stores rarely change from one write to the next."""
        for known, topology in tuple(_RECENT_TOPOLOGIES):
            if known == stores:
                return topology
        topology = cls(stores)
        _RECENT_TOPOLOGIES.appendleft((list(stores), topology))
        return topology


_RECENT_TOPOLOGIES: deque[tuple[list[StoreRecord], Topology]] = deque(maxlen=4)


@dataclass(frozen=True, slots=True)
class Stripe:
    """An erasure coding profile, with the maximum number of its shards on one node and in one cell."""

    profile: ErasureProfile
    node_cap: int
    cell_cap: int

    @classmethod
    def evenly(cls, profile: ErasureProfile, topology: Topology) -> Stripe | None:
        """Return the stripe with the lowest caps that fit, or None if there are fewer stores than shards."""
        shards = profile.shards
        if shards > len(topology.stores):
            return None
        node_cap, cell_cap = -(-shards // len(topology.nodes)), -(-shards // len(topology.cells))
        while not cls(profile, node_cap, shards).fits(topology):
            node_cap += 1
        while not (stripe := cls(profile, node_cap, cell_cap)).fits(topology):
            cell_cap += 1
        return stripe

    def fits(self, topology: Topology) -> bool:
        return sum(map(self._cell_limit, topology.cells)) >= self.profile.shards

    def protects_as_well_as(self, other: Stripe) -> bool:
        """Return whether this stripe survives the loss of as many drives, nodes and cells as `other`."""
        parity, other_parity = self.profile.m, other.profile.m
        return parity // self.cell_cap >= other_parity // other.cell_cap and all(
            parity - nodes * self.node_cap >= other_parity - nodes * other.node_cap
            for nodes in range(other_parity // other.node_cap + 1)
        )

    def admits(self, store: StoreRecord, holders: Sequence[StoreRecord]) -> bool:
        """Return whether `store` may take a shard if the others are on `holders`."""
        return (
            sum(each.node_id == store.node_id for each in holders) < self.node_cap
            and sum(each.cell == store.cell for each in holders) < self.cell_cap
        )

    def place(self, key: bytes, topology: Topology) -> list[StoreRecord]:
        """Return the store of each shard. The result depends only on the arguments, and the stripe must fit."""
        draws = draw_all(key, [store.id for store in topology.stores])
        chosen = topology.stores
        if len(chosen) > self.profile.shards:
            chosen = []
            cell_draws = [draw(key, f"cell/{cell[0][0].cell}") for cell in topology.cells]
            for cell, in_cell in zip(
                topology.cells, round_shares(self._cell_shares(topology), cell_draws), strict=True
            ):
                node_draws = [self._node_draw(key, node, draws) for node in cell]
                for node, count in zip(cell, round_shares(self._node_shares(cell, in_cell), node_draws), strict=True):
                    chosen += _pick_stores(node, count, draws)
        return sorted(chosen, key=lambda store: draws[store.id])

    def usable_weight(self, topology: Topology) -> float:
        """Return the amount of object data that fills the first store, in the unit of the weights."""
        return self.profile.k * min(
            store.weight / share
            for cell, in_cell in zip(topology.cells, self._cell_shares(topology), strict=True)
            for node, on_node in zip(cell, self._node_shares(cell, in_cell), strict=True)
            for store, share in zip(node, _store_shares(node, on_node), strict=True)
            if share > 0
        )

    def max_shards_by_node(self, topology: Topology) -> Counter[str]:
        """Return the largest number of shards that `place` gives each node."""
        return Counter(
            {
                node[0].node_id: math.ceil(on_node)
                for cell, in_cell in zip(topology.cells, self._cell_shares(topology), strict=True)
                for node, on_node in zip(cell, self._node_shares(cell, math.ceil(in_cell)), strict=True)
            }
        )

    def _cell_limit(self, cell: _Cell) -> int:
        return min(self.cell_cap, sum(self._node_limits(cell)))

    def _node_limits(self, cell: _Cell) -> list[int]:
        return [min(self.node_cap, len(node)) for node in cell]

    def _cell_shares(self, topology: Topology) -> list[float]:
        weights = [sum(node.weight for node in cell) for cell in topology.cells]
        return fair_shares(self.profile.shards, weights, list(map(self._cell_limit, topology.cells)))

    def _node_shares(self, cell: _Cell, count: float) -> list[float]:
        return fair_shares(count, [node.weight for node in cell], self._node_limits(cell))

    def _node_draw(self, key: bytes, node: _Node, draws: dict[str, float]) -> float:
        if self.node_cap > 1:
            return draw(key, f"node/{node[0].node_id}")
        # Version 0.1 ranked a node by its best store. Doing the same leaves its shards in place on equal nodes.
        return node.weight * min(draws[store.id] / store.weight for store in node)


def _pick_stores(node: _Node, count: int, draws: dict[str, float]) -> list[StoreRecord]:
    if count <= 1:  # This gives the same result faster, and is the usual case in a large cluster.
        return [min(node, key=lambda store: draws[store.id] / store.weight)] if count else []
    picked = round_shares(_store_shares(node, count), [draws[store.id] for store in node])
    return [store for store, is_picked in zip(node, picked, strict=True) if is_picked]


def _store_shares(node: _Node, count: float) -> list[float]:
    return fair_shares(count, [store.weight for store in node], [1] * len(node))
