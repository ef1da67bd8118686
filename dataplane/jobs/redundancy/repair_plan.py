"""Plans the repair of a blob from the state of its shards and stores.

A missing or corrupt shard is rebuilt in place if its store works and has space, and on another store otherwise. A shard
also moves if its store is leaving or has been unavailable for a long time. The destination must hold no shard of the
same blob, since that would add no redundancy. If there is no such store, the shard is left unchanged.
"""

from __future__ import annotations

import enum
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field

from dataplane.contracts.values import BlobRecord, StoreCondition, StoreRecord, StoreState
from dataplane.placement.domains import spread
from dataplane.placement.rendezvous import ranked
from dataplane.shards.inspect import ShardState


class Unmet(enum.StrEnum):
    """The reason why a shard was not repaired. The values are metric labels."""

    TOO_FEW_GOOD = "too_few_good"
    NO_PLACE = "no_place"
    WAITING = "waiting"
    NO_ROOM = "no_room"
    STORE_FAILED = "store_failed"
    UNVERIFIED = "unverified"


@dataclass(slots=True)
class RepairPlan:
    in_place: list[int] = field(default_factory=list)
    moves: dict[int, int] = field(default_factory=dict)
    """The destination store numbers, by shard index."""
    unmet: dict[int, Unmet] = field(default_factory=dict)

    def targets(self, blob: BlobRecord) -> dict[int, int]:
        return {index: blob.stores[index] for index in self.in_place} | self.moves


def plan_repair(
    blob: BlobRecord,
    found: Mapping[int, ShardState],
    conditions: Mapping[int, StoreCondition],
    roomy: Sequence[StoreRecord],
) -> RepairPlan:
    """Return a repair plan. `found` has each shard's state, and `roomy` lists the working stores with enough space."""
    plan = RepairPlan()
    usable = {store.number: store for store in roomy if _takes_shards(conditions.get(store.number))}
    homeless: list[int] = []
    for index, number in enumerate(blob.stores):
        condition = conditions.get(number)
        state = found[index]
        if condition is not None and condition.state is not StoreState.ACTIVE:
            homeless.append(index)
        elif state is ShardState.UNREACHABLE:
            if condition is not None and condition.away:
                homeless.append(index)
            else:
                plan.unmet[index] = Unmet.WAITING
        elif state is not ShardState.GOOD:
            if number in usable:
                plan.in_place.append(index)
            else:
                homeless.append(index)
    # If there are too few destinations, lost shards take priority over those that only need to move.
    homeless.sort(key=lambda index: found[index] is ShardState.GOOD)
    places = _places(blob, homeless, conditions, list(usable.values()))
    plan.moves = {index: store.number for index, store in zip(homeless, places, strict=False)}
    plan.unmet |= dict.fromkeys(homeless[len(places) :], Unmet.NO_PLACE)
    return plan


def has_place(blob: BlobRecord, usable: Collection[int]) -> bool:
    """Return whether any of the `usable` stores holds no shard of the blob."""
    return any(number not in blob.stores for number in usable)


def _takes_shards(condition: StoreCondition | None) -> bool:
    return condition is None or condition.takes_shards


def _places(
    blob: BlobRecord, homeless: Sequence[int], conditions: Mapping[int, StoreCondition], usable: Sequence[StoreRecord]
) -> list[StoreRecord]:
    staying = {number for index, number in enumerate(blob.stores) if index not in homeless}
    taken = [condition.record for number, condition in conditions.items() if number in staying]
    free = [store for store in usable if store.number not in blob.stores]
    return spread(ranked(blob.id.bytes, free), len(homeless), taken)
