"""What failed is left alone for a moment, longer each time, and never for good."""

from __future__ import annotations

from dataplane.runtime.circuit_breaker import INITIAL_SECONDS, MAX_SECONDS, CircuitBreaker


def cooling_seconds(breaker: CircuitBreaker, now: float) -> float:
    breaker.record_failure("a", now)
    return next(step / 10 for step in range(10_000) if not breaker.is_open("a", now + step / 10))


def test_it_waits_longer_each_time_up_to_a_bound() -> None:
    breaker, now, waits = CircuitBreaker(), 0.0, []
    for _ in range(8):
        waits.append(cooling_seconds(breaker, now))
        now += waits[-1]
    assert waits == [1.0, 2.0, 4.0, 8.0, 16.0, 30.0, 30.0, 30.0]


def test_many_failures_of_one_moment_count_once() -> None:
    breaker = CircuitBreaker()
    for _ in range(100):
        breaker.record_failure("a", 5.0)
    assert not breaker.is_open("a", 5.0 + INITIAL_SECONDS)


def test_what_works_is_used_again_at_once() -> None:
    breaker = CircuitBreaker()
    for now in (0.0, MAX_SECONDS, 2 * MAX_SECONDS):
        breaker.record_failure("a", now)
    breaker.record_success("a")
    assert not breaker.is_open("a", 2 * MAX_SECONDS)
    assert cooling_seconds(breaker, 100.0) == INITIAL_SECONDS
    assert not breaker.is_open("b", 100.0)


def test_a_given_cooldown_does_not_grow_or_close_other_circuits() -> None:
    breaker = CircuitBreaker()
    breaker.open_for("b", 0.0, 100.0)
    for now in (0.0, 10.0):
        breaker.open_for("a", now, 3.0)
        assert breaker.is_open("a", now + 2.9)
        assert not breaker.is_open("a", now + 3.0)
    assert breaker.is_open("b", 99.0)
