"""A rate that is kept exactly, however unevenly tokens are taken."""

from __future__ import annotations

import random

import pytest

from dataplane.runtime.token_bucket import TokenBucket


def test_what_was_saved_goes_at_once_and_more_waits() -> None:
    bucket = TokenBucket(100, 0.0)
    assert bucket.take(100, 0.0) == 0
    assert bucket.take(50, 0.0) == 0.5
    assert bucket.take(0, 0.5) == 0
    assert bucket.take(100, 0.5) == 1.0


def test_no_more_is_saved_than_the_burst() -> None:
    bucket = TokenBucket(100, 0.0, capacity=10)
    assert bucket.take(10, 1000.0) == 0
    assert bucket.take(10, 1000.0) == pytest.approx(0.1)


def test_a_piece_may_be_larger_than_the_bucket() -> None:
    bucket = TokenBucket(10, 0.0)
    assert bucket.take(1010, 0.0) == 100
    assert bucket.take(10, 100.0) == 1.0


def test_a_new_rate_holds_from_then_on() -> None:
    bucket = TokenBucket(10, 0.0, capacity=0)
    assert bucket.take(100, 0.0) == 10
    bucket.set_rate(100, 5.0)
    assert bucket.take(0, 5.0) == 0.5
    assert bucket.per_second == 100


def test_time_that_falls_changes_nothing() -> None:
    bucket = TokenBucket(10, 10.0, capacity=0)
    bucket.take(10, 10.0)
    assert bucket.take(0, 5.0) == 1.0
    assert bucket.take(0, 11.0) == 0.0


@pytest.mark.parametrize("seed", range(5))
def test_over_time_it_is_the_rate(seed: int) -> None:
    chance = random.Random(seed)
    bucket, now, taken = TokenBucket(1000, 0.0), 0.0, 0
    while now < 100:
        piece = chance.randrange(1, 3000)
        taken += piece
        now += bucket.take(piece, now)
    assert taken == pytest.approx(1000 * (now + 1), abs=1)


@pytest.mark.parametrize("rate", [0, -1])
def test_a_rate_is_more_than_nothing(rate: float) -> None:
    with pytest.raises(ValueError, match="more than 0"):
        TokenBucket(rate, 0.0)
    with pytest.raises(ValueError, match="more than 0"):
        TokenBucket(1, 0.0).set_rate(rate, 0.0)


def test_tokens_are_not_given_back() -> None:
    with pytest.raises(ValueError, match="cannot be taken"):
        TokenBucket(1, 0.0).take(-1, 0.0)


def test_the_capacity_is_exact_and_refills_do_not_exceed_it() -> None:
    bucket = TokenBucket(49, 0.0, capacity=1)  # 1 / 49 * 49 is less than 1 in floating point.
    assert [bucket.try_take(1, now) for now in (0, 0, 1000, 1000)] == [True, False, True, False]


def test_credit_can_exceed_the_capacity() -> None:
    bucket = TokenBucket(1, 0.0)
    bucket.credit(5)
    assert [bucket.try_take(1, 10.0) for _ in range(7)] == [True] * 6 + [False]
