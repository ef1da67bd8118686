"""Loads the statistics of a region, node, tenant or bucket in equal steps over a day, a month or a year."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from typing import Any, Final

from control.deployment import installed
from dataplane.metadata.models import StatisticsRow
from dataplane.metadata.statistics.statistics_rows import DAY_MINUTES, HOURS_MINUTES, MINUTES, beginning
from dataplane.telemetry.traffic import percentile


@dataclass(frozen=True, slots=True)
class Span:
    name: str
    steps: int
    minutes: int
    """The length of a step, which matches the resolution of the oldest rows in the span."""

    def starts(self, now: datetime) -> list[datetime]:
        last, step = beginning(now, self.minutes), timedelta(minutes=self.minutes)
        return [last - step * back for back in range(self.steps - 1, -1, -1)]


SPANS: Final[Mapping[str, Span]] = {
    span.name: span
    for span in (
        Span("day", 24 * 60 // MINUTES, MINUTES),
        Span("month", 31 * DAY_MINUTES // HOURS_MINUTES, HOURS_MINUTES),
        Span("year", 365, DAY_MINUTES),
    )
}


@dataclass(slots=True)
class Point:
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

    def add(self, other: Point) -> None:
        """Merge a later point into this one, summing its counters and adopting its storage levels."""
        for name in _SUMS:
            setattr(self, name, getattr(self, name) + getattr(other, name))
        for name in _LEVELS:
            if getattr(other, name) is not None:
                setattr(self, name, getattr(other, name))
        mine, more = self.latencies, other.latencies
        if len(mine) < len(more):
            mine, more = more, mine
        self.latencies = [count + more[place] if place < len(more) else count for place, count in enumerate(mine)]


_SUMS: Final = ("requests", "client_errors", "server_errors", "received_bytes", "sent_bytes")
_LEVELS: Final = ("stored_bytes", "stored_versions", "used_bytes", "capacity_bytes")


@dataclass(frozen=True, slots=True)
class History:
    span: Span
    points: Sequence[Point]
    levels: Sequence[Point]
    """The storage measurements for the whole year, used to follow slow growth."""

    @property
    def total(self) -> Point:
        return joined(self.points, lambda _: 0)[0]


def history_of(subject: str, span: Span, now: datetime | None = None) -> History:
    """Return the history of a subject, named as in `dataplane.telemetry.traffic`.

    Raises django.db.Error if the regional database is unavailable.
    """
    query = StatisticsRow.objects.filter(subject=subject).order_by("starts")
    rows = installed().regional.report(query.values_list("starts", *_SUMS, *_LEVELS, "latencies"))
    points = [_point(row) for row in rows]
    return arranged(points, span, now or datetime.now(UTC))


def _point(row: Any) -> Point:
    point = Point(*row[:-1])
    point.latencies = row[-1] or []
    return point


def arranged(rows: Sequence[Point], span: Span, now: datetime) -> History:
    """Aggregate rows, which must be sorted by time, into the steps of a span."""
    points = [Point(starts) for starts in span.starts(now)]
    places = {point.starts: point for point in points}
    levels = [row for row in rows if row.stored_bytes is not None or row.used_bytes is not None]
    held = Point(points[0].starts)
    for row in rows:
        if row.starts < points[0].starts:
            held.add(Point(row.starts, 0, 0, 0, 0, 0, *(getattr(row, name) for name in _LEVELS)))
        elif (place := places.get(beginning(row.starts, span.minutes))) is not None:
            place.add(row)
    for point in points:  # Carry the last measurement forward into steps that have none.
        for name in _LEVELS:
            if getattr(point, name) is None:
                setattr(point, name, getattr(held, name))
            else:
                setattr(held, name, getattr(point, name))
    return History(span, points, levels)


def joined(points: Iterable[Point], period: Callable[[datetime], object]) -> list[Point]:
    """Merge consecutive points that belong to the same `period`."""
    found: list[Point] = []
    last: object = None
    for point in points:
        if not found or period(point.starts) != last:
            found.append(Point(point.starts))
            last = period(point.starts)
        found[-1].add(point)
    return found
