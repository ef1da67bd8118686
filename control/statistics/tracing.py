"""Traces live requests on all nodes in the region."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from dataclasses import asdict
from datetime import UTC, datetime, timedelta
from typing import Any, Final

from django.db import transaction

from control.services.invalidations import InvalidationKind, publish_invalidation
from dataplane.errors import InvalidArgument, QuotaExceeded
from dataplane.metadata.models import TracedRow, TraceWatcherRow
from dataplane.metadata.models.fields import ClockTimestamp
from dataplane.telemetry.live_trace import TraceFilter

WATCHER_TTL: Final = timedelta(seconds=15)
"""The time after its last poll at which a watcher expires."""
SETTLED_AFTER: Final = timedelta(milliseconds=300)
"""The minimum age of a row before it is read, because rows can become visible out of ID order."""
WATCHERS_LIMIT: Final = 20
BATCH_SIZE: Final = 100


def parse_filter(params: Mapping[str, Any]) -> TraceFilter:
    """Build a trace filter from user input. Raises `InvalidArgument`."""
    status, slower = str(params.get("status") or ""), str(params.get("slower") or "0")
    if not re.fullmatch(r"[1-5]\d{0,2}|", status):
        raise InvalidArgument("status", status, "give a status as 404, or 4 for all from 400 to 499.")
    if not re.fullmatch(r"\d{1,7}", slower):
        raise InvalidArgument("slower", slower, "give milliseconds as a whole number.")
    method, bucket = (str(params.get(name) or "").strip()[:100] for name in ("method", "bucket"))
    return TraceFilter(method, bucket, status, int(slower), bool(params.get("errors")))


def start_trace(wanted: TraceFilter) -> int:
    """Start a trace and return the watcher ID for `poll_trace`.

    Raises `QuotaExceeded` if there are too many watchers.
    """
    now = datetime.now(UTC)
    if TraceWatcherRow.objects.filter(until__gt=now).count() >= WATCHERS_LIMIT:
        raise QuotaExceeded("The number of people who watch requests", WATCHERS_LIMIT)
    row = TraceWatcherRow.objects.create(until=now + WATCHER_TTL, wanted=asdict(wanted))
    with transaction.atomic():
        publish_invalidation(InvalidationKind.TRACE, row.pk)
    return row.pk


def poll_trace(watcher: int, after: int) -> tuple[int, Sequence[Mapping[str, Any]], int]:
    """Poll a trace after row `after`. Return the last row's ID, the requests, and the number of requests omitted."""
    now = datetime.now(UTC)
    if not TraceWatcherRow.objects.filter(pk=watcher).update(until=now + WATCHER_TTL):
        raise InvalidArgument("watcher", watcher, "it has ended; begin again.")
    settled = ClockTimestamp() - SETTLED_AFTER
    rows = list(
        TracedRow.objects.filter(watcher_id=watcher, pk__gt=after, created__lt=settled).order_by("pk")[:BATCH_SIZE]
    )
    lines = [{**line, "node": row.node} for row in rows for line in row.lines]
    return rows[-1].pk if rows else after, sorted(lines, key=lambda line: line["time"]), sum(r.left_out for r in rows)


def stop_trace(watcher: int) -> None:
    TraceWatcherRow.objects.filter(pk=watcher).delete()
