"""Plans the repair of a blob from the state of its shards and stores.

A missing or corrupt shard is rebuilt in place if its store works and has space, and on another store otherwise. A shard
also moves if its store is leaving or has been unavailable for a long time. The destination must hold no shard of the
same blob, since that would add no redundancy. If there is no such store, the shard is left unchanged.

A lost shard may exceed the cap of a node, because it still protects against the loss of a drive. Rebalancing undoes
that later. An intact shard waits for a destination within the cap.
"""

from __future__ import annotations

import enum
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field

from dataplane.contracts.storage import BlobRecord, StoreCondition, StoreRecord, StoreState
from dataplane.placement.domains import spread
from dataplane.placement.policy import StripePolicy
from dataplane.placement.rendezvous import rank_stores
from dataplane.shards.maintenance.inspect import ShardState


class RepairFailureReason(enum.StrEnum):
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
    unmet: dict[int, RepairFailureReason] = field(default_factory=dict)

    def targets(self, blob: BlobRecord) -> dict[int, int]:
        return {index: blob.stores[index] for index in self.in_place} | self.moves


def plan_repair(
    blob: BlobRecord,
    found: Mapping[int, ShardState],
    conditions: Mapping[int, StoreCondition],
    writable: Sequence[StoreRecord],
    policy: StripePolicy,
) -> RepairPlan:
    """Return a repair plan.

    `found` has each shard's state, and `writable` lists the working stores with enough space.
    """
    plan = RepairPlan()
    usable = {store.number: store for store in writable if _accepts_shards(conditions.get(store.number))}
    to_move: list[int] = []
    for index, number in enumerate(blob.stores):
        condition = conditions.get(number)
        state = found[index]
        if condition is not None and condition.state is not StoreState.ACTIVE:
            to_move.append(index)
        elif state is ShardState.UNREACHABLE:
            if condition is not None and condition.away:
                to_move.append(index)
            else:
                plan.unmet[index] = RepairFailureReason.WAITING
        elif state is not ShardState.GOOD:
            if number in usable:
                plan.in_place.append(index)
            else:
                to_move.append(index)
    # If there are too few destinations, lost shards take priority over those that only need to move.
    to_move.sort(key=lambda index: found[index] is ShardState.GOOD)
    if not to_move:
        return plan
    staying = [number for index, number in enumerate(blob.stores) if index not in to_move]
    holders = [conditions[number].record for number in staying if number in conditions]
    ranking = rank_stores(blob.id.bytes, [store for store in usable.values() if store.number not in blob.stores])
    of_class = policy.for_class(blob.storage_class)
    if of_class.drive_type:  # Other drives remain candidates, because redundancy matters more.
        ranking = sorted(ranking, key=lambda store: store.number not in of_class.numbers)
        if of_class.is_wide and of_class.numbers.issuperset(staying) and len(of_class.stores) >= blob.profile.shards:
            policy = of_class
    stripe = policy.stripe_of(blob.profile, policy.topology) if policy.is_wide else None
    for index, store in zip(to_move, spread(ranking, len(to_move), holders, stripe), strict=False):
        if stripe is None or found[index] is not ShardState.GOOD or stripe.admits(store, holders):
            plan.moves[index] = store.number
            holders.append(store)
    plan.unmet |= {index: RepairFailureReason.NO_PLACE for index in to_move if index not in plan.moves}
    return plan


def has_destination(blob: BlobRecord, usable: Collection[int]) -> bool:
    """Return whether any of the `usable` stores holds no shard of the blob."""
    return any(number not in blob.stores for number in usable)


def _accepts_shards(condition: StoreCondition | None) -> bool:
    return condition is None or condition.accepts_shards
