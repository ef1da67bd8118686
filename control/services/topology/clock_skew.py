"""Detects clock skew by comparing the clock of each node with that of the regional database.

The database is the reference because nodes whose clocks differ too much reject each other's requests. The offsets are
stored in a lease row that is never acquired.
"""

from __future__ import annotations

import json
import time
from collections.abc import Callable, Mapping

from django.db import connections, router

from dataplane.metadata.database.tables import LEASE
from dataplane.metadata.models import LeaseRow

NAME = "clock-offsets"
INTERVAL_SECONDS = 60.0
MAX_SKEW_SECONDS = 5.0
"""The largest difference between two clocks that is not a problem. The alert `AnvilClockSkew` has the same limit."""
_MAX_AGE_SECONDS = 3 * INTERVAL_SECONDS
# This is one statement, so that a node that freezes cannot keep the row locked.
_STORE = f"""
    INSERT INTO {LEASE} AS lease (name, holder, token, expires, cursor) VALUES (%s, '', 0, now(), %s::jsonb)
    ON CONFLICT (name) DO UPDATE SET cursor = (lease.cursor - %s::text[]) || excluded.cursor
"""  # noqa: S608 - the table name is a constant


def measure(node_id: str, clock: Callable[[], float] = time.time) -> float:
    """Store and return the seconds by which this node's clock is ahead of the database's.

    The result is the smallest offset that is consistent with the round trip, so latency is never taken for skew.
    """
    expired = [each for each, seconds in _stored_offsets().items() if seconds is None]
    sent_at, now, received_at = clock(), _database_time(), clock()
    offset_seconds = min(max(now, sent_at), received_at) - now
    measurement = {node_id: {"offset_seconds": offset_seconds, "measured_at": now}}
    with connections[router.db_for_write(LeaseRow)].cursor() as cursor:
        cursor.execute(_STORE, [NAME, json.dumps(measurement), expired])
    return offset_seconds


def offsets() -> dict[str, float]:
    """Return the recent offsets in seconds by node ID. Stopped nodes have none."""
    return {node_id: seconds for node_id, seconds in _stored_offsets().items() if seconds is not None}


def problem(offsets_by_name: Mapping[str, float]) -> str:
    """Return a message about the two clocks that differ most, or "" if they are close enough."""
    clocks = {f"the node {name}": seconds for name, seconds in offsets_by_name.items()} | {"the database server": 0.0}
    ahead, behind = max(clocks, key=clocks.__getitem__), min(clocks, key=clocks.__getitem__)
    if (skew_seconds := clocks[ahead] - clocks[behind]) <= MAX_SKEW_SECONDS:
        return ""
    return (
        f"The clock of {ahead} is {skew_seconds:,.0f} seconds ahead of that of {behind}. Synchronize the clocks of all "
        "machines with NTP."
    )


def _stored_offsets() -> dict[str, float | None]:
    """Return the offsets by node ID, with None for those that are old or precede a backward step of the reference."""
    stored = LeaseRow.objects.filter(name=NAME).values_list("cursor", flat=True).first() or {}
    now = _database_time()
    return {
        node_id: each["offset_seconds"] if 0 <= now - each["measured_at"] <= _MAX_AGE_SECONDS else None
        for node_id, each in stored.items()
    }


def _database_time() -> float:
    with connections[router.db_for_write(LeaseRow)].cursor() as cursor:
        cursor.execute("SELECT extract(epoch FROM clock_timestamp())")
        return float(cursor.fetchone()[0])
