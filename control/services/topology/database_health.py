"""Detects silent faults of PostgreSQL: rows that vacuum cannot freeze, damage, and a standby that may lack commits.

The server's log omits errors, because those of clients can contain secrets. That also hides the errors of autovacuum,
so its effect is measured instead.
"""

from __future__ import annotations

from typing import NamedTuple

from django.db import connections, router

from control.models import Node
from dataplane.metadata.database.replication_mode import ASYNCHRONOUS_ADVICE, IS_ASYNCHRONOUS
from dataplane.metadata.models import LeaseRow
from dataplane.telemetry import metrics

INTERVAL_SECONDS = 300.0
MAX_AGE = 1_000_000_000
"""About half of the age at which PostgreSQL stops writes. The alert `AnvilDatabaseWraparound` has the same limit."""
_MANUAL = "docs/operate/monitor.md"
# The oldest database of a server stops the writes to all of them.
_HEALTH = f"""
    SELECT max(age(datfrozenxid)), max(mxid_age(datminmxid)),
        (SELECT coalesce(sum(checksum_failures), 0)::bigint FROM pg_stat_database
         WHERE checksum_last_failure > now() - interval '1 day'),
        %s AND {IS_ASYNCHRONOUS}
    FROM pg_database
"""  # noqa: S608 - built from constants


class DatabaseHealth(NamedTuple):
    transaction_age: int
    multixact_age: int
    checksum_failures: int
    has_lagging_standby: bool

    @property
    def problems(self) -> list[str]:
        found = [
            f"PostgreSQL has not frozen its rows for {age:,} {kind}, and stops all writes at about 2.1 billion. Find "
            f"out what blocks vacuum; see {_MANUAL}."
            for kind, age in (("transactions", self.transaction_age), ("multixacts", self.multixact_age))
            if age > MAX_AGE
        ]
        if self.checksum_failures:
            found.append(f"PostgreSQL has read a damaged page within the last day. Check its drive; see {_MANUAL}.")
        if self.has_lagging_standby:
            found.append(f"PostgreSQL's {ASYNCHRONOUS_ADVICE}")
        return found


def measure() -> DatabaseHealth:
    """Return the worst values of the global and the regional server."""
    rows = []
    for model in (Node, LeaseRow):
        connection = connections[router.db_for_write(model)]
        with connection.cursor() as cursor:
            cursor.execute(_HEALTH, ["," in connection.settings_dict["HOST"]])
            rows.append(cursor.fetchone())
    return DatabaseHealth(*map(max, *rows, strict=True))


def update_metrics() -> None:
    health = measure()
    metrics.DATABASE_UNFROZEN_AGE.labels("transaction").set(health.transaction_age)
    metrics.DATABASE_UNFROZEN_AGE.labels("multixact").set(health.multixact_age)
    metrics.DATABASE_CHECKSUM_FAILURES.set(health.checksum_failures)
