"""Parses the durations that users write. User commands import this module, so it must load quickly."""

from __future__ import annotations

import re
from typing import Final

_SECONDS: Final = {"ns": 1e-9, "us": 1e-6, "µs": 1e-6, "ms": 1e-3, "s": 1, "m": 60, "h": 3600, "d": 86400, "w": 604800}
_PART: Final = rf"(\d{{1,20}}(?:\.\d*)?|\.\d+)({'|'.join(_SECONDS)})"


def parse_duration(text: str) -> float:
    """Return the seconds of a duration in Go's notation, with days and weeks. Errors are as in `parse_size`."""
    if not re.fullmatch(f"(?:{_PART})+", text):
        raise ValueError("is not a duration such as 90s, 1h30m or 7d")
    return sum(float(number) * _SECONDS[unit] for number, unit in re.findall(_PART, text))
