"""Determines the shard locations to record for a blob, based on the shards found during a recovery."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import NamedTuple
from uuid import UUID

from dataplane.contracts.storage import StoreRecord
from dataplane.placement.domains import spread
from dataplane.placement.rendezvous import rank_stores


class ShardEncoding(NamedTuple):
    """One set of shards of a blob. Re-encoding gives a blob another one."""

    shards_id: UUID
    k: int
    m: int


class ReportedShard(NamedTuple):
    coding: ShardEncoding
    shard_index: int
    store: int


@dataclass(frozen=True, slots=True)
class RecoveredPlacement:
    coding: ShardEncoding
    stores: tuple[int, ...]
    found: int
    """The number of shards that were found."""
    unchecked: int
    """The number of missing shards that may be on stores that were not scanned."""

    @property
    def is_readable(self) -> bool:
        return self.found >= self.coding.k

    @property
    def is_complete(self) -> bool:
        return self.found == len(self.stores)


def recover_placement(
    coding: ShardEncoding,
    stores: Sequence[int],
    shards: Iterable[ReportedShard],
    *,
    region: Mapping[int, StoreRecord],
    unchecked: Collection[int],
) -> RecoveredPlacement:
    """Choose a blob's erasure coding and the store of each shard, based on the shard files that recovery found.

    `coding` and `stores` come from the metadata snapshot. They are kept unless the shards have moved, or the blob is
    readable in another coding that has more redundant shards.
    """
    places: dict[ShardEncoding, dict[int, list[int]]] = defaultdict(lambda: defaultdict(list))
    for shard in shards:
        places[shard.coding][shard.shard_index].append(shard.store)
    best = coding
    for other in sorted(places):
        spare = len(places[other]) - other.k
        if spare >= 0 and spare > len(places[best]) - best.k:
            best = other
    before = dict(enumerate(stores)) if best == coding else {}
    placed = {
        index: before[index] if before.get(index) in found else min(found) for index, found in places[best].items()
    }
    missing = [index for index in range(best.k + best.m) if index not in placed]
    for index in missing:
        if index in before and before[index] not in placed.values():
            placed[index] = before[index]
    if unplaced := [index for index in missing if index not in placed]:
        placed |= zip(unplaced, _free_stores(best, len(unplaced), list(placed.values()), region), strict=True)
    return RecoveredPlacement(
        best,
        tuple(placed[index] for index in sorted(placed)),
        found=len(placed) - len(missing),
        unchecked=sum(placed[index] in unchecked for index in missing),
    )


def _free_stores(
    coding: ShardEncoding, count: int, used: Sequence[int], region: Mapping[int, StoreRecord]
) -> list[int]:
    """Choose the stores on which repair rebuilds missing shards. Stores are shared only if there are too few."""
    taken = [region[number] for number in used if number in region]
    chosen = [store.number for store in spread(rank_stores(coding.shards_id.bytes, region.values()), count, taken)]
    return [*chosen, *(used[place % len(used)] for place in range(count - len(chosen)))]
