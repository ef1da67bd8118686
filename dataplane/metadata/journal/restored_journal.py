"""Renumbers a journal that was restored into another database server, so that its readers can continue.

The journal is read in transaction id order, and each server has its own counter. After `pg_restore` into a fresh
server, the rows and reader positions are ahead of all new writes. Quotas, usage and notifications would stall until the
new server had run as many transactions as the old one.

In that case, one transaction applies the uncounted usage, gives the unread rows this server's transaction id, removes
the other rows and repositions the readers. Positions and rows are therefore always comparable. A reader may receive a
row twice, but never misses one.

Nothing needs to be done for physical copies (base backup, point-in-time recovery, promoted standby, pg_upgrade), which
preserve the counter, or on a server whose counter is already ahead of the old one.
"""

from __future__ import annotations

import logging

from dataplane.metadata.database.pool import Connection
from dataplane.metadata.database.tables import BUCKET_USAGE, JOURNAL, JOURNAL_CURSOR, statement

logger = logging.getLogger("dataplane.metadata.journal.restored_journal")

RECOUNT = "recount"
"""The name of the cursor row that exists while bucket usage must be recounted.

Its `position_id` is the last bucket that was counted. See `usage_recount.py`.
"""

REQUEST_RECOUNT = f"""
    INSERT INTO {JOURNAL_CURSOR} (name, position_xid, position_id) VALUES ('{RECOUNT}', '0'::xid8, 0)
    ON CONFLICT (name) DO UPDATE SET position_xid = excluded.position_xid, position_id = excluded.position_id
    """

_COLUMNS = "id, created, bucket_id, size, bytes_delta, versions_delta, kind, key, version_id, etag, details"
_KEPT = f"{JOURNAL}_kept"

POSITION_IS_AHEAD = statement(
    f"SELECT EXISTS (SELECT FROM {JOURNAL_CURSOR} WHERE position_xid > pg_snapshot_xmax(pg_current_snapshot()))"
)

# This reads an index of every partition, so each process runs it only once.
ROW_IS_AHEAD = statement(f"SELECT EXISTS (SELECT FROM {JOURNAL} WHERE xid > pg_snapshot_xmax(pg_current_snapshot()))")

# Lock the readers first, because a roll-up locks its position and then reads the journal.
LOCK_READERS = statement(f"SELECT FROM {JOURNAL_CURSOR} ORDER BY name FOR UPDATE")
LOCK_JOURNAL = f"LOCK TABLE {JOURNAL} IN ACCESS EXCLUSIVE MODE"

APPLY_USAGE = statement(
    f"""
    INSERT INTO {BUCKET_USAGE} AS u (bucket_id, versions, bytes)
    SELECT bucket_id, sum(versions_delta), sum(bytes_delta) FROM {JOURNAL}
    WHERE (xid, id) > (
        coalesce((SELECT position_xid FROM {JOURNAL_CURSOR} WHERE name = 'usage'), '0'::xid8),
        coalesce((SELECT position_id FROM {JOURNAL_CURSOR} WHERE name = 'usage'), 0)
    )
    GROUP BY bucket_id
    ON CONFLICT (bucket_id) DO UPDATE SET
        versions = u.versions + excluded.versions, bytes = u.bytes + excluded.bytes, updated = clock_timestamp()
    """
)

COPY_UNREAD = f"""
    CREATE TABLE {_KEPT} AS SELECT {_COLUMNS} FROM {JOURNAL}
    WHERE (xid, id) > (
        SELECT position_xid, position_id FROM (
            SELECT position_xid, position_id FROM {JOURNAL_CURSOR} WHERE name NOT IN ('usage', '{RECOUNT}')
            UNION ALL
            SELECT '0'::xid8, 0 WHERE NOT EXISTS (SELECT FROM {JOURNAL_CURSOR} WHERE name = 'notifications')
        ) readers
        ORDER BY position_xid, position_id LIMIT 1
    )
    """

RENUMBER = (
    f"TRUNCATE {JOURNAL}",
    f"INSERT INTO {JOURNAL} ({_COLUMNS}) SELECT {_COLUMNS} FROM {_KEPT} ORDER BY id",
    f"DROP TABLE {_KEPT}",
)

# The retained rows have this transaction's id. The usage reader is placed after them, and all other readers before
# them.
MOVE_READERS = statement(
    f"""
    INSERT INTO {JOURNAL_CURSOR} (name, position_xid, position_id, position_created)
    SELECT name, pg_current_xact_id(), CASE name WHEN 'usage' THEN 9223372036854775807 ELSE 0 END,
        CASE name WHEN 'usage' THEN clock_timestamp() END
    FROM (SELECT name FROM {JOURNAL_CURSOR} UNION SELECT unnest('{{usage,notifications}}'::text[])) readers
    WHERE name <> '{RECOUNT}'
    UNION ALL
    SELECT '{RECOUNT}', '0'::xid8, 0, NULL
    ON CONFLICT (name) DO UPDATE SET
        position_xid = excluded.position_xid, position_id = excluded.position_id,
        position_created = excluded.position_created, updated = clock_timestamp()
    """
)


class RestoredJournal:
    """Checks for a restored journal on each new connection of a pool, before the connection is used for writes."""

    def __init__(self) -> None:
        self._rows_seen = False

    async def take_over(self, connection: Connection) -> None:
        """Renumber the journal if it came from another server. Several processes can safely run this at once."""
        if not await self._is_ahead(connection):
            self._rows_seen = True
            return
        async with connection.transaction():
            await connection.execute(LOCK_READERS)
            await connection.execute(LOCK_JOURNAL)
            if not await self._is_ahead(connection):
                return
            await connection.execute(APPLY_USAGE)
            kept = await connection.execute(COPY_UNREAD)
            for change in RENUMBER:
                await connection.execute(change)
            await connection.execute(MOVE_READERS)
        logger.warning(
            "The regional database was restored from another server's dump: the journal continues from here, and the "
            "usage of all buckets is counted again",
            extra={"unread_events": kept.rowcount},
        )

    async def _is_ahead(self, connection: Connection) -> bool:
        for query in (POSITION_IS_AHEAD,) if self._rows_seen else (POSITION_IS_AHEAD, ROW_IS_AHEAD):
            cursor = await connection.execute(query)
            if await cursor.fetchone() == (True,):
                return True
        return False
