"""Renders time series as an SVG grid of charts, with light and dark themes.

Each y-axis starts at 0, so that noise does not look like growth. The warm-up period is shaded.
"""

from __future__ import annotations

import math
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from xml.sax.saxutils import escape

from benchmarks.soak.judge import Point, shown

COLUMNS = 2
WIDTH, HEIGHT = 430, 190
LEFT, RIGHT, TOP, BOTTOM = 62, 12, 42, 24
MAX_POINTS = 120
"""The maximum number of points per line. More would enlarge the file without adding visible detail."""
DIVISIONS = 4
MINUTE_STEPS = (0.5, 1, 2, 5, 10, 20, 60, 240)
MAX_MINUTE_LABELS = 7

LIGHT = ("#1f6fd1", "#c2571a", "#23863a", "#8a4bbf", "#b3234f")
DARK = ("#6cabf7", "#f0965c", "#6fcf85", "#c498ee", "#f07b9c")
COLOURS = len(LIGHT)


def _colours(palette: Sequence[str]) -> str:
    return " ".join(
        f".c{number} {{ stroke: {colour}; }} .l{number} {{ fill: {colour}; }}" for number, colour in enumerate(palette)
    )


STYLE = f"""
svg {{ background: #ffffff; font: 11px system-ui, sans-serif; }}
text {{ fill: #333333; }} .title {{ font-size: 13px; font-weight: 600; }} .axis {{ fill: #666666; }}
.grid {{ stroke: #dddddd; }} .warm {{ fill: #888888; opacity: 0.10; }}
polyline {{ fill: none; stroke-width: 1.6; stroke-linejoin: round; }}
{_colours(LIGHT)}
@media (prefers-color-scheme: dark) {{
svg {{ background: #15181d; }} text {{ fill: #d6d9de; }} .axis {{ fill: #9aa1ab; }} .grid {{ stroke: #343a42; }}
{_colours(DARK)}
}}
"""


@dataclass(frozen=True, slots=True)
class Panel:
    title: str
    unit: str
    lines: Mapping[str, Sequence[Point]]
    """Up to `COLOURS` series, keyed by legend label."""


def draw(panels: Sequence[Panel], *, warm_up_share: float) -> str:
    for panel in panels:
        if len(panel.lines) > COLOURS:
            raise ValueError(
                f"the panel {panel.title!r} has {len(panel.lines)} lines, at most {COLOURS} can be told apart"
            )
    width, height = COLUMNS * WIDTH, math.ceil(len(panels) / COLUMNS) * HEIGHT
    parts = [
        f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {width} {height}" width="{width}" height="{height}">',
        f"<style>{STYLE}</style>",
    ]
    for number, panel in enumerate(panels):
        x, y = number % COLUMNS * WIDTH, number // COLUMNS * HEIGHT
        parts += [f'<g transform="translate({x},{y})">', *_panel(panel, warm_up_share), "</g>"]
    return "\n".join([*parts, "</svg>"]) + "\n"


def _panel(panel: Panel, warm_up_share: float) -> list[str]:
    points = [point for line in panel.lines.values() for point in line]
    last = max((point.seconds for point in points), default=1.0) or 1.0
    top = rounded_up(max((point.value for point in points), default=1.0), binary=panel.unit == "B")
    wide, high = WIDTH - LEFT - RIGHT, HEIGHT - TOP - BOTTOM

    def place(point: Point) -> str:
        return f"{LEFT + point.seconds / last * wide:.1f},{TOP + high - point.value / top * high:.1f}"

    drawn = [
        f'<text class="title" x="{LEFT}" y="16">{escape(panel.title)}</text>',
        f'<rect class="warm" x="{LEFT}" y="{TOP}" width="{wide * warm_up_share:.1f}" height="{high}"/>',
    ]
    for step in range(DIVISIONS + 1):
        y = TOP + high - high * step / DIVISIONS
        label = escape(shown(top * step / DIVISIONS, panel.unit)) if step else "0"
        drawn.append(f'<line class="grid" x1="{LEFT}" x2="{LEFT + wide}" y1="{y:.1f}" y2="{y:.1f}"/>')
        drawn.append(f'<text class="axis" x="{LEFT - 5}" y="{y + 4:.1f}" text-anchor="end">{label}</text>')
    minutes = last / 60
    each = next((step for step in MINUTE_STEPS if minutes / step <= MAX_MINUTE_LABELS), MINUTE_STEPS[-1])
    for number in range(int(minutes / each) + 1):
        x = LEFT + number * each / minutes * wide
        label = f"{number * each:g}{' min' if number == 0 else ''}"
        drawn.append(f'<text class="axis" x="{x:.1f}" y="{HEIGHT - 8}" text-anchor="middle">{label}</text>')
    x = float(LEFT)
    for number, (name, line) in enumerate(panel.lines.items()):
        drawn.append(f'<text class="l{number}" x="{x:.0f}" y="32">{escape(name)}</text>')
        x += 6.2 * len(name) + 14
        drawn.append(f'<polyline class="c{number}" points="{" ".join(place(point) for point in thinned(line))}"/>')
    return drawn


def thinned(points: Sequence[Point], most: int = MAX_POINTS) -> list[Point]:
    """Downsample to at most `most` points, keeping the maximum of each interval so that peaks stay visible."""
    if len(points) <= most:
        return list(points)
    step = math.ceil(len(points) / most)
    return [max(points[start : start + step], key=lambda point: point.value) for start in range(0, len(points), step)]


def rounded_up(value: float, *, binary: bool) -> float:
    """Round up to an axis maximum that gives readable quarter ticks. With `binary`, it is a power of two."""
    if value <= 0:
        return 1.0
    base = 2.0 ** (10 * math.floor(math.log(value, 1024))) if binary else 10.0 ** math.floor(math.log10(value))
    steps = (1, 2, 4, 8, 16, 32, 64, 128, 256, 512, 1024) if binary else (1, 2, 4, 6, 8, 10, 12)
    return next(step * base for step in steps if step * base >= value)
