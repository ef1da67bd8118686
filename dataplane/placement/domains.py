"""Counts failure domains and spreads shards across them.

The domains are drives, nodes and cells (racks or zones). No two shards of a blob share a node if there are enough
nodes, or a cell if there are enough cells. Any surplus is spread as evenly as possible. On a single node, each store is
its own domain.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Sequence

from dataplane.contracts.storage import StoreRecord

SMALLEST_CLUSTER = 3
"""The fewest nodes that keep writing with redundancy when one fails."""


def node_count(stores: Iterable[StoreRecord]) -> int:
    return len({store.node_id for store in stores})


def domain_count(stores: Iterable[StoreRecord]) -> int:
    """Return the number of failure domains, which determines the possible erasure coding profiles.

    The domains are nodes if there are several, and otherwise stores. Cells are not counted, because there are usually
    fewer of them than a good profile has shards. `max_shards_per_cell` gives the cost of losing one.
    """
    listed = list(stores)
    nodes = {store.node_id for store in listed}
    return len(nodes) if len(nodes) > 1 else len({store.id for store in listed})


def max_shards_per_cell(stores: Iterable[StoreRecord], shards: int) -> int:
    """Return the most shards of a blob that one cell (rack or zone) holds, or 0 if there is only one cell.

    This assumes that the shards are spread as evenly as possible, with at most one per node.
    """
    nodes = Counter(cell for cell, _ in {(store.cell, store.node_id) for store in stores})
    if len(nodes) < 2:
        return 0
    level = 0
    while sum(min(level, size) for size in nodes.values()) < min(shards, nodes.total()):
        level += 1
    return level


def spread(ranking: Sequence[StoreRecord], count: int, taken: Sequence[StoreRecord] = ()) -> list[StoreRecord]:
    """Choose `count` stores from `ranking`, minimizing the shards per node and then per cell.

    `taken` are stores that already hold shards of the blob. They are not chosen again, but count toward their nodes and
    cells. Fewer than `count` are returned if there are not enough stores.
    """
    used = {store.id for store in taken}
    on_node = Counter(store.node_id for store in taken)
    in_cell = Counter(store.cell for store in taken)
    left = [store for store in ranking if store.id not in used]
    chosen: list[StoreRecord] = []
    while left and len(chosen) < count:
        # min() is stable, so the ranking breaks ties. Nodes are compared first, so that the nodes of a small cell are
        # not overloaded.
        best = min(left, key=lambda store: (on_node[store.node_id], in_cell[store.cell]))
        left.remove(best)
        on_node[best.node_id] += 1
        in_cell[best.cell] += 1
        chosen.append(best)
    return chosen
