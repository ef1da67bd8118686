"""The log of relationship and schema changes that watchers read. Entries are retained for a day.

`record` serializes a tenant's writers until they commit, so the tenant's changes commit in ID order. A reader that sees
one change also sees all earlier ones.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable
from datetime import timedelta
from typing import Any, Final

from django.db import connection

from control.models import RelationChange as Row
from dataplane.metadata.journal.change_order import TransactionSample
from dataplane.metadata.journal.horizon import OLDEST_WRITER, epoch_of, sample_query
from dataplane.relations.api_types import RelationshipUpdate
from dataplane.relations.changes import RETENTION, ChangeLogPosition, RelationChange, read_updates, write_updates

TABLE: Final = Row._meta.db_table
BATCH_SIZE: Final = 100
"""The maximum number of changes read per query. Each can contain up to a thousand relationships."""
_SLACK: Final = timedelta(hours=1)
_PRUNE_BATCH_SIZE: Final = 20
"""The maximum number of expired entries that each write deletes. This keeps the log small without a cleanup job."""

_LOCK_TENANT = f"SELECT pg_advisory_xact_lock(hashtextextended('{TABLE}', %s))"
_RECORD = f"""
    WITH old AS (
        DELETE FROM {TABLE} WHERE id IN (
            SELECT id FROM (
                SELECT id, created FROM {TABLE} WHERE tenant_id = %(tenant)s ORDER BY id LIMIT {_PRUNE_BATCH_SIZE}
            ) first WHERE created < now() - %(kept)s::interval
        )
    )
    INSERT INTO {TABLE} (tenant_id, updates, of_schema) VALUES (%(tenant)s, %(updates)s, %(of_schema)s)
    """
_HORIZON = sample_query(TABLE, f"{TABLE}_id_seq")
_LATEST = f"SELECT {epoch_of(TABLE)}, coalesce(max(id), 0), now() FROM {TABLE} WHERE tenant_id = %s"
_CHANGES_AFTER = f"""
    SELECT id, created, tenant_id, updates, of_schema FROM {TABLE}
    WHERE tenant_id = ANY (%s) AND id > %s AND id <= %s
    ORDER BY id LIMIT {BATCH_SIZE}
    """


def record(tenant_id: int, updates: Iterable[RelationshipUpdate] = (), *, of_schema: bool = False) -> None:
    """Append an entry to the change log.

    Call this last in a transaction, because it blocks the tenant's other writers until the transaction ends.
    """
    values: dict[str, Any] = {
        "tenant": tenant_id,
        "kept": RETENTION + _SLACK,
        "updates": write_updates(updates),
        "of_schema": of_schema,
    }
    with connection.cursor() as cursor:
        cursor.execute(_LOCK_TENANT, [tenant_id])
        cursor.execute(_RECORD, values)


def read_horizon() -> tuple[TransactionSample, str]:
    """Return a sample of PostgreSQL's transaction state, and the database epoch.

    The sample has the log's last sequence number across all tenants, and the horizon, which is the transaction ID
    below which all transactions have ended.
    """
    [(next_xid, horizon_xid, number, now, epoch)] = _rows(_HORIZON)
    return TransactionSample(next_xid, horizon_xid, number, now), epoch


def oldest_writer() -> list[Any]:
    """Return a description of the oldest open write transaction, which watchers have to wait for."""
    return _rows(OLDEST_WRITER.decode())


def latest(tenant_id: int) -> ChangeLogPosition:
    """Return the tenant's current position in the change log.

    Call this before reading relationships. The read then includes every change up to the position, and possibly later
    ones.
    """
    [row] = _rows(_LATEST, [tenant_id])
    return ChangeLogPosition(*row)


def changes_after(tenant_ids: Collection[int], after: int, last: int) -> list[RelationChange]:
    """Return up to `BATCH_SIZE` of the tenants' changes with IDs in the range (`after`, `last`], in order."""
    rows = _rows(_CHANGES_AFTER, [list(tenant_ids), after, last])
    return [
        RelationChange(number, created, tenant_id, read_updates(text), of_schema)
        for number, created, tenant_id, text, of_schema in rows
    ]


def _rows(statement: str, parameters: Any = None) -> list[Any]:
    with connection.cursor() as cursor:
        cursor.execute(statement, parameters)
        return list(cursor.fetchall())
