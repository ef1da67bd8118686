"""Parses and formats human-readable sizes such as 65536, 64KiB and 5GB."""

from __future__ import annotations

import re
from typing import Final

from dataplane.runtime.sizes import BINARY_UNITS, format_size

_SIZE: Final = re.compile(r"(\d+)\s*([KMGT]i?B|[KMGT]i|B)?", re.IGNORECASE)
_FACTORS: Final = {
    "b": 1,
    "kib": 1 << 10,
    "mib": 1 << 20,
    "gib": 1 << 30,
    "tib": 1 << 40,
    "kb": 10**3,
    "mb": 10**6,
    "gb": 10**9,
    "tb": 10**12,
}


def parse_size(text: str) -> int:
    """Parse a size into bytes. Raises ValueError with a message that reads as a sentence when appended to the input."""
    match = _SIZE.fullmatch(text.strip())
    if match is None:
        raise ValueError("is not a size: write bytes (65536) or a unit (64KiB, 1MiB)")
    return int(match[1]) * _FACTORS[(match[2] or "").lower().removesuffix("b") + "b"]


def format_exact_size(size: int) -> str:
    """Format a size for `parse_size`, using the largest binary unit that divides it exactly."""
    for unit in ("TiB", "GiB", "MiB", "KiB"):
        factor = _FACTORS[unit.lower()]
        if size and size % factor == 0:
            return f"{size // factor}{unit}"
    return str(size)


def format_shortest_size(size: int) -> str:
    """Format a size for `parse_size`, with a decimal unit if that needs a smaller number than a binary one."""
    units = [unit for unit in ("TiB", "TB", "GiB", "GB", "MiB", "MB", "KiB") if size % _FACTORS[unit.lower()] == 0]
    return f"{size // _FACTORS[units[0].lower()]}{units[0]}" if size and units else str(size)


def in_units(size: float) -> str:
    """Format an approximate size for display, such as 3.2 GiB."""
    return "1 byte" if size == 1 else format_size(size, ("bytes", *BINARY_UNITS[1:]), grouped=True)
