"""Placement: even, weighted, stable when stores come and go, spread over nodes."""

from __future__ import annotations

import random
from collections import Counter
from uuid import UUID

import pytest

from dataplane.contracts.storage import BlobRecord, ErasureProfile, StoreCondition, StoreRecord
from dataplane.placement.balance import RebalancePlanner
from dataplane.placement.domains import spread
from dataplane.placement.policy import StripePolicy
from dataplane.placement.rendezvous import rank_stores
from dataplane.placement.stripe import Stripe, Topology

BLOBS = [random.Random(seed).randbytes(16) for seed in range(2000)]


def store(number: int, *, node: str = "", weight: float = 1.0, read_only: bool = False, cell: str = "") -> StoreRecord:
    return StoreRecord(
        number, f"store-{number}", node or f"node-{number}", weight=weight, read_only=read_only, cell=cell
    )


def first_choices(stores: list[StoreRecord]) -> dict[bytes, int]:
    return {blob: rank_stores(blob, stores)[0].number for blob in BLOBS}


def test_the_ranking_is_a_function_of_blob_and_stores() -> None:
    stores = [store(i) for i in range(6)]
    assert rank_stores(BLOBS[0], stores) == rank_stores(BLOBS[0], list(reversed(stores)))


def test_equal_stores_get_equal_shares() -> None:
    counts = Counter(first_choices([store(i) for i in range(5)]).values())
    assert all(340 < count < 460 for count in counts.values()), counts


def test_twice_the_weight_gets_twice_the_blobs() -> None:
    counts = Counter(first_choices([store(0, weight=2.0), store(1), store(2)]).values())
    assert 900 < counts[0] < 1100, counts


def test_a_lost_store_moves_only_its_own() -> None:
    stores = [store(i) for i in range(6)]
    before, after = first_choices(stores), first_choices(stores[:-1])
    assert all(after[blob] == number for blob, number in before.items() if number != 5)


def test_a_new_store_takes_only_what_it_wins() -> None:
    stores = [store(i) for i in range(5)]
    before, after = first_choices(stores), first_choices([*stores, store(5)])
    assert all(after[blob] in (number, 5) for blob, number in before.items())


def test_read_only_and_weightless_stores_take_nothing() -> None:
    stores = [store(0), store(1, read_only=True), store(2, weight=0.0)]
    assert [chosen.number for chosen in rank_stores(BLOBS[0], stores)] == [0]


def test_domains_are_nodes_or_else_stores() -> None:
    assert Topology([]).domains == 0
    assert Topology([store(i, node="only") for i in range(6)]).domains == 6
    assert Topology([store(i, node=f"n{i % 3}") for i in range(6)]).domains == 3


def test_shards_are_spread_over_nodes_first() -> None:
    stores = [store(i, node=f"n{i % 3}") for i in range(9)]
    for blob in BLOBS[:200]:
        chosen = spread(rank_stores(blob, stores), 3)
        assert len({one.node_id for one in chosen}) == 3
        more = spread(rank_stores(blob, stores), 5)
        assert max(Counter(one.node_id for one in more).values()) == 2


def test_replacements_avoid_what_was_taken() -> None:
    stores = [store(i, node=f"n{i // 2}") for i in range(6)]
    ranking = rank_stores(BLOBS[0], stores)
    taken = spread(ranking, 4)
    more = spread(ranking, 3, taken)
    assert len(more) == 2
    assert not {one.id for one in more} & {one.id for one in taken}


def test_spread_keeps_the_ranking_where_it_can() -> None:
    stores = [store(i) for i in range(6)]
    ranking = rank_stores(BLOBS[0], stores)
    assert spread(ranking, 4) == ranking[:4]


def rebalance_targets(blob: BlobRecord, stores: list[StoreRecord]) -> dict[int, int]:
    return RebalancePlanner(StripePolicy(), {each.number: StoreCondition(each) for each in stores}).moves(blob)


@pytest.mark.parametrize("nodes", [1, 8])
def test_equal_stores_keep_the_placement_of_plain_rendezvous_hashing(nodes: int) -> None:
    stores = [store(i, node=f"n{i % nodes}") for i in range(24)]
    assert not any(rebalance_targets(placed(blob, stores), stores) for blob in BLOBS[:200])


def placed(blob: bytes, stores: list[StoreRecord], shards: int = 6) -> BlobRecord:
    numbers = tuple(chosen.number for chosen in spread(rank_stores(blob, stores), shards))
    return BlobRecord(UUID(bytes=blob), 1, ErasureProfile(shards - 2, 2), 1 << 20, numbers, None)


def test_a_blob_is_where_it_was_written_until_a_store_comes() -> None:
    six = [store(i) for i in range(6)]
    seven = [*six, store(6)]
    blobs = [placed(blob, six) for blob in BLOBS]
    assert not any(rebalance_targets(blob, six) for blob in blobs)
    moves = [move for blob in blobs for move in rebalance_targets(blob, seven).items()]
    assert {number for _, number in moves} == {6}
    assert 0.13 < len(moves) / (6 * len(blobs)) < 0.155, "a seventh of all shards"


def test_shards_are_spread_over_nodes_that_come_later() -> None:
    one_node = [store(i, node="a") for i in range(6)]
    grown = [*one_node, *(store(6 + i, node="b") for i in range(6))]
    for blob in (placed(blob, one_node) for blob in BLOBS[:200]):
        moves = rebalance_targets(blob, grown)
        after = [moves.get(index, number) for index, number in enumerate(blob.stores)]
        assert len(set(after)) == 6
        assert sum(number >= 6 for number in after) == 3


def test_a_blob_on_a_store_that_takes_no_shards_is_left_to_repair() -> None:
    seven = [store(i) for i in range(7)]
    blob = placed(BLOBS[0], seven)
    assert rebalance_targets(blob, [each for each in seven if each.number != blob.stores[0]]) == {}


def in_cells(*sizes: int, stores_each: int = 1) -> list[StoreRecord]:
    """Cells of so many nodes."""
    nodes = [(cell, f"{cell}-{node}") for cell, size in enumerate(sizes) for node in range(size)]
    return [
        store(number, node=node, cell=f"cell-{cell}")
        for number, (cell, node) in enumerate(node for node in nodes for _ in range(stores_each))
    ]


@pytest.mark.parametrize(
    ("sizes", "shards", "most"),
    [
        ((6,), 4, 4),
        ((1, 1, 1), 3, 1),
        ((3, 3), 6, 3),
        ((3, 3), 4, 2),
        ((2, 2, 2), 6, 2),
        ((5, 1), 4, 3),
    ],
)
def test_the_fullest_cell_is_as_empty_as_can_be(sizes: tuple[int, ...], shards: int, most: int) -> None:
    stores = in_cells(*sizes, stores_each=2)
    stripe = Stripe.evenly(ErasureProfile(shards - 1, 1), Topology(stores))
    assert stripe is not None
    for blob in BLOBS[:50]:
        chosen = stripe.place(blob, Topology(stores))
        assert max(Counter(one.cell for one in chosen).values()) == most
        assert len({one.node_id for one in chosen}) == shards


def test_shards_are_spread_over_cells_before_nodes_and_over_nodes_before_stores() -> None:
    stores = in_cells(3, 3, 3, stores_each=2)
    for blob in BLOBS[:200]:
        ranking = rank_stores(blob, stores)
        assert len({one.cell for one in spread(ranking, 3)}) == 3
        assert len({one.node_id for one in spread(ranking, 9)}) == 9
        replacement = spread(ranking, 1, spread(ranking, 2))
        assert len({one.cell for one in [*spread(ranking, 2), *replacement]}) == 3
