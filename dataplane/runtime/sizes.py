"""Parses and formats sizes. User commands import this module, so it must load quickly."""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Final

BINARY_UNITS: Final = ("B", "KiB", "MiB", "GiB", "TiB", "PiB")
_SIZE: Final = re.compile(r"(\d{1,20})(?:(?:\.(\d{1,20}))?\s*([kmgt])(i?b?)|\s*b)?")


def parse_size(text: str) -> int:
    """Return the bytes of a size, rounded up. 1GB is a power of 1000, and 1GiB, 1Gi and 1G are powers of 1024.

    The message of the `ValueError` reads as a sentence when it is appended to the input.
    """
    if not (match := _SIZE.fullmatch(text.strip().lower())):
        raise ValueError("is not a size: write bytes (65536) or a unit (64KiB, 1.5GB)")
    whole, fraction, prefix, suffix = match.groups("")
    factor = (1000 if suffix == "b" else 1024) ** ("kmgt".index(prefix) + 1) if prefix else 1
    return int(-(-int(whole + fraction) * factor // 10 ** len(fraction)))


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
