"""Formats byte counts for display. User commands import this module, so it must load quickly."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

BINARY_UNITS: Final = ("B", "KiB", "MiB", "GiB", "TiB", "PiB")


def scale_size(size: float, units: Sequence[str], threshold: float = 1024) -> tuple[float, str]:
    """Return the size and its unit, using the first unit in which it is below `threshold`, or else the last unit."""
    for unit in units[:-1]:
        if size < threshold:
            return size, unit
        size /= 1024
    return size, units[-1]


def format_size(
    size: float, units: Sequence[str] = BINARY_UNITS, *, threshold: float = 1024, grouped: bool = False
) -> str:
    """Format a size as whole bytes or with one decimal, such as 3.2 GiB. `grouped` adds thousands separators."""
    value, unit = scale_size(size, units, threshold)
    separator, decimals = "," if grouped else "", 0 if unit == units[0] else 1
    return f"{value:{separator}.{decimals}f} {unit}"
