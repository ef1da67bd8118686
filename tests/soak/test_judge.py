"""The judge tells what levelled out from what grows, whatever the noise."""

from __future__ import annotations

import math
import random
from collections.abc import Callable

import pytest

from benchmarks.soak.judge import FEWEST_POINTS, Point, Rule, after_warm_up, judge, judge_all, shown, theil_sen

MIB = 1 << 20
RULE = Rule(0.05, MIB, "B")
EVERY = 5.0


def series(value: Callable[[float], float], minutes: float = 30) -> list[Point]:
    return [Point(number * EVERY, value(number * EVERY)) for number in range(int(minutes * 60 / EVERY))]


def shaken(value: Callable[[float], float], seed: int, most: float) -> list[Point]:
    dice = random.Random(seed)
    return series(lambda seconds: value(seconds) + dice.uniform(-most, most))


FLAT: dict[str, Callable[[float], float]] = {
    "constant": lambda _: 100 * MIB,
    "nothing": lambda _: 0,
    "warms up, then stays": lambda t: 100 * MIB * (1 - math.exp(-t / 120)),
    "saw teeth of vacuum": lambda t: (90 + (t % 75) / 75 * 20) * MIB,
    "falls": lambda t: (200 - t / 60) * MIB,
    "one peak": lambda t: (900 if 1200 < t < 1260 else 100) * MIB,
    "grows by less than a grain": lambda t: MIB / 2 * t / 1800,
}
GROWING: dict[str, Callable[[float], float]] = {
    "a leak of 1 MiB a minute": lambda t: (100 + t / 60) * MIB,
    "a leak after a quiet beginning": lambda t: (100 + max(0, t - 600) / 60) * MIB,
    "saw teeth on a slope": lambda t: (90 + t / 60 + (t % 75) / 75 * 20) * MIB,
    "a step that stays": lambda t: (100 if t < 1300 else 120) * MIB,
    "never ending growth of a root": lambda t: 20 * MIB * math.sqrt(t),
}


@pytest.mark.parametrize("name", FLAT)
def test_what_levelled_out_is_flat(name: str) -> None:
    for seed in range(5):
        most = 0 if name in ("nothing", "grows by less than a grain") else 2 * MIB
        verdict = judge(name, shaken(FLAT[name], seed, most), RULE)
        assert verdict.flat, verdict


@pytest.mark.parametrize("name", GROWING)
def test_what_grows_is_found(name: str) -> None:
    for seed in range(5):
        verdict = judge(name, shaken(GROWING[name], seed, 2 * MIB), RULE)
        assert not verdict.flat, verdict
        assert verdict.growth > verdict.allowed


def test_the_message_names_the_series_and_its_slope() -> None:
    verdict = judge("memory/worker-1", series(lambda t: (100 + t / 60) * MIB), RULE)
    assert str(verdict).startswith("memory/worker-1: GROWS, 120 MiB, +19.9 MiB in 19.9 min (+60 MiB an hour), allowed")


@pytest.mark.parametrize("leak", [1, 3])
def test_counts_have_their_grain(leak: int) -> None:
    """A descriptor that is opened and never closed is found once it is more than the grain."""
    verdict = judge("descriptors", series(lambda t: 40 + leak * (t // 300)), Rule(0.0, 4, ""))
    assert verdict.flat is (leak == 1)


def test_too_few_samples_prove_nothing() -> None:
    points = series(lambda _: 1.0)[: FEWEST_POINTS - 1]
    verdict = judge("short", points, RULE, warm_up_share=0)
    assert not verdict.flat
    assert "11 samples" in str(verdict)
    assert not judge("empty", [], RULE).flat


def test_the_warm_up_is_not_judged() -> None:
    points = [Point(float(second), 0.0) for second in range(31)]
    assert after_warm_up(points, 1 / 3)[0].seconds == 10
    assert after_warm_up([]) == []


def test_the_slope_is_robust() -> None:
    points = [Point(float(second), 2.0 * second) for second in range(40)]
    points[7] = Point(7.0, 1e9)
    points[20] = Point(20.0, -1e9)
    assert theil_sen(points) == pytest.approx(2.0)
    assert theil_sen(points[:1]) == 0
    assert theil_sen([Point(1.0, 5.0), Point(1.0, 9.0)]) == 0


def test_rules_go_by_name_or_by_kind_and_none_may_go_unused() -> None:
    flat = series(lambda _: 10.0)
    rules = {"memory": RULE, "wal/bytes": RULE, "table": RULE}
    verdicts = judge_all({"memory/a": flat, "memory/b": flat, "wal/bytes": flat, "wal/segments": flat}, rules)
    assert [verdict.series for verdict in verdicts] == ["memory/a", "memory/b", "wal/bytes", "table"]
    assert [verdict.flat for verdict in verdicts] == [True, True, True, False]
    assert "not measured" in str(verdicts[-1])


@pytest.mark.parametrize(
    ("value", "unit", "text"),
    [
        (0, "B", "0 B"),
        (1536, "B", "1.5 KiB"),
        (1023 * 1024, "B", "1023 KiB"),
        (3 << 30, "B", "3 GiB"),
        (12345, "", "12,345"),
    ],
)
def test_numbers_as_people_read_them(value: float, unit: str, text: str) -> None:
    assert shown(value, unit) == text


def test_signs_are_shown_where_asked_for() -> None:
    assert (shown(0, "", sign=True), shown(-2048, "B", sign=True), shown(2048, "B", sign=True)) == (
        "+0",
        "-2 KiB",
        "+2 KiB",
    )
