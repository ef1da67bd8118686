"""Formats sizes such as 65536, 64KiB and 5GB."""

from __future__ import annotations

from dataplane.runtime.sizes import BINARY_UNITS, format_size, parse_size


def format_exact_size(size: int) -> str:
    """Format a size for `parse_size`, using the largest binary unit that divides it exactly."""
    return _format_exactly(size, ("TiB", "GiB", "MiB", "KiB"))


def format_shortest_size(size: int) -> str:
    """Format a size for `parse_size`, with a decimal unit if that needs a smaller number than a binary one."""
    return _format_exactly(size, ("TiB", "TB", "GiB", "GB", "MiB", "MB", "KiB"))


def _format_exactly(size: int, units: tuple[str, ...]) -> str:
    for unit in units:
        if size and size % (factor := parse_size(f"1{unit}")) == 0:
            return f"{size // factor}{unit}"
    return str(size)


def in_units(size: float) -> str:
    """Format an approximate size for display, such as 3.2 GiB."""
    return "1 byte" if size == 1 else format_size(size, ("bytes", *BINARY_UNITS[1:]), grouped=True)
