"""Formats numbers for charts. The functions must be fast, because a page formats thousands of values."""

from __future__ import annotations

_UNITS = ("bytes", "KB", "MB", "GB", "TB", "PB")


def count_text(number: float) -> str:
    return f"{number:,.0f}"


def size_text(size: float) -> str:
    """Format a size like Django's `filesizeformat`."""
    size, unit = _scaled(size)
    return f"{size:,.1f} {_UNITS[unit]}" if unit else f"{size:,.0f} {'byte' if size == 1 else 'bytes'}"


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
    size, unit = _scaled(size)
    return f"{round(size, 1):g} {_UNITS[unit] if unit else 'B'}"


def _scaled(size: float) -> tuple[float, int]:
    """Scale a size to the largest unit that fits, and return the value and the unit's index in `_UNITS`."""
    unit = 0
    while size >= 1024 and unit < len(_UNITS) - 1:
        size /= 1024
        unit += 1
    return size, unit
