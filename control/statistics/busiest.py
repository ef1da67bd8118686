"""Ranks the region's clients and buckets by their recent requests or transferred bytes."""

from __future__ import annotations

from datetime import datetime
from typing import Any, Final

from django.db.models import F, Sum

from control.models import Bucket
from dataplane.metadata.models import StatisticsRow
from dataplane.metadata.statistics.statistics_rows import MINUTES, REQUEST_MINUTES
from dataplane.telemetry.traffic import CLIENT_PREFIX, bucket_subject

LIMIT: Final = 10
_BUCKET_PREFIX: Final = bucket_subject(0)[:-1]


def busiest_clients(since: datetime, *, by_bytes: bool) -> list[dict[str, Any]]:
    """Return the totals of the top clients since a time in the last day. `app` is "" without authentication."""
    rows = _top(CLIENT_PREFIX, since, by_bytes=by_bytes)
    for row in rows:
        row["address"], _, row["app"] = row["subject"].removeprefix(CLIENT_PREFIX).rstrip("/").partition("/")
    return rows


def busiest_buckets(since: datetime, *, by_bytes: bool) -> list[dict[str, Any]]:
    """Return the totals of the top buckets since a time in the last day. `bucket` is None if it was deleted."""
    rows = {
        int(row["subject"].removeprefix(_BUCKET_PREFIX)): row for row in _top(_BUCKET_PREFIX, since, by_bytes=by_bytes)
    }
    buckets = Bucket.objects.select_related("tenant").in_bulk(list(rows))
    return [row | {"bucket": buckets.get(pk)} for pk, row in rows.items()]


def _top(prefix: str, since: datetime, *, by_bytes: bool) -> list[dict[str, Any]]:
    rows = StatisticsRow.objects.filter(
        minutes__in=(REQUEST_MINUTES, MINUTES), starts__gte=since, subject__startswith=prefix, requests__gt=0
    )
    totals = rows.values("subject").annotate(
        count=Sum("requests"),
        errors=Sum(F("client_errors") + F("server_errors")),
        received=Sum("received_bytes"),
        sent=Sum("sent_bytes"),
    )
    order = F("received") + F("sent") if by_bytes else F("count")
    return [dict(row) for row in totals.order_by(order.desc(), "subject")[:LIMIT]]
