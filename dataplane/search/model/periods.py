"""The span of time that a date in a filter stands for."""

from __future__ import annotations

import calendar
import re
from datetime import UTC, date, datetime, time
from typing import Final, NamedTuple

_YEAR_OR_MONTH: Final = re.compile(r"(?P<year>[0-9]{4})(-(?P<month>[0-9]{2}))?")


class Period(NamedTuple):
    """A time interval that includes both `first` and `last`."""

    first: datetime
    last: datetime


def parse_period(text: str) -> Period:
    """Return a whole year, month or day in UTC, or the single moment of a timestamp.

    Raises `ValueError` or `OverflowError`.
    """
    if found := _YEAR_OR_MONTH.fullmatch(text):
        year, first, last = int(found["year"]), int(found["month"] or 1), int(found["month"] or 12)
        return _days(date(year, first, 1), date(year, last, calendar.monthrange(year, last)[1]))
    try:
        day = date.fromisoformat(text)
    except ValueError:
        moment = datetime.fromisoformat(text)
        moment = moment.astimezone(UTC) if moment.tzinfo else moment.replace(tzinfo=UTC)
        return Period(moment, moment)
    return _days(day, day)


def _days(first: date, last: date) -> Period:
    return Period(datetime.combine(first, time.min, UTC), datetime.combine(last, time.max, UTC))
