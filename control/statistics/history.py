"""Loads the statistics of a region, node, tenant or bucket in equal steps over an hour, day, month or year."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from typing import Any, Final

from control.deployment import get_deployment
from dataplane.metadata.models import StatisticsRow
from dataplane.metadata.statistics.statistics_rows import (
    DAY_MINUTES,
    HOURS_MINUTES,
    MINUTES,
    REQUEST_MINUTES,
    interval_start,
)
from dataplane.telemetry.traffic import percentile


@dataclass(frozen=True, slots=True)
class HistorySpan:
    name: str
    steps: int
    minutes: int
    """The length of a step, which matches the resolution of the oldest rows in the span."""

    def starts(self, now: datetime) -> list[datetime]:
        last, step = interval_start(now, self.minutes), timedelta(minutes=self.minutes)
        return [last - step * back for back in range(self.steps - 1, -1, -1)]


SPANS: Final[Mapping[str, HistorySpan]] = {
    span.name: span
    for span in (
        HistorySpan("hour", 60 // REQUEST_MINUTES, REQUEST_MINUTES),
        HistorySpan("day", 24 * 60 // MINUTES, MINUTES),
        HistorySpan("month", 31 * DAY_MINUTES // HOURS_MINUTES, HOURS_MINUTES),
        HistorySpan("year", 365, DAY_MINUTES),
    )
}


@dataclass(slots=True)
class HistoryPoint:
    """The requests completed in one step and the storage levels at its end. None means unknown."""

    starts: datetime
    requests: int = 0
    client_errors: int = 0
    server_errors: int = 0
    received_bytes: int = 0
    sent_bytes: int = 0
    stored_bytes: int | None = None
    stored_versions: int | None = None
    used_bytes: int | None = None
    capacity_bytes: int | None = None
    latencies: list[float] = field(default_factory=list)

    def latency_seconds(self, share: float) -> float | None:
        return percentile(self.latencies, share)

    def add(self, other: HistoryPoint) -> None:
        """Merge a later point into this one, summing its counters and adopting its storage levels."""
        for name in _COUNTERS:
            setattr(self, name, getattr(self, name) + getattr(other, name))
        for name in _GAUGES:
            if getattr(other, name) is not None:
                setattr(self, name, getattr(other, name))
        longer, shorter = self.latencies, other.latencies
        if len(longer) < len(shorter):
            longer, shorter = shorter, longer
        self.latencies = [
            count + shorter[index] if index < len(shorter) else count for index, count in enumerate(longer)
        ]


_COUNTERS: Final = ("requests", "client_errors", "server_errors", "received_bytes", "sent_bytes")
_GAUGES: Final = ("stored_bytes", "stored_versions", "used_bytes", "capacity_bytes")


@dataclass(frozen=True, slots=True)
class StatisticsHistory:
    span: HistorySpan
    points: Sequence[HistoryPoint]
    levels: Sequence[HistoryPoint]
    """The storage measurements for the whole year, used to follow slow growth."""

    @property
    def total(self) -> HistoryPoint:
        return merge_points(self.points, lambda _: 0)[0]


def history_of(subject: str, span: HistorySpan | None, now: datetime | None = None) -> StatisticsHistory:
    """Return the history of a subject, named as in `dataplane.telemetry.traffic`.

    Without a span, it covers the last day, or the last hour if the subject has no earlier requests.
    Raises django.db.Error if the regional database is unavailable.
    """
    query = StatisticsRow.objects.filter(subject=subject).order_by("starts")
    rows = get_deployment().regional.report(query.values_list("starts", *_COUNTERS, *_GAUGES, "latencies"))
    points = [_point(row) for row in rows]
    now = now or datetime.now(UTC)
    if span is None:
        hour_start = SPANS["hour"].starts(now)[0]
        span = SPANS["day" if any(point.requests and point.starts < hour_start for point in points) else "hour"]
    return aggregate(points, span, now)


def _point(row: Any) -> HistoryPoint:
    point = HistoryPoint(*row[:-1])
    point.latencies = row[-1] or []
    return point


def aggregate(rows: Sequence[HistoryPoint], span: HistorySpan, now: datetime) -> StatisticsHistory:
    """Aggregate rows, which must be sorted by time, into the steps of a span."""
    points = [HistoryPoint(starts) for starts in span.starts(now)]
    by_start = {point.starts: point for point in points}
    levels = [row for row in rows if row.stored_bytes is not None or row.used_bytes is not None]
    carried = HistoryPoint(points[0].starts)
    for row in rows:
        if row.starts < points[0].starts:
            carried.add(HistoryPoint(row.starts, 0, 0, 0, 0, 0, *(getattr(row, name) for name in _GAUGES)))
        elif (step := by_start.get(interval_start(row.starts, span.minutes))) is not None:
            step.add(row)
    for point in points:  # Carry the last measurement forward into steps that have none.
        for name in _GAUGES:
            if getattr(point, name) is None:
                setattr(point, name, getattr(carried, name))
            else:
                setattr(carried, name, getattr(point, name))
    return StatisticsHistory(span, points, levels)


def merge_points(points: Iterable[HistoryPoint], period: Callable[[datetime], object]) -> list[HistoryPoint]:
    """Merge consecutive points that belong to the same `period`."""
    found: list[HistoryPoint] = []
    last: object = None
    for point in points:
        if not found or period(point.starts) != last:
            found.append(HistoryPoint(point.starts))
            last = period(point.starts)
        found[-1].add(point)
    return found
