"""What a drive or a node usually takes: its last answers count, one late one little, and old ones not at all."""

from __future__ import annotations

import pytest

from dataplane.transport.latency import RESET_SECONDS, LatencyEstimator


class Watch:
    def __init__(self) -> None:
        self.now = 100.0

    def __call__(self) -> float:
        return self.now


def answer(times: LatencyEstimator, watch: Watch, seconds: float) -> None:
    with times.waiting():
        watch.now += seconds


def test_the_last_answers_count() -> None:
    watch = Watch()
    times = LatencyEstimator(watch)
    assert times.latency_seconds == 0
    for _ in range(40):
        answer(times, watch, 0.1)
    assert times.latency_seconds == pytest.approx(0.1, rel=0.01)
    for _ in range(40):
        answer(times, watch, 0.002)
    assert times.latency_seconds == pytest.approx(0.002, rel=0.5)


def test_one_late_answer_makes_nobody_slow() -> None:
    watch = Watch()
    times = LatencyEstimator(watch)
    answer(times, watch, 0.3)
    assert times.latency_seconds < 0.05


def test_an_answer_that_was_given_up_counts_for_more_than_the_wait() -> None:
    watch = Watch()
    times = LatencyEstimator(watch)
    for _ in range(40):
        with pytest.raises(TimeoutError), times.waiting():
            watch.now += 0.1
            raise TimeoutError
    assert times.latency_seconds > 0.15


def test_old_answers_say_nothing() -> None:
    watch = Watch()
    times = LatencyEstimator(watch)
    for _ in range(40):
        answer(times, watch, 1.0)
    watch.now += RESET_SECONDS
    assert times.latency_seconds == 0
    answer(times, watch, 0.001)
    assert times.latency_seconds < 0.001
