"""Decides whether a time series has stopped growing after a warm-up.

Growth is estimated in two ways: from the Theil-Sen slope (the median slope over all pairs of points), and as the
difference between the medians of the first and last quarters. Neither may exceed a fraction of the series' median or a
noise floor, whichever is larger. A decreasing series passes.
"""

from __future__ import annotations

import itertools
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from statistics import median
from typing import NamedTuple

WARM_UP_SHARE = 1 / 3
FEWEST_POINTS = 12
"""The minimum number of samples after the warm-up."""


class Point(NamedTuple):
    seconds: float
    value: float


@dataclass(frozen=True, slots=True)
class Rule:
    """A growth limit. `share` is a fraction of the series' median, and `grain` is the absolute noise floor."""

    share: float
    grain: float
    unit: str
    """The unit is "B" for bytes, or empty for a count."""


@dataclass(frozen=True, slots=True)
class Verdict:
    series: str
    flat: bool
    level: float = 0.0
    """The median after the warm-up."""
    growth: float = 0.0
    """The larger of the two estimates of growth after the warm-up."""
    allowed: float = 0.0
    seconds: float = 0.0
    """The length of the period after the warm-up."""
    unit: str = ""
    reason: str = ""
    """The reason why the series could not be evaluated, if any."""

    def __str__(self) -> str:
        if self.reason:
            return f"{self.series}: {self.reason}"
        an_hour = self.growth * 3600 / self.seconds
        return (
            f"{self.series}: {'flat' if self.flat else 'GROWS'}, {shown(self.level, self.unit)}, "
            f"{shown(self.growth, self.unit, sign=True)} in {self.seconds / 60:.1f} min "
            f"({shown(an_hour, self.unit, sign=True)} an hour), allowed {shown(self.allowed, self.unit, sign=True)}"
        )


def theil_sen(points: Sequence[Point]) -> float:
    """Return the Theil-Sen slope per second, which tolerates up to 29 % outliers."""
    slopes = [
        (later.value - earlier.value) / (later.seconds - earlier.seconds)
        for earlier, later in itertools.combinations(points, 2)
        if later.seconds > earlier.seconds
    ]
    return median(slopes) if slopes else 0.0


def after_warm_up(points: Sequence[Point], share: float = WARM_UP_SHARE) -> list[Point]:
    if not points:
        return []
    begin = points[0].seconds + (points[-1].seconds - points[0].seconds) * share
    return [point for point in points if point.seconds >= begin]


def judge(series: str, points: Sequence[Point], rule: Rule, *, warm_up_share: float = WARM_UP_SHARE) -> Verdict:
    """Check a series against a rule. `points` must be in chronological order."""
    judged = after_warm_up(points, warm_up_share)
    if len(judged) < FEWEST_POINTS:
        return Verdict(
            series, False, reason=f"{len(judged)} samples after the warm-up, at least {FEWEST_POINTS} needed"
        )
    seconds = judged[-1].seconds - judged[0].seconds
    quarter = len(judged) // 4
    level = median(point.value for point in judged)
    step = median(point.value for point in judged[-quarter:]) - median(point.value for point in judged[:quarter])
    growth = max(theil_sen(judged) * seconds, step)
    allowed = max(rule.share * level, rule.grain)
    return Verdict(series, growth <= allowed, level, growth, allowed, seconds, rule.unit)


def judge_all(
    series: Mapping[str, Sequence[Point]], rules: Mapping[str, Rule], *, warm_up_share: float = WARM_UP_SHARE
) -> list[Verdict]:
    """Check each series against the rule for its name, or for the part before the slash. An unused rule fails."""
    verdicts = []
    unused = set(rules)
    for name, points in sorted(series.items()):
        matched = name if name in rules else name.partition("/")[0]
        if matched in rules:
            unused.discard(matched)
            verdicts.append(judge(name, points, rules[matched], warm_up_share=warm_up_share))
    return verdicts + [Verdict(name, False, reason="was not measured") for name in sorted(unused)]


def shown(value: float, unit: str, *, sign: bool = False) -> str:
    """Format a value for display, such as `1.5 MiB` or `+12`."""
    plus = "+" if sign and value >= 0 else ""
    if unit != "B":
        return f"{plus}{value:,.4g}" if abs(value) < 10_000 else f"{plus}{value:,.0f}"
    for name, factor in (("GiB", 1 << 30), ("MiB", 1 << 20), ("KiB", 1 << 10)):
        if abs(value) >= factor:
            return (
                f"{plus}{value / factor:.3g} {name}"
                if abs(value) < 1000 * factor
                else f"{plus}{value / factor:.0f} {name}"
            )
    return f"{plus}{value:.0f} B"
