"""The page that shows the usage of all regions for a range of days. A tenant's administrators see only their own."""

from __future__ import annotations

from dataclasses import replace
from datetime import UTC, date, datetime, timedelta
from typing import Any, Final

from django.contrib.admin import ModelAdmin
from django.core.exceptions import PermissionDenied
from django.http import HttpRequest, HttpResponse
from django.template.response import TemplateResponse
from django.urls import URLPattern, path
from django.views.generic import View

from control.admin.tenancy import tenant_of
from control.models import Tenant, UsageLedger
from control.sizes import in_units
from control.statistics.charts import COUNT, SIZE, Chart, ChartSeries, ChartUnit, Tick, draw
from control.statistics.number_format import count_text
from control.usage import spreadsheet
from control.usage.report import Line, UsageQuery, UsageReport, lines_of, parse_query, report
from dataplane.contracts.usage import COUNTERS, REQUEST_COUNTERS
from dataplane.errors import InvalidArgument, NoSuchResource
from dataplane.metadata.usage.ledger import DAY_SECONDS, day_of, seconds_left

NAME: Final = "control_usage"
SHOWN_LINES: Final = 200
_FIELDS: Final = ("from", "to", "by", "tenant", "bucket", "region")
_GROUPINGS: Final = {
    "tenant": "By tenant",
    "bucket": "By bucket",
    "region": "By region",
    "tenant,region": "By tenant and region",
    "day": "By day",
}
_CHART_DAYS: Final = 1096


def usage_urls(admin: ModelAdmin[Any]) -> list[URLPattern]:
    """Return the URL pattern of the usage page, to be mounted under `admin`."""
    return [path("usage/", admin.admin_site.admin_view(UsageView.as_view(admin=admin)), name=NAME)]


class UsageView(View):
    admin: ModelAdmin[Any] | None = None

    def get(self, request: HttpRequest) -> HttpResponse:
        assert self.admin is not None
        if (tenant_id := tenant_of(request)) == 0:
            raise PermissionDenied
        asked, now = {name: request.GET.get(name, "").strip()[:200] for name in _FIELDS}, datetime.now(UTC)
        asked["by"] = asked["by"] or ("tenant" if tenant_id is None else "bucket")
        context: dict[str, Any] = {
            "title": "Usage",
            "asked": asked,
            "groupings": _GROUPINGS,
            "regions": UsageLedger.objects.order_by("region").values_list("region", flat=True).distinct(),
            "is_operator": tenant_id is None,
        }
        try:
            names = {name: asked[name] for name in ("by", "tenant", "bucket", "region")}
            query = parse_query(now, first_day=asked["from"], last_day=asked["to"], tenant_id=tenant_id, **names)
            found = report(query, now)
        except (InvalidArgument, NoSuchResource) as error:
            context["problem"] = str(error)
        else:
            if "csv" in request.GET and not found.missing:
                return _download(found)
            asked |= {"from": str(query.first_day), "to": str(query.last_day)}
            context |= {"report": found, "shown_region": query.region, **_table(found), **_charts(query, now)}
        return TemplateResponse(
            request, "control/admin/usage.html", self.admin.admin_site.each_context(request) | context
        )


def _download(found: UsageReport) -> HttpResponse:
    name = f"usage-{found.query.first_day}-to-{found.query.last_day}.csv"
    headers = {"Content-Disposition": f'attachment; filename="{name}"'}
    return HttpResponse(spreadsheet.as_csv(found), content_type="text/csv; charset=utf-8", headers=headers)


def _byte_hours(amount: int) -> str:
    return f"{in_units(amount).removesuffix('s')}-hours"


def _table(found: UsageReport) -> dict[str, Any]:
    keys = [key for key in found.query.keys if key != "tenant_id"]
    classes, lines = spreadsheet.storage_classes(found.lines), found.lines
    total = {name: sum(line[name] for line in lines) for name in COUNTERS}
    by_class = {name: sum(line["byte_hours_by_class"].get(name, 0) for line in lines) for name in classes}
    headings = [
        *(f"Stored in {name}" for name in classes),
        *("Reads", "Writes", "Lists", "Deletes", "Other", "Failed", "In", "Out"),
    ]

    def figures(line: Line) -> list[tuple[str, str]]:
        texts = [
            *(_byte_hours(line["byte_hours_by_class"].get(name, 0)) for name in classes),
            *(count_text(line[name]) for name in REQUEST_COUNTERS),
            *(in_units(line[name]) for name in ("received_bytes", "sent_bytes")),
        ]
        return list(zip(headings, texts, strict=True))

    shown = lines if "day" in keys else sorted(lines, key=lambda line: -line["byte_hours"])
    shown = shown[:SHOWN_LINES]
    present = Tenant.objects.in_bulk([line["tenant_id"] for line in shown if "tenant_id" in line])

    def label(line: Line, key: str) -> str:
        is_deleted = key == "tenant" and line["tenant_id"] not in present
        return f"{line[key]} (deleted)" if is_deleted else str(line[key])

    return {
        "keys": keys,
        "headings": headings,
        "rows": [([label(line, key) for key in keys], figures(line)) for line in shown],
        "total": figures(total | {"byte_hours_by_class": by_class}),
    }


def _charts(query: UsageQuery, now: datetime) -> dict[str, Any]:
    """Return the context of the charts, which have a step for each day up to today."""
    lines = {line["day"]: line for line in lines_of(replace(query, by=("day",)), now)}
    if not lines:
        return {}
    last = min(query.last_day, day_of(now))
    count = min((last - query.first_day).days + 1, _CHART_DAYS)
    days = [last - timedelta(days_ago) for days_ago in reversed(range(count))]

    def series(name: str, colour: str, unit: ChartUnit, *columns: str) -> ChartSeries:
        values = [sum(lines[day][column] for column in columns) if day in lines else 0 for day in days]
        return ChartSeries(name, values, colour, unit.text(sum(values)))

    def hours(day: date) -> float:
        return max(DAY_SECONDS - seconds_left(now), 1) / 3600 if day == day_of(now) else 24

    stored = [lines[day]["byte_hours"] / hours(day) if day in lines else 0 for day in days]
    traffic = [series("Out", "is-first", SIZE, "sent_bytes"), series("In", "is-second", SIZE, "received_bytes")]
    charts: list[Chart] = [
        draw(
            "Stored",
            [ChartSeries("Stored", stored, "is-first", in_units(sum(stored) / max(count, 1)))],
            SIZE,
            note="Daily average",
            empty="Nothing",
        ),
        draw("Requests", [series("Requests", "is-first", COUNT, *REQUEST_COUNTERS)], COUNT, empty="None"),
        draw("Transferred", traffic, SIZE, empty="Nothing"),
    ]
    labels = [f"{day:%b} {day.day}" for day in days]
    steps = sorted({count * quarter // 4 for quarter in (1, 2, 3)})
    return {
        "charts": charts if days else [],
        "chart_ticks": [Tick(100 * (step + 0.5) / count, labels[step]) for step in steps if days],
        "chart_texts": {"moments": labels, "charts": [chart.texts for chart in charts]},
    }
