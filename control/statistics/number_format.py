"""Formats numbers for charts. The functions must be fast, because a page formats thousands of values."""

from __future__ import annotations

from datetime import timedelta

from dataplane.runtime.sizes import BINARY_UNITS, scale_size


def count_text(number: float) -> str:
    return f"{number:,.0f}"


def seconds_text(seconds: float) -> str:
    if seconds >= 0.9995:
        return f"{seconds:.3g} s"
    return f"{seconds * 1000:.3g} ms" if seconds < 0.0995 else f"{seconds * 1000:.0f} ms"


def short_count(number: float) -> str:
    """Format a count compactly for an axis label, such as 20k."""
    for unit, factor in (("G", 10**9), ("M", 10**6), ("k", 10**3)):
        if number >= factor:
            return f"{round(number / factor, 1):g}{unit}"
    return f"{number:g}"


def short_size(size: float) -> str:
    value, unit = scale_size(size, BINARY_UNITS)
    return f"{round(value, 1):g} {unit}"


def format_duration(seconds: float | None) -> str:
    """Format a duration in its two largest units, such as `3 h 20 min`."""
    if seconds is None:
        return "unknown"
    whole = timedelta(seconds=max(0, round(seconds)))
    days, rest = whole.days, whole.seconds
    hours, minutes = divmod(rest // 60, 60)
    if days:
        return f"{days} d {hours} h"
    if hours:
        return f"{hours} h {minutes} min"
    return f"{minutes} min {rest % 60} s" if minutes else f"{rest} s"
