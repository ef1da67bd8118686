"""Determines how far the journal can safely be read, and which partitions a query has to open.

Rows are read in (xid, id) order. An earlier transaction may commit later, so a reader stops below the oldest
transaction that is still writing to this database, called the *horizon*. Transactions in the server's other databases
are ignored, although PostgreSQL's own snapshots include them.

A week of journal has about 200 partitions, and opening one costs as much as reading from it. Readers therefore give a
start time as a constant, so that the planner prunes the older partitions.
"""

from __future__ import annotations

from datetime import datetime, timedelta
from typing import Final

from dataplane.metadata.database.tables import JOURNAL, JOURNAL_CURSOR, JOURNAL_SEQUENCE, Statement, statement

TIME_SLACK: Final = timedelta(hours=1)
"""The maximum by which a row's creation time may precede that of earlier journal rows.

It allows for long transactions and for the server's clock being set back.
"""

ANY_TIME: Final = "created > '-infinity'::timestamptz"
"""The placeholder condition that `with_time_bounds` replaces with time bounds."""

# The snapshot is taken before pg_stat_activity is read. Transactions below both bounds have ended and are visible to
# later statements. Backends report only the low 32 bits of their transaction id.
_HORIZON = """
    SELECT least(next, min(next - behind)) FROM (SELECT pg_snapshot_xmax(pg_current_snapshot())::text::bigint AS next) s
    LEFT JOIN LATERAL (
        SELECT (next - backend_xid::text::bigint) & 4294967295 AS behind FROM pg_stat_activity
        WHERE datname = current_database() AND backend_xid IS NOT NULL AND pid <> pg_backend_pid()
    ) writing ON behind < 2147483648
    GROUP BY next
    """

POSITION = statement(
    f"""
    SELECT position_xid::text, position_id, position_created, now(),
        greatest(position_xid, ({_HORIZON})::text::xid8)::text
    FROM {JOURNAL_CURSOR} WHERE name = %(name)s::text
    """
)
"""The query for a reader's position and the horizon. Subsequent statements may read up to that horizon."""


def epoch_of(table: str) -> str:
    """Return an SQL expression whose value changes after a restore, a failover or a point-in-time recovery.

    Positions from an earlier epoch are invalid. A migration defines the function `TABLE_timeline`.
    """
    return f"""md5(concat_ws('/', (SELECT system_identifier FROM pg_control_system()),
        {table}_timeline(), '{table}'::regclass::oid))"""


def sample_query(table: str, sequence: str) -> str:
    """Return the query that samples the transaction state for a reader that follows `table` by sequence number.

    It selects the next transaction id, the horizon, the last value of `sequence`, the time and the epoch.
    """
    # A snapshot's xmax follows the last completed transaction, so newer ones may already be running.
    return f"""
        SELECT greatest(next, max(xid) + 1), least(next, min(xid)),
            coalesce(pg_sequence_last_value('{sequence}'::regclass), 0), now(), {epoch_of(table)}
        FROM (SELECT pg_snapshot_xmax(pg_current_snapshot())::text::bigint AS next) s
        LEFT JOIN LATERAL (
            SELECT next - ((next - backend_xid::text::bigint + 2147483648) & 4294967295) + 2147483648 AS xid
            FROM pg_stat_activity
            WHERE datname = current_database() AND backend_xid IS NOT NULL AND pid <> pg_backend_pid()
        ) writing ON true
        GROUP BY next
        """


SAMPLE = statement(sample_query(JOURNAL, JOURNAL_SEQUENCE))

OLDEST_WRITER = statement(
    """
    SELECT pid, backend_xid::text, extract(epoch FROM clock_timestamp() - xact_start)::float8, usename::text,
        application_name, client_addr::text, state
    FROM pg_stat_activity
    WHERE datname = current_database() AND backend_xid IS NOT NULL AND pid <> pg_backend_pid()
    ORDER BY age(backend_xid) DESC LIMIT 1
    """
)
"""The query for the oldest open write transaction, which holds back the journal's readers."""


def with_time_bounds(
    query: Statement, since: datetime | None, now: datetime | None, *, until_now: bool = False
) -> bytes:
    """Return `query` with time bounds that exclude the partitions that ended before `since`.

    The text changes only once an hour, so it can stay prepared. `until_now` also excludes future partitions. These
    contain rows if the server's clock was once ahead, so use it only if missing some rows is acceptable.
    """
    bounds = []
    if since is not None and now is not None and since <= now:  # Otherwise the clock was set back.
        bounds.append(f"created >= '{_hour(since - TIME_SLACK)}'::timestamptz")
    if until_now and now is not None:
        bounds.append(f"created < '{_hour(now + 2 * TIME_SLACK)}'::timestamptz")
    return query.replace(ANY_TIME.encode(), " AND ".join(bounds).encode()) if bounds else query


def _hour(moment: datetime) -> str:
    return moment.replace(minute=0, second=0, microsecond=0).isoformat()
