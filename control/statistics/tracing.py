"""Traces live requests on all nodes in the region."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from dataclasses import asdict
from datetime import UTC, datetime, timedelta
from ipaddress import ip_network
from typing import Any, Final

from django.db import transaction

from control.models import App, Credential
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
    method, bucket, client, access_key, app = (
        str(params.get(name) or "").strip().replace("\0", "")[:200]
        for name in ("method", "bucket", "client", "access_key", "app")
    )
    return TraceFilter(
        method,
        bucket,
        status,
        int(slower),
        bool(params.get("errors")),
        client=client and _network(client),
        access_key=access_key,
        app=app,
        app_keys=_keys_of(app) if app else (),
    )


def _network(text: str) -> str:
    try:
        return str(ip_network(text, strict=False))
    except ValueError:
        raise InvalidArgument("client", text, "give an IP address, or a network such as 10.0.0.0/24.") from None


def _keys_of(app: str) -> list[str]:
    tenant, _, name = app.rpartition("/")
    apps = App.objects.filter(name=name, **({"tenant__name": tenant} if tenant else {}))
    return list(Credential.objects.filter(app__in=apps).values_list("access_key", flat=True))


def start_trace(wanted: TraceFilter) -> int:
    """Start a trace and return the watcher ID for `poll_trace`.

    Raises `QuotaExceeded` if there are too many watchers.
    """
    now = datetime.now(UTC)
    if TraceWatcherRow.objects.filter(until__gt=now).count() >= WATCHERS_LIMIT:
        raise QuotaExceeded("The number of people who watch requests", WATCHERS_LIMIT)
    # Nodes of version 0.1 reject fields that they do not know, so unused ones are omitted.
    fields = {name: value for name, value in asdict(wanted).items() if value}
    row = TraceWatcherRow.objects.create(until=now + WATCHER_TTL, wanted=fields)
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
    _add_key_owners(lines)
    return rows[-1].pk if rows else after, sorted(lines, key=lambda line: line["time"]), sum(r.left_out for r in rows)


def _add_key_owners(lines: Sequence[dict[str, Any]]) -> None:
    """Set `key_owner` in the requests that tried an existing access key and failed authentication."""
    failed = [line for line in lines if line.get("access_key") and not line["app"]]
    keys = Credential.objects.filter(access_key__in={line["access_key"] for line in failed})
    owners = {
        key: f"{tenant}/{app}" for key, tenant, app in keys.values_list("access_key", "app__tenant__name", "app__name")
    }
    for line in failed:
        line["key_owner"] = owners.get(line["access_key"])


def stop_trace(watcher: int) -> None:
    TraceWatcherRow.objects.filter(pk=watcher).delete()
