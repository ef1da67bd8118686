"""What charts say: even steps, round axes, and when something will be full."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta

import pytest

from control.sizes import in_units
from control.statistics.charts import COUNT, SECONDS, SIZE, ChartSeries, axis_max, draw
from control.statistics.forecast import format_forecast
from control.statistics.history import SPANS, HistoryPoint, aggregate
from control.statistics.number_format import seconds_text, short_count

NOW = datetime(2026, 5, 20, 14, 25, tzinfo=UTC)
GB = 1 << 30


@pytest.mark.parametrize(("span", "first"), [("day", "05-19 14:30"), ("month", "04-19 16:00"), ("year", "05-21 00:00")])
def test_span_ends_now_and_has_all_that_happened_in_it(span: str, first: str) -> None:
    rows = [HistoryPoint(NOW - timedelta(days=day, hours=2), 5, latencies=[0, 5]) for day in range(400, -1, -1)]
    history = aggregate(rows, SPANS[span], NOW)
    assert f"{history.points[0].starts:%m-%d %H:%M}" == first
    days = {"day": 1, "month": 31, "year": 365}[span]
    assert history.total.requests == 5 * days
    assert history.total.latencies == [0, 5 * days]


def test_size_stays_until_it_is_measured_again() -> None:
    rows = [
        HistoryPoint(NOW - timedelta(days=9), stored_bytes=7),
        HistoryPoint(NOW - timedelta(hours=2), stored_bytes=9),
    ]
    stored = [point.stored_bytes for point in aggregate(rows, SPANS["day"], NOW).points]
    assert (stored[0], stored[-14], stored[-1]) == (7, 7, 9)
    assert aggregate([], SPANS["day"], NOW).points[0].stored_bytes is None


@pytest.mark.parametrize(
    ("levels", "text"),
    [
        ([], "forecast needs 3 days of data"),
        ([(1, 10 * GB)], "forecast needs 3 days of data"),
        ([(10, 10 * GB), (0, 20 * GB)], "full in 80 days at this rate"),
        ([(300, 0), (40, 10 * GB), (10, 15 * GB), (0, 40 * GB)], "full in 60 days at this rate"),
        ([(10, 20 * GB), (0, 20 * GB)], "not filling up"),
        ([(10, 20 * GB), (0, 10 * GB)], "not filling up"),
        ([(10, 20 * GB), (0, 100 * GB)], "full"),
    ],
)
def test_time_until_full_goes_by_the_growth_of_a_month(levels: list[tuple[int, int]], text: str) -> None:
    assert format_forecast([(NOW - timedelta(days=days), size) for days, size in levels], 100 * GB, NOW) == text


def test_what_has_no_limit_is_never_full() -> None:
    assert format_forecast([(NOW, 5)], None, NOW) == ""


@pytest.mark.parametrize(
    ("highest", "unit", "end"),
    [(0, COUNT, 10), (11, COUNT, 20), (501, COUNT, 1000), (1000, COUNT, 1000), (3 * GB, SIZE, 5 * GB),
     (0.04, SECONDS, 0.05)],
)  # fmt: skip
def test_axis_ends_at_a_round_number_above_all_values(highest: float, unit: object, end: float) -> None:
    assert axis_max(highest, unit) == pytest.approx(end)  # type: ignore[arg-type]


def test_line_has_gaps_where_nothing_is_known() -> None:
    chart = draw("Latency", [ChartSeries("p50", [None, 5, 10, None, 10], "is-first", "")], COUNT)
    assert chart.lines[0].path == "M1 50H2V0H3M4 0H5"
    assert chart.lines[0].area == "M1 100V50H2V0H3V100H1ZM4 100V0H5V100H4Z"
    assert chart.texts == ["", "5", "10", "", "10"]


def test_chart_without_values_says_what_will_be_there() -> None:
    chart = draw("Errors", [ChartSeries("server", [0, 0], "is-bad", "0")], COUNT, empty="No errors.")
    assert (chart.lines, chart.empty) == ([], "No errors.")


def test_numbers_read_as_people_write_them() -> None:
    assert [in_units(size) for size in (1, 999, 1536, 3 * GB)] == ["1 byte", "999 bytes", "1.5 KiB", "3.0 GiB"]
    assert [seconds_text(each) for each in (0.0021, 0.171, 1.5, 92.7)] == ["2.1 ms", "171 ms", "1.5 s", "92.7 s"]
    assert [short_count(number) for number in (50, 2000, 2_500_000)] == ["50", "2k", "2.5M"]
