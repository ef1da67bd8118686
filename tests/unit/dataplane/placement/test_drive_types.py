"""A storage class uses the drives of its type, but never at the cost of protection."""

from __future__ import annotations

from dataclasses import replace
from types import SimpleNamespace
from typing import Any
from uuid import UUID

import pytest

from dataplane.contracts.storage import BlobRecord, StoreCondition, StoreRecord
from dataplane.jobs.redundancy.repair_plan import plan_repair
from dataplane.placement.balance import RebalancePlanner
from dataplane.placement.policy import StripePolicy
from dataplane.shards.maintenance.inspect import ShardState
from dataplane.shards.writing.store_selection import WriteSettings, choose_stores


def policy_of(*nodes: str) -> StripePolicy:
    """Each node is a letter for each of its drives: s for an SSD, and h for an HDD."""
    drives = [(f"node{index}", letter) for index, node in enumerate(nodes) for letter in node]
    stores = [
        StoreRecord(number, f"store{number}", node, drive_type="ssd" if letter == "s" else "hdd")
        for number, (node, letter) in enumerate(drives)
    ]
    return StripePolicy(tuple(stores), class_drives=(("STANDARD", "ssd"), ("GLACIER", "hdd")))


def blob_on(policy: StripePolicy, number: int = 1) -> BlobRecord:
    assert policy.target is not None
    stores = policy.target.place(UUID(int=number).bytes, policy.topology)
    return BlobRecord(UUID(int=number), 1, policy.target.profile, 1 << 20, tuple(each.number for each in stores), None)


@pytest.mark.parametrize(
    ("nodes", "is_limited"),
    [
        (["sshh"], True),
        (["shhh"], False),
        (["hhhh"], False),
        (["shh"] * 3, True),
        (["ssss", "hh", "hh"], False),
        (["sh"] * 3 + ["hh"] * 3, False),
    ],
)
def test_a_class_needs_drives_that_survive_what_the_cluster_does(nodes: list[str], is_limited: bool) -> None:
    policy = policy_of(*nodes)
    assert bool(policy.for_class(None).drive_type) == is_limited
    assert policy.for_class("STANDARD_IA") is policy


@pytest.mark.parametrize(("full", "types"), [((), {"ssd"}), ((0,), {"ssd"}), ((0, 3), {"ssd", "hdd"})])
async def test_writes_use_other_drives_only_when_those_of_the_class_are_full(
    full: tuple[int, ...], types: set[str]
) -> None:
    policy = policy_of("shh", "shh", "shh")

    async def writable(size: int, **_: Any) -> list[StoreRecord]:
        return [store for store in policy.stores if not size or store.number not in full]

    transport: Any = SimpleNamespace(policy=policy, writable=writable, spans_nodes=True, impaired_nodes=())
    topology, stripe = await choose_stores(transport, 1000, WriteSettings())
    assert {store.drive_type for store in topology.stores} == types and policy.meets_goal(stripe)


def test_rebalancing_moves_blobs_to_their_drives_and_leaves_them_there() -> None:
    policy = policy_of(*["sshhhh"] * 3)
    conditions = {store.number: StoreCondition(store) for store in policy.stores}
    ssds, planner = policy.for_class(None), RebalancePlanner(policy, conditions).for_class(None)
    assert planner.better_stripes(blob_on(policy)) == [ssds.target] and planner.numbers == ssds.numbers
    assert not planner.better_stripes(blob_on(ssds)) and not planner.moves(blob_on(ssds))
    conditions[0] = replace(conditions[0], away=True)
    assert not RebalancePlanner(policy, conditions).for_class(None).better_stripes(blob_on(policy))


@pytest.mark.parametrize(("node", "drive_type"), [("ssssshhhh", "ssd"), ("shhhh", "hdd")])
def test_repair_prefers_the_drives_of_the_class(node: str, drive_type: str) -> None:
    policy = policy_of(*[node] * 3)
    for number in range(10):
        blob = blob_on(policy.for_class(None), number)
        lost = policy.stores[blob.stores[0]]
        conditions = {store.number: StoreCondition(store, away=store is lost) for store in policy.stores}
        found = dict.fromkeys(range(len(blob.stores)), ShardState.GOOD) | {0: ShardState.UNREACHABLE}
        plan = plan_repair(blob, found, conditions, [each for each in policy.stores if each is not lost], policy)
        chosen = policy.stores[plan.moves[0]]
        assert (chosen.drive_type, chosen.node_id) == (drive_type, lost.node_id)
