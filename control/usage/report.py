"""Sums the usage of a range of days by tenant, bucket, region or day, and says what the sums still lack."""

# ruff: noqa: S608 - the statement is built from constants

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from datetime import date, datetime, timedelta
from itertools import chain
from typing import Any, Final

from django.db import connection

from control.models import Bucket, DailyUsage, Region, Tenant, UsageLedger
from control.services import region_status
from control.services.topology import regions
from control.services.topology.nodes import LOST_AFTER_SECONDS
from dataplane.contracts.usage import COUNTERS
from dataplane.errors import InvalidArgument, NoSuchResource
from dataplane.metadata.usage.ledger import DAY_SECONDS, day_of, first_open_day

MAX_LINES: Final = 100_000
GROUPS: Final = {
    "day": ("day",),
    "region": ("region",),
    "tenant": ("tenant", "tenant_id"),
    "bucket": ("tenant", "tenant_id", "bucket"),
}
"""The columns by which each grouping sums. The ID tells a tenant from a deleted one with the same name."""
_FILTERS: Final = ("tenant", "tenant_id", "bucket", "region")
_START_DELAY: Final = timedelta(minutes=10)
"""The time within which a new region has begun to record usage."""

# A row holds the storage of its whole day. What lies in the future, or after the end of its ledger, is taken off.
_SUMS: Final = f"""
    WITH ledgers AS MATERIALIZED (
        SELECT id AS ledger_id, region, until::date AS last_day,
            {DAY_SECONDS} - floor(extract(epoch FROM until::time)) AS seconds_left
        FROM control_usageledger, LATERAL (SELECT least(ended_at, %(now)s) AT TIME ZONE 'UTC') AS cut (until)
    ), classes AS (
        SELECT {{keys}}, storage_class,
            round(sum(CASE
                WHEN day < last_day THEN byte_seconds
                WHEN day = last_day THEN greatest(byte_seconds - bytes * seconds_left, 0)
            END) / 3600) AS byte_hours,
            {", ".join(f"sum({name}) AS {name}" for name in COUNTERS)}
        FROM control_dailyusage JOIN ledgers USING (ledger_id)
        WHERE day BETWEEN %(first_day)s AND %(last_day)s {{filters}}
        GROUP BY {{keys}}, storage_class
    )
    SELECT {{keys}}, {", ".join(f"sum({name})" for name in COUNTERS)},
        array_agg(storage_class ORDER BY storage_class) FILTER (WHERE byte_hours > 0),
        array_agg(byte_hours ORDER BY storage_class) FILTER (WHERE byte_hours > 0)
    FROM classes GROUP BY {{keys}} HAVING sum(byte_hours) > 0 OR sum({" + ".join(COUNTERS)}) > 0
    ORDER BY {{keys}} LIMIT {MAX_LINES + 1}
    """

Line = dict[str, Any]


@dataclass(frozen=True, slots=True)
class UsageQuery:
    first_day: date
    last_day: date
    by: Sequence[str] = ("tenant",)
    tenant: str | None = None
    tenant_id: int | None = None
    bucket: str | None = None
    region: str | None = None

    @property
    def keys(self) -> list[str]:
        return list(dict.fromkeys(chain.from_iterable(GROUPS[name] for name in GROUPS if name in self.by)))


@dataclass(frozen=True, slots=True)
class UsageReport:
    query: UsageQuery
    lines: list[Line]
    """Each has the query's keys, `byte_hours`, `byte_hours_by_class` and the `COUNTERS`."""
    missing: list[str]
    """A message for each region whose figures are still to come, and for days that have not begun."""
    notes: list[str]
    has_today: bool

    @property
    def is_complete(self) -> bool:
        return not (self.missing or self.has_today)

    @property
    def warnings(self) -> list[str]:
        """The notes, and that the figures are provisional."""
        return [*self.notes, *(["Today has not ended, so its figures still grow."] if self.has_today else [])]


def parse_query(
    now: datetime, *, first_day: str | None, last_day: str | None, by: str | None, **filters: Any
) -> UsageQuery:
    """Return the query for a user's input. It covers the month of its last day unless it has a first one.

    Raises `InvalidArgument`.
    """
    last = _parse_day("to", last_day) or day_of(now)
    first = _parse_day("from", first_day) or last.replace(day=1)
    if first > last:
        raise InvalidArgument("from", str(first), f"it is after the last day, {last}.")
    groups = [name.strip() for name in (by or "tenant").split(",")]
    if not set(groups) <= GROUPS.keys():
        raise InvalidArgument("by", by, f"give some of {', '.join(GROUPS)}, with commas between them.")
    given = {name: value for name, value in filters.items() if value not in (None, "")}
    for name, value in given.items():
        if not str(value).isprintable():
            raise InvalidArgument(name, value, "a name has no control characters.")
    if "region" in given and (region := regions.find(given["region"])) is not None:
        given["region"] = region.name  # It may have been renamed.
    return UsageQuery(first, last, groups, **given)


def _parse_day(name: str, text: str | None) -> date | None:
    try:
        return date.fromisoformat(text) if text else None
    except ValueError:
        raise InvalidArgument(name, text, "give a day that exists, as 2026-01-31.") from None


def report(query: UsageQuery, now: datetime) -> UsageReport:
    """Return the usage up to `now`. Raises `InvalidArgument` if it has too many lines, or `NoSuchResource`."""
    missing, notes = _gaps(query, now)  # Reports that arrive meanwhile cannot make these too optimistic.
    if not (lines := lines_of(query, now)):
        _require_known_names(query)
    if query.last_day > (today := day_of(now)):
        missing.append(f"The days after {today} have not begun.")
    return UsageReport(query, lines, missing, notes, has_today=query.first_day <= today <= query.last_day)


def _require_known_names(query: UsageQuery) -> None:
    """Keep a misspelled name from passing for a subject without usage. Other tenants' names count as unknown."""
    recorded, tenants = DailyUsage.objects.all(), Tenant.objects.all()
    if query.tenant_id is not None:
        recorded, tenants = recorded.filter(tenant_id=query.tenant_id), tenants.filter(pk=query.tenant_id)
    for kind, present, past in (
        ("region", Region.objects.all(), UsageLedger.objects.all()),
        ("tenant", tenants, recorded),
        ("bucket", Bucket.objects.filter(tenant__in=tenants), recorded),
    ):
        name = getattr(query, kind)
        if name is not None and not present.filter(name=name).exists() and not past.filter(**{kind: name}).exists():
            raise NoSuchResource(kind, name)


def lines_of(query: UsageQuery, now: datetime) -> list[Line]:
    keys = query.keys
    values = {name: getattr(query, name) for name in _FILTERS if getattr(query, name) is not None}
    sums = _SUMS.format(keys=", ".join(keys), filters="".join(f" AND {name} = %({name})s" for name in values))
    with connection.cursor() as cursor:
        cursor.execute(sums, values | {"now": now, "first_day": query.first_day, "last_day": query.last_day})
        rows = cursor.fetchall()
    if len(rows) > MAX_LINES:
        advice = f"the report has more than {MAX_LINES:,} lines. Ask for fewer days or groups, or for one tenant."
        raise InvalidArgument("by", ",".join(query.by), advice)
    return [_line(keys, row) for row in rows]


def _line(keys: Sequence[str], row: Sequence[Any]) -> Line:
    *counters, classes, byte_hours = row[len(keys) :]
    by_class = dict(zip(classes or (), map(int, byte_hours or ()), strict=True))
    return {
        **dict(zip(keys, row[: len(keys)], strict=True)),
        "byte_hours": sum(by_class.values()),
        "byte_hours_by_class": by_class,
        **dict(zip(COUNTERS, map(int, counters), strict=True)),
    }


def _gaps(query: UsageQuery, now: datetime) -> tuple[list[str], list[str]]:
    """Return the messages about the regions that are yet to report, and about usage that is not recorded."""
    missing: list[str] = []
    notes: list[str] = []
    seen = region_status.last_seen()
    ledgers = list(UsageLedger.objects.exclude(reported_at=None).order_by("started_at"))
    outdated = regions.outdated()
    for region in Region.objects.filter(name__in=seen if query.region is None else seen.keys() & {query.region}):
        if day_of(region.created_at) > query.last_day or query.first_day > day_of(now):
            continue
        own = [each for each in ledgers if each.region == region.name]
        if not own or own[-1].reported_at is None:
            missing.append(f"The region {region.name} has not reported any usage yet. Check `anvil cluster status`.")
            continue
        reported_at = own[-1].reported_at
        is_silent = seen[region.name] < now - timedelta(seconds=LOST_AFTER_SECONDS)
        open_day = first_open_day(reported_at)
        if open_day <= query.last_day and (is_silent or open_day < day_of(now)):
            missing.append(
                f"The region {region.name} has reported its usage only until {_in_utc(reported_at)}. A day is complete "
                "a minute after it ends. If that has passed, check `anvil cluster status`."
            )
        notes += _unrecorded_times(query, region, own)
        if region.name in outdated:
            notes.append(
                f"The region {region.name} counts only the requests of its upgraded nodes. Upgrade the others."
            )
    return missing, notes


def _unrecorded_times(query: UsageQuery, region: Region, ledgers: Sequence[UsageLedger]) -> Iterator[str]:
    """Describe the times before the region's first ledger and between two, which an upgrade or a restore leaves."""
    since = region.created_at
    for ledger in ledgers:
        until = ledger.started_at
        if until > since + _START_DELAY and query.first_day <= day_of(until) and day_of(since) <= query.last_day:
            yield f"The region {region.name} has no record of its usage from {_in_utc(since)} to {_in_utc(until)}."
        since = ledger.reported_at or until


def _in_utc(moment: datetime) -> str:
    return f"{moment:%Y-%m-%d %H:%M} UTC"
