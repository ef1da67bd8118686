"""Places many blobs on imaginary clusters, and checks the caps, the fill of the drives and the cost of growth."""

from __future__ import annotations

import random
from collections import Counter
from collections.abc import Iterator, Sequence

import pytest

from dataplane.contracts.storage import StoreRecord
from dataplane.placement.policy import StripePolicy
from dataplane.placement.stripe import Topology
from dataplane.placement.survival import Distribution, Survival
from dataplane.placement.tolerance import Tolerance, shards_per_cell, shards_per_node
from tests.support.topologies import cluster

SHARDS_ON_THE_SMALLEST_DRIVE = 5000
"""Chance then accounts for a standard deviation of at most 1.4 %."""


def placements(stores: tuple[StoreRecord, ...], count: int) -> Iterator[list[StoreRecord]]:
    policy = StripePolicy(stores)
    assert policy.target is not None
    for number in range(count):
        holders = policy.target.place(number.to_bytes(16), policy.topology)
        assert policy.goal.is_met(policy.target.profile.m, shards_per_node(holders))
        yield holders


def test_random_clusters_keep_their_caps_and_survive_what_is_reported(seed: str) -> None:
    rng = random.Random(seed)
    for _ in range(150):
        machines = [rng.choices((1, 4, 8, 16, 20), k=rng.randint(1, 24)) for _ in range(rng.randint(2, 16))]
        stores = cluster(*machines, cells=rng.choices(range(rng.randint(1, 4)), k=len(machines)))
        policy = StripePolicy(stores, rng.choice((None, Tolerance(rng.randint(1, 3), rng.randint(0, 2)))))
        available = Topology(rng.sample(stores, rng.randint(len(stores) // 2, len(stores))))
        stripe = next(policy.stripes(available))
        promised = Survival.of([Distribution.of(stripe, available)])
        assert promised.machines or len(available.nodes) == 1
        for _ in range(10):
            holders = stripe.place(rng.randbytes(16), available)
            assert len(set(holders)) == stripe.profile.shards
            assert max(shards_per_node(holders)) <= stripe.node_cap
            assert max(shards_per_cell(holders)) <= stripe.cell_cap
            assert Tolerance(promised.machines, promised.more_drives).is_met(stripe.profile.m, shards_per_node(holders))


@pytest.mark.parametrize(
    "machines",
    [
        pytest.param([12, 12, 12, 4], id="unequal machines"),
        pytest.param([[8, 8, 16, 16, 20, 20]] * 3 + [[12] * 4], id="unequal drives"),
        pytest.param([12] * 6 + [8] * 3 + [4], id="ten unequal machines", marks=pytest.mark.long),
        pytest.param([24] * 16, id="16x24", marks=[pytest.mark.long, pytest.mark.timeout(1800)]),
    ],
)
@pytest.mark.long
def test_drives_fill_within_five_percent_of_their_share(machines: Sequence[int]) -> None:
    stores = cluster(*machines)
    total = sum(store.weight for store in stores)
    blobs = round(SHARDS_ON_THE_SMALLEST_DRIVE * total / min(store.weight for store in stores) / 12)
    held = Counter(store.number for holders in placements(stores, blobs) for store in holders)
    deviation = max(abs(held[store.number] / held.total() * total / store.weight - 1) for store in stores)
    print(f"The largest deviation is {deviation:.1%}.")
    assert deviation < 0.05


@pytest.mark.parametrize(
    "machines", [[4] * 4, [4] * 5, [4] * 6, [12] * 9, [8] * 12, [24] * 16, [12, 12, 12, 4, 8]], ids=str
)
def test_a_new_machine_moves_little_more_than_its_share(machines: Sequence[int]) -> None:
    pairs = zip(placements(cluster(*machines[:-1]), 400), placements(cluster(*machines), 400), strict=True)
    moved = sum(len(set(after) - set(before)) for before, after in pairs) / (400 * 12)
    ratio = moved * sum(machines) / machines[-1]
    print(f"It moves {ratio:.2f} times its share.")
    assert ratio < 1.1
