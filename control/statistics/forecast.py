"""Estimates when storage will reach its limit by extrapolating recent growth."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime, timedelta
from typing import Final

MIN_HISTORY: Final = timedelta(days=3)
"""The minimum history needed for a meaningful forecast."""
LOOKBACK: Final = timedelta(days=30)
MAX_DAYS: Final = 3650

UsageSample = tuple[datetime, int]
"""A time and the amount stored from that time on."""


def days_left(levels: Sequence[UsageSample], limit: int, now: datetime) -> float | None:
    """Return the days until `limit` is reached at the last month's growth rate.

    The result is infinite if there was no growth, and None if the history is too short.
    """
    if not levels or now - levels[0][0] < MIN_HISTORY:
        return None
    since, before = levels[0]
    for moment, size in levels:
        if now - moment < LOOKBACK:
            break
        since, before = now - LOOKBACK, size
    current = levels[-1][1]
    grown = current - before
    if current >= limit:
        return 0.0
    return (limit - current) / grown * ((now - since) / timedelta(days=1)) if grown > 0 else float("inf")


def format_forecast(levels: Sequence[UsageSample], limit: int | None, now: datetime) -> str:
    """Return the forecast as display text, or "" if there is no limit."""
    if not limit:
        return ""
    left = days_left(levels, limit, now)
    if left is None:
        return f"forecast needs {MIN_HISTORY.days} days of data"
    if left == 0:
        return "full"
    if left > MAX_DAYS:
        return "not filling up"
    days = max(1, round(left))
    return f"full in {days:,} day{'' if days == 1 else 's'} at this rate"
