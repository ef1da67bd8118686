"""Tests the delays of the exponential backoff."""

from __future__ import annotations

import pytest

from anvil.s3.backoff import Backoff

BACKOFF = Backoff(first_seconds=1.0, factor=3.0, max_seconds=20.0)


def test_delays_grow_up_to_the_maximum() -> None:
    assert [BACKOFF.delay_seconds(attempts) for attempts in (1, 2, 3, 4, 5)] == [1, 3, 9, 20, 20]
    assert [BACKOFF.next_seconds(previous) for previous in (0, 1, 3, 9, 20)] == [1, 3, 9, 20, 20]


def test_huge_attempt_counts_do_not_overflow() -> None:
    assert BACKOFF.delay_seconds(1025) == BACKOFF.delay_seconds(10**400) == 20


def test_jitter_shortens_a_delay_by_at_most_a_quarter() -> None:
    assert BACKOFF.delay_seconds(4, 0.999) == pytest.approx(15, abs=0.01)


@pytest.mark.parametrize(("attempts", "chance"), [(0, 0.0), (1, 1.0), (1, -0.1)])
def test_invalid_arguments_are_rejected(attempts: int, chance: float) -> None:
    with pytest.raises(ValueError, match="must be"):
        BACKOFF.delay_seconds(attempts, chance)
