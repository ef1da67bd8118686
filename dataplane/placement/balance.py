"""Compares a blob's profile and placement with those that it would get if it were written now."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from dataplane.contracts.storage import BlobRecord, ErasureProfile, StoreCondition, StoreRecord, StoreState
from dataplane.placement.domains import SMALLEST_CLUSTER, node_count
from dataplane.placement.policy import StripePolicy
from dataplane.placement.stripe import Stripe, Topology
from dataplane.placement.tolerance import failures_survived, shards_per_cell, shards_per_node


class RebalancePlanner:
    """Decides which blobs to re-encode and which shards to move, for one state of the region's stores."""

    def __init__(self, policy: StripePolicy, conditions: Mapping[int, StoreCondition]) -> None:
        self.policy = policy
        self._conditions = conditions
        self._by_drive_type = {policy.drive_type: self}
        if policy.drive_type:
            conditions = {n: each for n, each in conditions.items() if each.record.drive_type == policy.drive_type}
        self.available = Topology(each.record for each in conditions.values() if each.accepts_shards and not each.away)
        self.numbers = {store.number for store in self.available.stores}
        self._candidates: dict[ErasureProfile | None, list[Stripe]] = {}
        self.leaving = {number for number, each in conditions.items() if each.state is StoreState.LEAVING}
        active = [each.record for each in conditions.values() if each.state is StoreState.ACTIVE]
        self._is_complete = len(active) == len(self.numbers)
        self._is_smallest_cluster = len(active) == node_count(active) == SMALLEST_CLUSTER

    def for_class(self, storage_class: str | None) -> RebalancePlanner:
        """Return the planner for the drives of a storage class."""
        policy = self.policy.for_class(storage_class)
        if policy.drive_type not in self._by_drive_type:
            self._by_drive_type[policy.drive_type] = RebalancePlanner(policy, self._conditions)
        return self._by_drive_type[policy.drive_type]

    def is_on_other_drives(self, blob: BlobRecord) -> bool:
        wanted = self.policy.drive_type
        return bool(wanted) and any(store.drive_type != wanted for store in self._holders(blob.stores))

    def full_stripe(self, wanted: ErasureProfile | None) -> list[Stripe]:
        """Return the stripe that new blobs get while all stores work, or nothing if it does not fit now."""
        best = next(self.policy.stripes(self.policy.topology, floor=self.policy.floor, wanted=wanted), None)
        return [best] if best is not None and best.fits(self.available) else []

    def candidates(self, wanted: ErasureProfile | None = None) -> list[Stripe]:
        """Return the stripes to which blobs may be re-encoded, best first.

        Wide stripes wait until the best one fits, because blobs would otherwise be rewritten again after an outage.
        """
        if wanted not in self._candidates:
            policy = self.policy
            if policy.is_wide:
                self._candidates[wanted] = self.full_stripe(wanted)
            else:
                self._candidates[wanted] = list(policy.stripes(self.available, floor=policy.floor, wanted=wanted))
        return self._candidates[wanted]

    def better_stripes(self, blob: BlobRecord) -> list[Stripe]:
        """Return the stripes that would improve the blob, best first. Only an operator's change reduces its parity."""
        if self.is_on_other_drives(blob):
            return self.full_stripe(blob.wanted_profile)
        candidates, present = self.candidates(blob.wanted_profile), blob.profile
        if not candidates or candidates[0].profile == present:
            return []
        if self._is_stranded(blob):
            return [stripe for stripe in candidates[:1] if stripe.profile.m]
        if self.policy.is_wide:
            return candidates if self._is_improved_by(blob, candidates[0]) else []
        profiles = [stripe.profile for stripe in candidates]
        if present in profiles:
            return [stripe for stripe in candidates[: profiles.index(present)] if stripe.profile.m >= present.m]
        if present.shards > self.available.domains:
            return []  # The blob waits for its stores to return.
        return [
            stripe
            for stripe in candidates
            if stripe.profile.m > present.m or (stripe.profile.m == present.m and stripe is candidates[0])
        ]

    def moves(self, blob: BlobRecord) -> dict[int, int]:
        """Return the destination of each misplaced shard, by index. Unavailable stores are left to repair."""
        stripe = self.policy.stripe_of(blob.profile, self.available)
        if stripe is None or not self.numbers.issuperset(blob.stores):
            return {}
        ideal = [store.number for store in stripe.place(blob.id.bytes, self.available)]
        wanted = [number for number in ideal if number not in blob.stores]
        surplus = [index for index, number in enumerate(blob.stores) if number not in ideal]
        return dict(zip(surplus, wanted, strict=False)) if self.is_as_safe(blob, ideal) else {}

    def is_as_safe(self, blob: BlobRecord, stores: Sequence[int]) -> bool:
        """Return whether the blob would keep its protection on `stores`, which a partial move may not."""
        parity, before, after = blob.profile.m, self._holders(blob.stores), self._holders(stores)
        if max(shards_per_cell(before)) <= parity < max(shards_per_cell(after)):
            return False
        goal, nodes_before, nodes_after = self.policy.goal, shards_per_node(before), shards_per_node(after)
        if self.policy.is_wide and goal.is_met(parity, nodes_before):
            return goal.is_met(parity, nodes_after)
        return failures_survived(parity, nodes_after) >= failures_survived(parity, nodes_before)

    def _is_improved_by(self, blob: BlobRecord, stripe: Stripe) -> bool:
        present, new, goal = blob.profile, stripe.profile, self.policy.goal
        holders = self._holders(blob.stores)
        nodes = failures_survived(present.m, shards_per_node(holders))
        if new.m // stripe.node_cap < min(nodes, goal.nodes):
            return False
        if new.m < present.m:
            # A chosen tolerance outranks parity: on three nodes, 2+4 survives the loss of two and 6+6 does not.
            policy = self.policy
            is_enough = goal.is_met(present.m, shards_per_node(holders)) or policy.meets_goal(
                policy.stripe_of(present, policy.topology)
            )
            return policy.configured is not None and policy.meets_goal(stripe) and not is_enough
        if new.m > present.m or new.k > present.k or new == blob.wanted_profile:
            return True
        # The same parity in more space is worthwhile only for protection that moving shards cannot give. Two nodes
        # are usually waiting for a third.
        if len(self.available.nodes) < SMALLEST_CLUSTER:
            return False
        cell_cap = new.m if stripe.cell_cap <= new.m else present.shards
        is_protected = goal.is_met(present.m, shards_per_node(holders)) and max(shards_per_cell(holders)) <= cell_cap
        return not is_protected and not Stripe(present, stripe.node_cap, cell_cap).fits(self.available)

    def _is_stranded(self, blob: BlobRecord) -> bool:
        """Return whether the blob must get a narrower profile so that a drain can finish."""
        if self.leaving.isdisjoint(blob.stores) or blob.profile == blob.wanted_profile:
            return False
        if self.policy.is_wide:
            stripe = self.policy.stripe_of(blob.profile, self.policy.topology)
            return stripe is None or (
                len(self.available.nodes) >= SMALLEST_CLUSTER and not self.policy.meets_goal(stripe)
            )
        if blob.profile.shards <= len(self.numbers) or not self._is_complete:
            return False
        was_wide = 1 < node_count(self._holders(blob.stores)) < blob.profile.shards
        return was_wide or (self._is_smallest_cluster and blob.profile.shards == SMALLEST_CLUSTER + 1)

    def _holders(self, numbers: Sequence[int]) -> list[StoreRecord]:
        """Return the records of the stores. A store that has only just registered counts as a node of its own."""
        return [
            self._conditions[number].record if number in self._conditions else StoreRecord(number, "", str(number))
            for number in numbers
        ]
