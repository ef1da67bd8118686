"""Chooses stores for the missing shards of a blob, so that they share as few nodes and cells as possible."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Sequence

from dataplane.contracts.storage import StoreRecord
from dataplane.placement.stripe import Stripe

SMALLEST_CLUSTER = 3
"""The fewest nodes that keep writing with redundancy when one fails."""


def node_count(stores: Iterable[StoreRecord]) -> int:
    return len({store.node_id for store in stores})


def spread(
    ranking: Sequence[StoreRecord], count: int, taken: Sequence[StoreRecord] = (), stripe: Stripe | None = None
) -> list[StoreRecord]:
    """Choose `count` stores from `ranking`, minimizing the shards per node and then per cell.

    `taken` are stores that already hold shards of the blob. They are not chosen again, but count toward their nodes and
    cells. Fewer than `count` are returned if there are not enough stores. The caps of `stripe` are exceeded only
    if no store is left within them.
    """
    used = {store.id for store in taken}
    on_node = Counter(store.node_id for store in taken)
    in_cell = Counter(store.cell for store in taken)
    left = [store for store in ranking if store.id not in used]
    chosen: list[StoreRecord] = []
    while left and len(chosen) < count:
        # min() is stable, so the ranking breaks ties. Nodes are compared first, so that the nodes of a small cell are
        # not overloaded.
        holders = [*taken, *chosen]
        within_caps = [store for store in left if stripe is None or stripe.admits(store, holders)]
        best = min(within_caps or left, key=lambda store: (on_node[store.node_id], in_cell[store.cell]))
        left.remove(best)
        on_node[best.node_id] += 1
        in_cell[best.cell] += 1
        chosen.append(best)
    return chosen
