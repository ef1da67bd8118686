"""What is done about each shard: in place, elsewhere, later, or not at all."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from uuid import UUID

import pytest

from dataplane.contracts.storage import BlobRecord, ErasureProfile, StoreCondition, StoreRecord, StoreState
from dataplane.jobs.redundancy.repair_plan import RepairFailureReason, RepairPlan, has_destination, plan_repair
from dataplane.placement.policy import StripePolicy
from dataplane.shards.maintenance.inspect import ShardState

GOOD, MISSING, CORRUPT, UNREACHABLE = ShardState.GOOD, ShardState.MISSING, ShardState.CORRUPT, ShardState.UNREACHABLE
BLOB = BlobRecord(UUID(int=7), 1000, ErasureProfile(4, 2), 1 << 20, (1, 2, 3, 4, 5, 6), None)
RECORDS = {number: StoreRecord(number, f"store-{number}", "node") for number in range(1, 10)}


def plan(
    states: Sequence[ShardState],
    *,
    stores: int = 6,
    full: Sequence[int] = (),
    away: Sequence[int] = (),
    leaving: Sequence[int] = (),
    read_only: Sequence[int] = (),
    blob: BlobRecord = BLOB,
) -> RepairPlan:
    conditions = {
        number: StoreCondition(
            replace(RECORDS[number], read_only=number in read_only),
            StoreState.LEAVING if number in leaving else StoreState.ACTIVE,
            number in away,
        )
        for number in range(1, stores + 1)
    }
    broken = {blob.stores[i] for i, state in enumerate(states) if state is UNREACHABLE}
    roomy = [RECORDS[n] for n in range(1, stores + 1) if n not in full and n not in broken]
    return plan_repair(blob, dict(enumerate(states)), conditions, roomy, StripePolicy())


def test_a_good_blob_is_left_alone() -> None:
    assert plan([GOOD] * 6, stores=9) == RepairPlan()


def test_missing_and_corrupt_shards_are_rebuilt_in_place() -> None:
    found = plan([GOOD, MISSING, GOOD, CORRUPT, GOOD, GOOD], stores=9)
    assert found == RepairPlan(in_place=[1, 3])
    assert found.targets(BLOB) == {1: 2, 3: 4}


@pytest.mark.parametrize("why", ["full", "read_only"])
def test_a_shard_missing_from_an_unwritable_store_moves_to_another(why: str) -> None:
    found = plan([MISSING, *[GOOD] * 5], stores=7, **{why: [1]})  # type: ignore[arg-type]
    assert found == RepairPlan(moves={0: 7})
    found = plan([MISSING, *[GOOD] * 5], stores=6, **{why: [1]})  # type: ignore[arg-type]
    assert found == RepairPlan(unmet={0: RepairFailureReason.NO_PLACE})


def test_the_plan_waits_for_a_briefly_unreachable_store() -> None:
    assert plan([UNREACHABLE, *[GOOD] * 5], stores=7) == RepairPlan(unmet={0: RepairFailureReason.WAITING})


def test_a_store_is_replaced_after_a_long_outage() -> None:
    assert plan([UNREACHABLE, *[GOOD] * 5], stores=7, away=[1]) == RepairPlan(moves={0: 7})
    assert plan([UNREACHABLE, *[GOOD] * 5], stores=6, away=[1]) == RepairPlan(unmet={0: RepairFailureReason.NO_PLACE})


def test_a_store_that_returns_after_a_long_outage_keeps_its_shards() -> None:
    assert plan([GOOD] * 6, stores=7, away=[1]) == RepairPlan()


def test_intact_shards_move_off_a_leaving_store() -> None:
    assert plan([GOOD] * 6, stores=8, leaving=[3]).moves.keys() == {2}
    assert plan([GOOD] * 6, stores=6, leaving=[3]) == RepairPlan(unmet={2: RepairFailureReason.NO_PLACE})


def test_no_store_gets_two_shards() -> None:
    found = plan([GOOD] * 6, stores=9, leaving=[1, 2, 3])
    assert sorted(found.moves.values()) == [7, 8, 9]


def test_a_lost_shard_takes_priority_over_a_move_for_the_last_free_store() -> None:
    found = plan([GOOD, GOOD, UNREACHABLE, GOOD, GOOD, GOOD], stores=7, leaving=[1], away=[3])
    assert found == RepairPlan(moves={2: 7}, unmet={0: RepairFailureReason.NO_PLACE})


def test_the_plan_waits_for_an_unknown_store() -> None:
    strange = replace(BLOB, stores=(99, 2, 3, 4, 5, 6))
    assert plan([UNREACHABLE, *[GOOD] * 5], stores=7, blob=strange) == RepairPlan(
        unmet={0: RepairFailureReason.WAITING}
    )


def test_a_destination_must_be_a_store_without_a_shard_of_the_blob() -> None:
    assert has_destination(BLOB, [1, 2, 7])
    assert not has_destination(BLOB, [1, 2, 3, 4, 5, 6])
