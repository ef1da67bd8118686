"""The stripe that a cluster gets, how it narrows during outages, and which existing blobs follow it."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from dataclasses import replace
from uuid import UUID

import pytest

from dataplane.contracts.storage import BlobRecord, StoreCondition, StoreRecord, StoreState
from dataplane.erasure.profile import parse_profile
from dataplane.jobs.redundancy.repair_plan import plan_repair
from dataplane.placement.balance import RebalancePlanner
from dataplane.placement.policy import StripePolicy
from dataplane.placement.stripe import Topology
from dataplane.placement.survival import Distribution, Survival
from dataplane.placement.tolerance import Tolerance
from dataplane.shards.maintenance.inspect import ShardState
from tests.support.topologies import cluster


def best(policy: StripePolicy, down: Collection[int] = (), wanted: str = "") -> str:
    available = Topology(store for store in policy.stores if store.number not in down)
    stripe = next(policy.stripes(available, floor=policy.floor, wanted=parse_profile(wanted) if wanted else None))
    return f"{stripe.profile}: {Survival.of([Distribution.of(stripe, available)])}"


@pytest.mark.parametrize(
    ("machines", "expected"),
    [
        ([4], "2+2: any 2 drives but no machine"),
        ([12], "8+4: any 4 drives but no machine"),
        ([1] * 4, "2+2: any 2 drives or 2 machines"),
        ([4] * 2, "4+4: any 4 drives or 1 machine"),
        ([2] * 3, "4+2: any 2 drives or 1 machine"),
        ([3] * 3, "6+3: any 3 drives or 1 machine"),
        ([4] * 3, "8+4: any 4 drives or 1 machine"),
        ([4] * 4, "8+4: any 4 drives, or 1 machine and 1 more drive"),
        ([12] * 8, "8+4: any 4 drives or 2 machines"),
        ([24] * 16, "8+4: any 4 drives or 4 machines"),
        ([12, 12, 2], "4+4: any 4 drives or 1 machine"),
        ([[1, 16, 16, 16]] * 3, "6+3: any 3 drives or 1 machine"),
    ],
)
def test_default_stripe(machines: list[int], expected: str) -> None:
    assert best(StripePolicy(cluster(*machines))) == expected


@pytest.mark.parametrize(("down", "profile"), [((1,), "7+4"), ((1, 2, 3, 4), "4+4"), ((1, 2, 3, 4, 5), "3+4")])
def test_an_outage_narrows_the_stripe_and_keeps_its_protection(down: tuple[int, ...], profile: str) -> None:
    assert best(StripePolicy(cluster(4, 4, 4)), down) == f"{profile}: any 4 drives or 1 machine"


def test_the_profile_follows_the_tolerance_the_minimum_and_the_layout() -> None:
    three, four = StripePolicy(cluster(4, 4, 4)), StripePolicy(cluster(4, 4, 4, 4))
    assert best(replace(three, configured=Tolerance(1, 2))) == "6+6: any 6 drives, or 1 machine and 2 more drives"
    assert best(replace(four, configured=Tolerance(2))) == "4+4: any 4 drives or 2 machines"
    assert best(replace(four, floor=parse_profile("2+2"))) == "4+4: any 4 drives or 2 machines"
    assert best(three, wanted="1+2") == "1+2: any 2 drives or 2 machines"
    assert best(three, wanted="10+2").startswith("8+4"), "10+2 would not survive a machine"
    assert best(StripePolicy(cluster(4, 4, 4, 4, cells=[0, 0, 1, 1]))).startswith("4+4")


def blob_on(profile: str, numbers: Sequence[int]) -> BlobRecord:
    return BlobRecord(UUID(int=1), 1, parse_profile(profile), 1 << 20, tuple(numbers), None)


def conditions_of(
    stores: Sequence[StoreRecord], away: Collection[int] = (), leaving: Collection[int] = ()
) -> dict[int, StoreCondition]:
    return {
        each.number: StoreCondition(
            each, StoreState.LEAVING if each.number in leaving else StoreState.ACTIVE, each.number in away
        )
        for each in stores
    }


def recoded(
    blob: BlobRecord,
    stores: Sequence[StoreRecord],
    *,
    away: Collection[int] = (),
    leaving: Collection[int] = (),
    tolerance: Tolerance | None = None,
) -> list[str]:
    policy = StripePolicy(tuple(store for store in stores if store.number not in leaving), tolerance)
    return [
        str(each.profile)
        for each in RebalancePlanner(policy, conditions_of(stores, away, leaving)).better_stripes(blob)
    ]


def test_narrow_blobs_are_widened_when_all_stores_are_back() -> None:
    for blob in (blob_on("2+1", (1, 5, 9)), blob_on("4+4", range(1, 9)), blob_on("7+4", range(1, 12))):
        assert recoded(blob, cluster(4, 4, 4)) == ["8+4"]
        assert recoded(blob, cluster(4, 4, 4), away=[12]) == []


def test_outages_and_lower_settings_rewrite_nothing() -> None:
    stores, wide = cluster(4, 4, 4), blob_on("8+4", range(1, 13))
    assert recoded(wide, stores, away=range(1, 5)) == []
    assert recoded(wide, [replace(stores[0], read_only=True), *stores[1:]]) == []
    assert recoded(blob_on("6+6", range(1, 13)), stores, tolerance=Tolerance(1)) == []


def test_a_higher_tolerance_or_a_drain_narrows_blobs_that_moves_cannot_help() -> None:
    assert recoded(blob_on("8+4", range(1, 13)), cluster(4, 4, 4, 4), tolerance=Tolerance(2)) == ["4+4"]
    assert recoded(blob_on("6+6", range(1, 13)), cluster(4, 4, 4), tolerance=Tolerance(2)) == ["2+4"]
    assert recoded(blob_on("5+3", range(1, 9)), cluster(2, 2, 2, 2), leaving=(7, 8)) == ["4+2"]
    assert recoded(blob_on("8+4", range(1, 13)), cluster(4, 4, 4), leaving=range(1, 5)) == ["4+4"]
    assert recoded(blob_on("4+4", range(1, 9)), cluster(4, 4), leaving=range(1, 5)) == ["2+2"]


def test_half_of_an_exchange_between_machines_is_not_safe() -> None:
    stores, blob = cluster(5, 5, 5), blob_on("8+4", (1, 2, 3, 4, 6, 7, 8, 9, 11, 12, 13, 14))
    planner = RebalancePlanner(StripePolicy(stores), conditions_of(stores))
    assert planner.is_as_safe(blob, blob.stores_after({0: 10, 4: 5}))
    assert not planner.is_as_safe(blob, blob.stores_after({0: 10}))


def test_repair_exceeds_the_cap_only_for_a_lost_shard() -> None:
    stores, blob = cluster(5, 5, 5), blob_on("8+4", (1, 2, 3, 4, 6, 7, 8, 9, 11, 12, 13, 14))
    conditions, policy = conditions_of(stores, leaving=[1]), StripePolicy(stores[1:])
    intact = dict.fromkeys(range(12), ShardState.GOOD)
    assert plan_repair(blob, intact, conditions, stores, policy).moves == {0: 5}
    assert plan_repair(blob, intact, conditions, stores[5:10], policy).moves == {}
    assert plan_repair(blob, intact | {0: ShardState.MISSING}, conditions, stores[5:10], policy).moves == {0: 10}


def test_repair_keeps_the_cap_of_a_cell() -> None:
    stores, blob = cluster(5, 3, 3, 5, cells=[0, 1, 1, 2]), blob_on("8+4", (1, 2, 3, 4, 6, 7, 9, 10, 12, 13, 14, 15))
    found = dict.fromkeys(range(12), ShardState.GOOD) | {0: ShardState.UNREACHABLE}
    assert plan_repair(blob, found, conditions_of(stores, away=[1]), stores[1:], StripePolicy(stores)).moves == {0: 5}
