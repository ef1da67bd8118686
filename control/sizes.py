"""Formats sizes such as 65536, 64KiB and 5GB."""

from __future__ import annotations

import re

from dataplane.runtime.sizes import BINARY_UNITS, format_size, parse_size


def format_exact_size(size: int) -> str:
    """Format a size for `parse_size`, using the largest binary unit that divides it exactly."""
    for unit in ("TiB", "GiB", "MiB", "KiB"):
        if size and size % (factor := parse_size(f"1{unit}")) == 0:
            return f"{size // factor}{unit}"
    return str(size)


def format_shortest_size(size: int) -> str:
    """Format a size for `parse_size` as a person would have typed it, such as 10GB or 1.5GiB."""
    for unit in ("TiB", "TB", "GiB", "GB", "MiB", "MB", "KiB", "KB"):
        if size >= (factor := parse_size(f"1{unit}")):
            text = f"{size / factor:.2f}".rstrip("0").rstrip(".") + unit
            if parse_size(text) == size:
                return text
    return str(size)


def format_limit(size: int) -> str:
    """Format a quota or a rate for display. One that was set in a decimal unit keeps it."""
    decimal = re.fullmatch(r"([\d.]+)([MGT]B)", format_shortest_size(size))
    return f"{decimal[1]} {decimal[2]}" if decimal else in_units(size)


def in_units(size: float) -> str:
    """Format an approximate size for display, such as 3.2 GiB."""
    return "1 byte" if size == 1 else format_size(size, ("bytes", *BINARY_UNITS[1:]), grouped=True)
