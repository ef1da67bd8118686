"""Which partitions the journal gets and loses."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta

import pytest

from dataplane.metadata.journal.journal_periods import (
    PERIODS_AHEAD,
    Partition,
    Period,
    complete_since,
    excess_periods,
    expired_periods,
    missing_periods,
    parse_period,
    width_for,
    wrong_width_periods,
)

MINUTE, HOUR, DAY = timedelta(minutes=1), timedelta(hours=1), timedelta(days=1)
NOW = datetime(2026, 11, 20, 14, 25, 30, tzinfo=UTC)
THIS_HOUR = datetime(2026, 11, 20, 14, tzinfo=UTC)


def hours(*ahead: int) -> list[Period]:
    return [Period(THIS_HOUR + HOUR * number, THIS_HOUR + HOUR * (number + 1)) for number in ahead]


@pytest.mark.parametrize(
    ("retention", "width"),
    [
        (MINUTE, MINUTE),
        (2 * HOUR, MINUTE),
        (4 * HOUR, 10 * MINUTE),
        (DAY, HOUR),
        (7 * DAY, HOUR),
        (24 * DAY, DAY),
        (365 * DAY, DAY),
    ],
)
def test_periods_are_short_against_the_retention(retention: timedelta, width: timedelta) -> None:
    assert width_for(retention) == width
    assert retention / width_for(retention) < 600


@pytest.mark.parametrize(
    ("name", "begin", "width"),
    [
        ("journal_20261120", datetime(2026, 11, 20, tzinfo=UTC), DAY),
        ("journal_20261120_1400_60", datetime(2026, 11, 20, 14, tzinfo=UTC), HOUR),
        ("journal_20261120_1437_1", datetime(2026, 11, 20, 14, 37, tzinfo=UTC), MINUTE),
    ],
)
def test_names_and_periods_are_the_same_thing(name: str, begin: datetime, width: timedelta) -> None:
    assert parse_period(name) == Period(begin, begin + width)
    assert Period(begin, begin + width).name == name


@pytest.mark.parametrize("name", ["journal_rest", "journal_20261399", "journal_20261120_14", "other_20261120", ""])
def test_other_names_are_no_periods(name: str) -> None:
    assert parse_period(name) is None


def test_rows_without_a_partition_are_part_of_the_journal() -> None:
    names = ["journal_rest", *(period.name for period in hours(2, 1))]
    assert (
        complete_since(names, None)
        == complete_since(names, NOW - 2 * DAY)
        == complete_since(names, NOW + DAY)
        == THIS_HOUR + HOUR
    )
    assert complete_since(names, NOW) == NOW
    assert complete_since(names[:1], NOW) is None


def test_the_current_period_and_those_ahead_are_wanted() -> None:
    wanted = missing_periods(NOW, HOUR, [])
    assert wanted == hours(*range(PERIODS_AHEAD + 1))
    assert missing_periods(NOW, HOUR, wanted) == []
    assert missing_periods(NOW, HOUR, hours(0, 2)) == hours(1, *range(3, PERIODS_AHEAD + 1))


def test_what_another_width_covers_even_partly_is_not_wanted() -> None:
    midnight = datetime(2026, 11, 20, tzinfo=UTC)
    today = Period(midnight, midnight + DAY)
    assert missing_periods(NOW, HOUR, [today]) == hours(*range(10, PERIODS_AHEAD + 1))
    [tomorrow, *_] = missing_periods(NOW, DAY, hours(0))
    assert tomorrow.begin == midnight + DAY


def test_unfinished_periods_of_another_width_do_not_fit() -> None:
    midnight = datetime(2026, 11, 20, tzinfo=UTC)
    yesterday, today = Period(midnight - DAY, midnight), Period(midnight, midnight + DAY)
    assert wrong_width_periods(NOW, HOUR, [yesterday, today, *hours(0, 1)]) == [today]


def test_what_ended_before_the_retention_is_expired() -> None:
    periods = hours(-3, -2, -1, 0, 1)
    assert expired_periods(NOW, HOUR, periods) == hours(-3, -2)
    assert expired_periods(NOW, 7 * DAY, periods) == []


def test_the_oldest_go_until_the_rest_fits_but_never_what_is_not_over() -> None:
    partitions = [Partition(period, 100) for period in hours(1, -1, 0, -2, -3)]
    assert excess_periods(NOW, 500, partitions) == []
    assert excess_periods(NOW, 499, partitions) == hours(-3)
    assert excess_periods(NOW, 300, partitions) == hours(-3, -2)
    assert excess_periods(NOW, 1, partitions) == hours(-3, -2, -1)
