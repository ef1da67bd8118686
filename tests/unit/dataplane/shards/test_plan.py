"""Quorum decisions: told what happened, they say what to do."""

from __future__ import annotations

import pytest

from dataplane.contracts.storage import ErasureProfile
from dataplane.shards.plan import QuorumDecision, ReadPlan, WritePlan


def test_a_write_commits_at_quorum_and_owes_the_rest() -> None:
    plan = WritePlan(ErasureProfile(4, 2))
    for index in range(4):
        plan.ack(index)
        assert plan.verdict is QuorumDecision.WAIT
    plan.ack(5)
    assert plan.verdict is QuorumDecision.COMMIT
    assert plan.owed() == (4,)
    plan.ack(4)
    assert plan.owed() == ()


def test_a_write_that_cannot_reach_quorum_aborts() -> None:
    plan = WritePlan(ErasureProfile(4, 2))
    plan.fail(0)
    assert plan.verdict is QuorumDecision.WAIT
    plan.fail(3)
    assert plan.verdict is QuorumDecision.ABORT


@pytest.mark.parametrize(
    ("profile", "may_fail"),
    [
        (ErasureProfile(1, 0), 0),
        (ErasureProfile(1, 1), 0),
        (ErasureProfile(2, 1), 0),
        (ErasureProfile(2, 2), 1),
        (ErasureProfile(6, 3), 1),
    ],
)
def test_how_many_may_fail(profile: ErasureProfile, may_fail: int) -> None:
    plan = WritePlan(profile)
    for index in range(may_fail):
        plan.fail(index)
    assert plan.verdict is QuorumDecision.WAIT
    plan.fail(may_fail)
    assert plan.verdict is QuorumDecision.ABORT


def test_a_shard_may_fail_after_it_was_durable_not_the_other_way() -> None:
    plan = WritePlan(ErasureProfile(2, 2))
    plan.ack(0)
    plan.fail(0)
    assert plan.durable == 0
    with pytest.raises(ValueError, match="shard 0 failed"):
        plan.ack(0)
    with pytest.raises(ValueError, match="no shard 4"):
        plan.ack(4)


def test_a_read_takes_data_shards_first() -> None:
    plan = ReadPlan(ErasureProfile(4, 2), [5, 4, 3, 2, 1, 0])
    assert plan.wanted() == [3, 2, 1, 0]


def test_a_failed_shard_is_replaced() -> None:
    plan = ReadPlan(ErasureProfile(4, 2), range(6))
    plan.fail(1)
    assert plan.wanted([0, 2, 3]) == [4]
    assert plan.wanted() == [0, 2, 3, 4]
    plan.fail(4)
    assert plan.wanted([0, 2, 3]) == [5]
    assert plan.left == plan.profile.k
    plan.fail(5)
    assert plan.left < plan.profile.k
    assert plan.wanted([0, 2, 3]) == []


def test_enough_good_shards_need_no_more() -> None:
    assert ReadPlan(ErasureProfile(2, 1), range(3)).wanted([0, 2]) == []


def test_shards_that_nobody_holds_are_not_wanted() -> None:
    plan = ReadPlan(ErasureProfile(2, 1), [1])
    assert plan.left < plan.profile.k
    assert plan.wanted() == [1]


def test_a_parity_shard_on_this_node_is_read_before_a_far_data_shard() -> None:
    assert ReadPlan(ErasureProfile(2, 1), [2, 0, 1], remote={0, 1}).wanted() == [2, 0]
    assert ReadPlan(ErasureProfile(2, 1), [1, 0, 2], remote={0, 2}).wanted() == [1, 0]
    assert ReadPlan(ErasureProfile(2, 1), [2, 0, 1], suspect=[2], remote={0, 1}).wanted() == [0, 1]
