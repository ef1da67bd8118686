"""Compares the current placement of a blob's shards with the one it would get if it were written now.

With rendezvous hashing, a new store takes over its share of the shards and no others move. Removing a store does not
move the shards of other stores.
"""

from __future__ import annotations

from collections.abc import Sequence

from dataplane.contracts.storage import BlobRecord, StoreRecord
from dataplane.placement.domains import spread
from dataplane.placement.rendezvous import rank_stores


def rebalance_targets(blob: BlobRecord, stores: Sequence[StoreRecord]) -> dict[int, int]:
    """Return the target store number for each misplaced shard, by shard index.

    `stores` are all stores that accept shards. The result is empty if one of the blob's stores is not among them,
    because that calls for repair instead of rebalancing.
    """
    numbers = {store.number for store in stores}
    if not numbers.issuperset(blob.stores):
        return {}
    ideal = [store.number for store in spread(rank_stores(blob.id.bytes, stores), len(blob.stores))]
    wanted = [number for number in ideal if number not in blob.stores]
    surplus = [index for index, number in enumerate(blob.stores) if number not in ideal]
    return dict(zip(surplus, wanted, strict=False))
