"""Computes which journal partitions to create and drop, from their names, the time and the configured limits.

A partition holds the rows of one period and is dropped as a whole. Periods are short relative to the retention, so that
little is stored beyond it, but long enough to limit the number of partitions.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from datetime import UTC, datetime, timedelta
from typing import NamedTuple

from dataplane.metadata.database.tables import JOURNAL

WIDTHS = (timedelta(minutes=1), timedelta(minutes=10), timedelta(hours=1), timedelta(days=1))
MIN_RETAINED_PERIODS = 24
"""The minimum number of periods that the retention spans, unless it is shorter than that many minutes."""

PERIODS_AHEAD = 24
"""The number of partitions created in advance. Maintenance can be interrupted for that many periods."""

_DAY = timedelta(days=1)
_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
_NAME = re.compile(rf"{JOURNAL}_(\d{{8}})(?:_(\d{{4}})_(\d+))?")


class Period(NamedTuple):
    begin: datetime
    end: datetime

    @property
    def name(self) -> str:
        """The partition name, such as journal_20261120 for a day or journal_20261120_1400_60 for an hour."""
        width = self.end - self.begin
        if width == _DAY:
            return f"{JOURNAL}_{self.begin:%Y%m%d}"
        return f"{JOURNAL}_{self.begin:%Y%m%d_%H%M}_{width // timedelta(minutes=1)}"

    @property
    def width(self) -> timedelta:
        return self.end - self.begin

    def overlaps(self, other: Period) -> bool:
        return self.begin < other.end and other.begin < self.end


class Partition(NamedTuple):
    period: Period
    size_bytes: int


def width_for(retention: timedelta) -> timedelta:
    fitting = [width for width in WIDTHS if width * MIN_RETAINED_PERIODS <= retention]
    return max(fitting, default=WIDTHS[0])


def parse_period(name: str) -> Period | None:
    """Parse a partition name. Return None if it does not name a period."""
    match = _NAME.fullmatch(name)
    if match is None:
        return None
    day, time, minutes = match.groups()
    try:
        begin = datetime.strptime(f"{day}{time or '0000'}", "%Y%m%d%H%M").replace(tzinfo=UTC)
    except ValueError:
        return None
    return Period(begin, begin + (timedelta(minutes=int(minutes)) if minutes else _DAY))


def complete_since(names: Iterable[str], first_in_default: datetime | None) -> datetime | None:
    """Return the time from which the journal is complete, or None if none of the partition names is a period.

    `first_in_default` is the creation time of the first row in the default partition. If rows arrived before their
    partition was created, the first partition may begin in the future.
    """
    first = min((period.begin for name in names if (period := parse_period(name))), default=None)
    if (
        first is None or first_in_default is None or first_in_default < first - _DAY
    ):  # Rows in between may have been dropped.
        return first
    return min(first, first_in_default)


def missing_periods(now: datetime, width: timedelta, existing: Iterable[Period]) -> list[Period]:
    """Return the current and upcoming periods that overlap no existing partition."""
    first = now - (now - _EPOCH) % width
    periods = [Period(first + width * ahead, first + width * (ahead + 1)) for ahead in range(PERIODS_AHEAD + 1)]
    taken = list(existing)
    return [period for period in periods if not any(period.overlaps(other) for other in taken)]


def wrong_width_periods(now: datetime, width: timedelta, existing: Iterable[Period]) -> list[Period]:
    """Return the current and future periods of a different width, which were created for another retention."""
    return [period for period in existing if period.width != width and period.end > now]


def expired_periods(now: datetime, retention: timedelta, existing: Iterable[Period]) -> list[Period]:
    return [period for period in existing if period.end <= now - retention]


def excess_periods(now: datetime, max_bytes: int, existing: Sequence[Partition]) -> list[Period]:
    """Return the oldest periods to drop so that the rest fit in `max_bytes`. Only past periods are returned."""
    excess = sum(partition.size_bytes for partition in existing) - max_bytes
    to_drop = []
    for partition in sorted(existing):
        if excess <= 0 or partition.period.end > now:
            break
        to_drop.append(partition.period)
        excess -= partition.size_bytes
    return to_drop
