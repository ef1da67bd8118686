"""Renders time series as SVG paths and labels for the chart template.

Path coordinates are in time steps and percent of the axis height, so the paths scale with the page while the labels do
not.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Final

from control.sizes import in_units
from control.statistics.history import HistorySpan
from control.statistics.number_format import count_text, seconds_text, short_count, short_size

SeriesValues = Sequence[float | None]


@dataclass(frozen=True, slots=True)
class ChartUnit:
    text: Callable[[float], str]
    short: Callable[[float], str]
    base: int
    """The factor between unit prefixes. The axis maximum is a power of this base times 1, 2, 5, 10, 20 and so on."""
    least: float
    """The smallest allowed axis maximum."""


COUNT: Final = ChartUnit(count_text, short_count, 1000, 10)
SIZE: Final = ChartUnit(in_units, short_size, 1024, 1024)
SECONDS: Final = ChartUnit(seconds_text, seconds_text, 1000, 0.01)


@dataclass(frozen=True, slots=True)
class ChartSeries:
    name: str
    values: SeriesValues
    colour: str
    """The name of a class in charts.css."""
    summary: str
    """A summary of the whole time span, shown next to the name."""


@dataclass(frozen=True, slots=True)
class RenderedSeries:
    name: str
    colour: str
    summary: str
    path: str
    area: str


@dataclass(frozen=True, slots=True)
class Chart:
    title: str
    note: str
    lines: Sequence[RenderedSeries]
    steps: int
    top: str
    middle: str
    empty: str
    """The placeholder text for an empty chart, or "" if there is data."""
    texts: Sequence[str]
    """The tooltip text for each step."""


def draw(
    title: str, lines: Sequence[ChartSeries], unit: ChartUnit, *, note: str = "", empty: str = "", top: float = 0
) -> Chart:
    """Build a chart, which is empty if no line has a nonzero value. `top` overrides the automatic axis maximum."""
    highest = max((value for line in lines for value in line.values if value), default=0.0)
    top = top or axis_max(highest, unit)
    several = len(lines) > 1
    texts = [
        ", ".join(
            f"{line.name} {unit.text(value)}" if several else unit.text(value)
            for line in lines
            if (value := line.values[step]) is not None
        )
        for step in range(len(lines[0].values))
    ]
    return Chart(
        title,
        note,
        [RenderedSeries(line.name, line.colour, line.summary, *_paths(line.values, top)) for line in lines]
        if highest
        else [],
        len(lines[0].values),
        unit.short(top),
        unit.short(top / 2),
        "" if highest else empty,
        texts if highest else [],
    )


def axis_max(highest: float, unit: ChartUnit) -> float:
    """Return a round axis maximum that is at least `highest`."""
    if highest <= unit.least:
        return unit.least
    factor = float(unit.base) ** math.floor(math.log(highest, unit.base) + 1e-9)
    ends = (1, 2, 5, 10, 20, 50, 100, 200, 500, unit.base)
    return next(end * factor for end in ends if end * factor >= highest * 0.999999)


def _paths(values: SeriesValues, top: float) -> tuple[str, str]:
    """Return the SVG paths of a step line and the area below it, with gaps for unknown values.

    An all-zero series is not drawn, because it would cover other lines.
    """
    if not any(values):
        return "", ""
    line, area = [], []
    began = None
    for step, value in enumerate([*values, None]):
        if value is None:
            if began is not None:
                area.append(f"V100H{began}Z")
            began = None
            continue
        height = f"{100 - 100 * value / top:.4g}"
        if began is None:
            began = step
            line.append(f"M{step} {height}H{step + 1}")
            area.append(f"M{step} 100V{height}H{step + 1}")
        else:
            line.append(f"V{height}H{step + 1}")
            area.append(f"V{height}H{step + 1}")
    return "".join(line), "".join(area)


@dataclass(frozen=True, slots=True)
class Tick:
    percent: float
    text: str


def ticks(starts: Sequence[datetime], span: HistorySpan) -> list[Tick]:
    """Return the time axis ticks: every 15 minutes, six hours, week or quarter, depending on the span."""
    found = []
    for step, start in enumerate(starts):
        percent = 100 * step / len(starts)
        if not 3 <= percent <= 93:
            continue
        previous = starts[step - 1]  # In a local time zone, no step may start exactly on the hour or at midnight.
        is_quarter_day = start.hour // 6 != previous.hour // 6
        if (span.name == "hour" and start.minute % 15 == 0) or (span.name == "day" and is_quarter_day):
            found.append(Tick(percent, f"{start:%H:%M}"))
        elif span.name == "month" and start.day != previous.day and start.weekday() == 0:
            found.append(Tick(percent, f"{start:%b} {start.day}"))
        elif span.name == "year" and start.day == 1 and start.month % 3 == 1:
            found.append(Tick(percent, f"{start:%b}"))
    return found


def format_step_time(start: datetime, span: HistorySpan) -> str:
    if span.name in ("hour", "day"):
        return f"{start:%H:%M}"
    return f"{start:%b} {start.day}, {start:%H:%M}" if span.name == "month" else f"{start:%b} {start.day}"
