"""Builds the console's request and capacity charts, with their summaries and data tables."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import UTC, datetime
from typing import Any, NamedTuple

from django.db import DatabaseError, InterfaceError
from django.db.models import Sum
from django.http import HttpRequest, HttpResponse
from django.utils import timezone

from control.admin.usage import in_own_region, usage_of
from control.deployment import get_deployment
from control.models import Bucket, Node, Store, Tenant
from control.services.topology.capacity import total_capacity
from control.services.topology.lost_stores import usable_stores
from control.sizes import format_limit, in_units
from control.statistics.bucket_usage import own_usage_rows
from control.statistics.charts import COUNT, SECONDS, SIZE, Chart, ChartSeries, draw, format_step_time, ticks
from control.statistics.forecast import format_forecast
from control.statistics.history import SPANS, HistoryPoint, HistorySpan, StatisticsHistory, history_of, merge_points
from control.statistics.number_format import count_text, seconds_text
from dataplane.metadata.models import BucketUsageRow
from dataplane.telemetry.traffic import REGION, bucket_subject, node_subject, tenant_subject

_PERIODS = {
    "hour": ("%H:%M", lambda moment: moment),
    "day": ("%H:00", lambda moment: (moment.date(), moment.hour)),
    "month": ("%Y-%m-%d", lambda moment: moment.date()),
    "year": ("%Y-%m", lambda moment: (moment.year, moment.month)),
}
"""The label format and grouping function for the rows of the data table, by time span."""


class ChartSubject(NamedTuple):
    """The region, bucket, tenant or node that charts describe, with its current usage and limits."""

    name: str
    stored_bytes: int | None = None
    quota_bytes: int | None = None
    used_bytes: int | None = None
    capacity_bytes: int | None = None


def region_charts(request: HttpRequest) -> dict[str, Any]:
    """Return the template context for the region's charts on the overview page."""
    return _panel(
        request, lambda: _with_drives(REGION, Store.objects.filter(region__name=_region()), _stored_bytes(None))
    )


def charts_of(request: HttpRequest, row: Any) -> dict[str, Any]:
    """Return the template context for the charts of a bucket, tenant or node."""
    return _panel(request, lambda: _subject_of(row))


def _region() -> str:
    return get_deployment().regional.region


def _stored_bytes(tenant: Tenant | None) -> int:
    rows = BucketUsageRow.objects.all() if tenant is None else own_usage_rows(tenant)
    return int(rows.aggregate(bytes=Sum("bytes"))["bytes"] or 0)


def _with_drives(name: str, stores: Any, stored_bytes: int | None = None) -> ChartSubject:
    capacity = total_capacity(usable_stores(stores.select_related("node").filter(last_seen_at__isnull=False)))
    if not capacity.capacity_bytes:
        return ChartSubject(name, stored_bytes)
    return ChartSubject(name, stored_bytes, None, capacity.used_bytes, capacity.capacity_bytes)


def _subject_of(row: Any) -> ChartSubject | None:
    """Return the chart subject for a row, or None if it belongs to another region, which stores its history."""
    match row:
        case Bucket() if row.region.name == _region():
            usage = usage_of(row)
            return ChartSubject(bucket_subject(row.pk), None if usage is None else usage.bytes, row.quota_bytes)
        case Tenant():
            quota = None if get_deployment().other_regions else row.quota_bytes  # It covers all regions.
            return ChartSubject(tenant_subject(row.pk), _stored_bytes(row), quota)
        case Node() if row.region.name == _region():
            return _with_drives(node_subject(row.node_id), row.stores)
    return None


class ChartedAdmin:
    """An admin mixin that shows the charts of a tenant or node above its fields."""

    change_form_outer_before_template: Any = "control/admin/charts.html"

    def render_change_form(
        self, request: HttpRequest, context: dict[str, Any], *args: Any, **kwargs: Any
    ) -> HttpResponse:
        row = kwargs.get("obj")
        if row is not None:
            context |= charts_of(request, row)
        return super().render_change_form(request, context, *args, **kwargs)  # type: ignore[misc,no-any-return]


def _panel(request: HttpRequest, find: Any) -> dict[str, Any]:
    """Return the context of charts.html for the subject that `find` returns."""
    now = datetime.now(UTC)
    try:
        subject = find()
        if subject is None:
            return {}
        history = history_of(subject.name, SPANS.get(request.GET.get("span", "")), now)
    except DatabaseError, InterfaceError:
        return {"charts_silent": True}
    span = history.span
    _add_current_usage(history, subject, now)
    charts = _charts(history, subject, now)
    zone = UTC if span.name == "year" else timezone.get_current_timezone()  # Daily totals are for days in UTC.
    for point in history.points:
        point.starts = point.starts.astimezone(zone)
    starts = [point.starts for point in history.points]
    return {
        "charts": charts,
        "chart_scope": in_own_region(),
        "chart_zone": str(zone),
        "charts_without_requests": not history.total.requests,
        "chart_spans": [{"name": name, "current": name == span.name} for name in SPANS],
        "chart_ticks": ticks(starts, span),
        "chart_texts": {
            "moments": [format_step_time(start, span) for start in starts],
            "charts": [chart.texts for chart in charts],
        },
        "chart_table": _table(history, span),
    }


def _add_current_usage(history: StatisticsHistory, subject: ChartSubject, now: datetime) -> None:
    """Put the current usage into the last data point, because history is only recorded every few minutes."""
    last = history.points[-1]
    if subject.stored_bytes is not None:
        last.stored_bytes = subject.stored_bytes
    if subject.capacity_bytes is not None:
        last.used_bytes, last.capacity_bytes = subject.used_bytes, subject.capacity_bytes


def _charts(history: StatisticsHistory, subject: ChartSubject, now: datetime) -> list[Chart]:
    points, total = history.points, history.total
    drawn = _request_charts(points, total, history.span) if total.requests else []
    if subject.stored_bytes is not None:
        levels = [(point.starts, point.stored_bytes) for point in history.levels if point.stored_bytes is not None]
        levels.append((now, subject.stored_bytes))
        quota = subject.quota_bytes
        drawn.append(
            draw(
                "Stored",
                [
                    ChartSeries(
                        "stored", [point.stored_bytes for point in points], "is-first", in_units(subject.stored_bytes)
                    )
                ],
                SIZE,
                note=f"of {format_limit(quota)} allowed, {format_forecast(levels, quota, now)}" if quota else "",
                empty="Nothing is stored yet.",
            )
        )
    if subject.used_bytes is not None and subject.capacity_bytes:
        levels = [(point.starts, point.used_bytes) for point in history.levels if point.used_bytes is not None]
        levels.append((now, subject.used_bytes))
        drawn.append(
            draw(
                "Drive usage",
                [ChartSeries("used", [point.used_bytes for point in points], "is-first", in_units(subject.used_bytes))],
                SIZE,
                note=f"of {in_units(subject.capacity_bytes)}, {format_forecast(levels, subject.capacity_bytes, now)}",
                top=subject.capacity_bytes,
            )
        )
    return drawn


def _request_charts(points: Sequence[HistoryPoint], total: HistoryPoint, span: HistorySpan) -> list[Chart]:
    errors = total.client_errors + total.server_errors
    return [
        draw(
            "Requests",
            [ChartSeries("requests", [point.requests for point in points], "is-first", count_text(total.requests))],
            COUNT,
        ),
        draw(
            "Errors",
            [
                ChartSeries(
                    "client", [point.client_errors for point in points], "is-first", count_text(total.client_errors)
                ),
                ChartSeries(
                    "server", [point.server_errors for point in points], "is-bad", count_text(total.server_errors)
                ),
            ],
            COUNT,
            note=f"{100 * errors / total.requests:.3g}% of requests" if errors else "",
            empty=f"No errors in the last {span.name}.",
        ),
        draw(
            "Latency",
            [
                _latency("p50", 0.5, "is-first", points, total),
                _latency("p99", 0.99, "is-second", points, total),
            ],
            SECONDS,
        ),
        draw(
            "Transferred",
            [
                ChartSeries(
                    "in", [point.received_bytes for point in points], "is-first", in_units(total.received_bytes)
                ),
                ChartSeries("out", [point.sent_bytes for point in points], "is-second", in_units(total.sent_bytes)),
            ],
            SIZE,
            empty=f"No data transferred in the last {span.name}.",
        ),
    ]


def _latency(name: str, share: float, color: str, points: Sequence[HistoryPoint], total: HistoryPoint) -> ChartSeries:
    whole = total.latency_seconds(share)
    values = [point.latency_seconds(share) for point in points]
    return ChartSeries(name, values, color, "" if whole is None else seconds_text(whole))


def _table(history: StatisticsHistory, span: HistorySpan) -> list[dict[str, str]]:
    """Return the rows of the data table, newest first, omitting periods without requests."""
    form, period = _PERIODS[span.name]
    return [_row(point, form) for point in reversed(merge_points(history.points, period)) if point.requests]


def _row(point: HistoryPoint, form: str) -> dict[str, str]:
    p50, p99 = point.latency_seconds(0.5), point.latency_seconds(0.99)
    return {
        "from": f"{point.starts:{form}}",
        "requests": count_text(point.requests),
        "client errors": count_text(point.client_errors),
        "server errors": count_text(point.server_errors),
        "p50": "" if p50 is None else seconds_text(p50),
        "p99": "" if p99 is None else seconds_text(p99),
        "in": in_units(point.received_bytes),
        "out": in_units(point.sent_bytes),
        "stored": "" if point.stored_bytes is None else in_units(point.stored_bytes),
    }
