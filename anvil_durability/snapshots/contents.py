"""Defines which tables a snapshot holds, and detects whether any of them has changed.

PostgreSQL's row counters cost requests nothing, unlike triggers, and can leave out heartbeats, unlike the WAL position.
"""

from __future__ import annotations

import hashlib
from collections.abc import Iterable
from dataclasses import dataclass
from typing import Final

from django.db import connections

from anvil_durability.backup.rows.tables import TOPOLOGY_TABLES, tables_of
from anvil_durability.databases.db_router import GLOBAL_ALIAS, REGIONAL_ALIAS
from dataplane.metadata.database.tables import (
    ACCESS_LOG,
    BUCKET_USAGE,
    JOURNAL_SEQUENCE,
    LEASE,
    STATISTICS,
    TASK,
    TIER_COPY,
)
from dataplane.metadata.models import ClosedTenantRow, RetiredBlobsRow, TaskRow
from dataplane.metadata.redundancy.recode_rows import HELD_PRIORITY
from dataplane.metadata.tasks.kinds import TaskKind
from dataplane.metadata.usage.ledger import DAY_SECONDS

_BOOKKEEPING: Final = frozenset(
    {
        "control_backupschedule",
        "control_dailyusage",
        "control_externalidentity",
        "control_store",
        "control_usageledger",
        ACCESS_LOG,
        BUCKET_USAGE,
        LEASE,
        STATISTICS,
        TASK,
    }
)
"""Tables that change without any write by a client. What an operator changes in them leaves an audit entry."""

# The server reports its counters a few seconds late and resets them after a crash. The journal's sequence does neither,
# but covers only objects. Without counters, every check must count as a change.
_ACTIVITY: Final = """
    SELECT extract(epoch FROM clock_timestamp())::float8, concat_ws(' ',
        extract(epoch FROM pg_postmaster_start_time()),
        (SELECT sum(pg_stat_get_tuples_inserted(id) + pg_stat_get_tuples_updated(id) + pg_stat_get_tuples_deleted(id))
            FROM unnest(%s::text[]) AS name, to_regclass(name) AS id),
        pg_sequence_last_value(to_regclass(%s)),
        CASE WHEN NOT current_setting('track_counts')::bool THEN clock_timestamp() END)
    """


@dataclass(frozen=True, slots=True)
class DatabaseState:
    now: float
    """The current Unix time according to the regional database."""
    fingerprint: str
    """A digest that changes whenever a new snapshot is needed."""


def snapshot_tables() -> dict[str, list[str]]:
    """Return the tables by database alias: those of a backup, and those that describe the cluster itself."""
    return {
        GLOBAL_ALIAS: sorted([*tables_of(GLOBAL_ALIAS), *TOPOLOGY_TABLES]),
        REGIONAL_ALIAS: sorted([*tables_of(REGIONAL_ALIAS), LEASE, TIER_COPY]),
    }


def read_state(key_ids: Iterable[str]) -> DatabaseState:
    """Return the database time and a digest of both databases' write activity, using Django's connections.

    The digest also covers `key_ids`, because a snapshot needs all server keys.
    """
    parts, now = sorted(key_ids), 0.0
    tables = snapshot_tables()
    for alias in (GLOBAL_ALIAS, REGIONAL_ALIAS):
        with connections[alias].cursor() as cursor:
            cursor.execute(_ACTIVITY, [sorted(set(tables[alias]) - _BOOKKEEPING), JOURNAL_SEQUENCE])
            now, activity = cursor.fetchone()
        parts.append(activity)
    # Requests that only read leave nothing but usage, of which a recovery should lose at most a day.
    parts.append(str(now // DAY_SECONDS))
    held = TaskRow.objects.filter(kind=TaskKind.DELETE_OBJECT, priority=HELD_PRIORITY, dead=False)
    if RetiredBlobsRow.objects.exists() or held.exists():
        parts.append(str(now))  # Their space returns only when newer snapshots replace those that refer to them.
    elif ClosedTenantRow.objects.exclude(ended=None).exists():
        parts.append(str(now))  # A purged tenant is gone only when newer snapshots replace those that have it.
    return DatabaseState(now, hashlib.sha256("\n".join(parts).encode()).hexdigest()[:16])
