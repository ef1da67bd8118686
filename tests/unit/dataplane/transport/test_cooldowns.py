"""What failed is left alone for a moment, longer each time, and never for good."""

from __future__ import annotations

from dataplane.transport.cooldowns import INITIAL_SECONDS, MAX_SECONDS, Cooldowns


def cooling_seconds(cooldowns: Cooldowns, now: float) -> float:
    cooldowns.fail("a", now)
    return next(step / 10 for step in range(10_000) if not cooldowns.is_cooling("a", now + step / 10))


def test_it_waits_longer_each_time_up_to_a_bound() -> None:
    cooldowns, now, waits = Cooldowns(), 0.0, []
    for _ in range(8):
        waits.append(cooling_seconds(cooldowns, now))
        now += waits[-1]
    assert waits == [1.0, 2.0, 4.0, 8.0, 16.0, 30.0, 30.0, 30.0]


def test_many_failures_of_one_moment_count_once() -> None:
    cooldowns = Cooldowns()
    for _ in range(100):
        cooldowns.fail("a", 5.0)
    assert not cooldowns.is_cooling("a", 5.0 + INITIAL_SECONDS)


def test_what_works_is_used_again_at_once() -> None:
    cooldowns = Cooldowns()
    for now in (0.0, MAX_SECONDS, 2 * MAX_SECONDS):
        cooldowns.fail("a", now)
    cooldowns.record_success("a")
    assert not cooldowns.is_cooling("a", 2 * MAX_SECONDS)
    assert cooling_seconds(cooldowns, 100.0) == INITIAL_SECONDS
    assert not cooldowns.is_cooling("b", 100.0)
