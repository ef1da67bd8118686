"""Whether a series of measurements has levelled out. Pure.

After a warm-up the trend must be flat: neither the robust slope (Theil-Sen: the median of the slopes between all pairs
of points) over the judged time, nor the step from its first to its last quarter (medians), may exceed what is allowed:
a share of the series' own level, or its grain where that is more. What falls is fine.
"""

from __future__ import annotations

import itertools
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from statistics import median
from typing import NamedTuple

WARM_UP_SHARE = 1 / 3
FEWEST_POINTS = 12
"""In the judged time; fewer prove nothing."""


class Point(NamedTuple):
    seconds: float
    value: float


@dataclass(frozen=True, slots=True)
class Rule:
    """`share` of the level may be added over the judged time; growth below `grain` is not told from noise."""

    share: float
    grain: float
    unit: str
    """"B" or "" (a count)."""


@dataclass(frozen=True, slots=True)
class Verdict:
    series: str
    flat: bool
    level: float = 0.0
    """The median of the judged time."""
    growth: float = 0.0
    """Over the judged time: by the slope or by the step, whichever is more."""
    allowed: float = 0.0
    seconds: float = 0.0
    """The judged time."""
    unit: str = ""
    reason: str = ""
    """Why nothing could be judged."""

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
    """Change a second. Up to 29 % of the points may be anything without moving it far."""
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
    """`points` in the order of time."""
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
    """`rules` by series name or by the part before its slash; a rule that nothing falls under is a failure too."""
    verdicts = []
    unused = set(rules)
    for name, points in sorted(series.items()):
        matched = name if name in rules else name.partition("/")[0]
        if matched in rules:
            unused.discard(matched)
            verdicts.append(judge(name, points, rules[matched], warm_up_share=warm_up_share))
    return verdicts + [Verdict(name, False, reason="was not measured") for name in sorted(unused)]


def shown(value: float, unit: str, *, sign: bool = False) -> str:
    """A number as people read it: 1.5 MiB, +12."""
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
