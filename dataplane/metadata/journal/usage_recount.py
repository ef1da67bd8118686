"""Recounts bucket usage after a restore, and once after upgrading from a release that did not detect restores.

The difference between actual and recorded usage is computed in one snapshot and added later. Concurrent writes are on
neither side of the difference, so they do not distort it.
"""

from __future__ import annotations

import logging
from typing import Any

from dataplane.metadata.database.pool import Connection, MetadataPool
from dataplane.metadata.database.tables import (
    BUCKET_STATE,
    BUCKET_USAGE,
    JOURNAL,
    JOURNAL_CURSOR,
    OBJECT_VERSION,
    statement,
)
from dataplane.metadata.journal.horizon import ANY_TIME
from dataplane.metadata.journal.restored_journal import RECOUNT
from dataplane.metadata.tasks.lease_guard import Lease, write_under_lease

logger = logging.getLogger("dataplane.metadata.journal.usage_recount")

COUNT_TIMEOUT_SECONDS = 6 * 3600
"""The timeout for counting one bucket. One core counts about a million versions per second."""

RECOUNT_POSITION = statement(f"SELECT position_id FROM {JOURNAL_CURSOR} WHERE name = '{RECOUNT}'")

NEXT_BUCKET = statement(
    f"SELECT bucket_id FROM {BUCKET_STATE} WHERE bucket_id > %(after)s::bigint ORDER BY bucket_id LIMIT 1"
)

EXTEND_TIMEOUT = f"SET LOCAL statement_timeout = '{COUNT_TIMEOUT_SECONDS}s'"

DIFFERENCE = statement(
    f"""
    SELECT coalesce(sum(versions), 0)::bigint, coalesce(sum(bytes), 0)::bigint FROM (
        SELECT count(*) AS versions, sum(size) AS bytes FROM {OBJECT_VERSION}
        WHERE bucket_id = %(bucket_id)s::bigint AND is_current
        UNION ALL
        SELECT count(*), sum(size) FROM {OBJECT_VERSION} WHERE bucket_id = %(bucket_id)s::bigint AND NOT is_current
        UNION ALL
        SELECT -versions, -bytes FROM {BUCKET_USAGE} WHERE bucket_id = %(bucket_id)s::bigint
        UNION ALL
        SELECT -sum(versions_delta), -sum(bytes_delta) FROM {JOURNAL}
        WHERE {ANY_TIME} AND bucket_id = %(bucket_id)s::bigint AND (xid, id) > (
            (SELECT position_xid FROM {JOURNAL_CURSOR} WHERE name = 'usage'),
            (SELECT position_id FROM {JOURNAL_CURSOR} WHERE name = 'usage')
        )
    ) difference
    """
)

# This does nothing if another process has counted the bucket in the meantime.
CORRECT = statement(
    f"""
    WITH counted AS (
        UPDATE {JOURNAL_CURSOR} SET position_id = %(bucket_id)s::bigint, updated = clock_timestamp()
        WHERE name = '{RECOUNT}' AND position_id = %(after)s::bigint
        RETURNING name
    )
    INSERT INTO {BUCKET_USAGE} AS u (bucket_id, versions, bytes)
    SELECT %(bucket_id)s::bigint, %(versions)s::bigint, %(bytes)s::bigint FROM counted
    WHERE %(versions)s::bigint <> 0 OR %(bytes)s::bigint <> 0
    ON CONFLICT (bucket_id) DO UPDATE SET
        versions = u.versions + excluded.versions, bytes = u.bytes + excluded.bytes, updated = clock_timestamp()
    """
)

DONE = statement(f"DELETE FROM {JOURNAL_CURSOR} WHERE name = '{RECOUNT}' AND position_id = %(after)s::bigint")


async def is_recount_pending(pool: MetadataPool) -> bool:
    return bool(await pool.read(RECOUNT_POSITION, {}))


async def recount(pool: MetadataPool, lease: Lease) -> None:
    """Recount all buckets if a recount is pending, resuming after an interruption. Raises `LeaseLostError`."""
    corrected = 0
    while pending := await pool.read(RECOUNT_POSITION, {}):
        position = {"after": pending[0][0]}
        following = await pool.read(NEXT_BUCKET, position)
        if not following:
            await _write(pool, lease, DONE, position)
            logger.info("The usage of all buckets was counted again", extra={"corrected_since_start": corrected})
            return
        [(bucket_id,)] = following
        [(versions, size)] = await read_slowly(pool, DIFFERENCE, {"bucket_id": bucket_id})
        corrected += bool(versions or size)
        await _write(pool, lease, CORRECT, {**position, "bucket_id": bucket_id, "versions": versions, "bytes": size})


async def _write(pool: MetadataPool, lease: Lease, query: bytes, parameters: dict[str, Any]) -> None:
    async def write(connection: Connection) -> None:
        await connection.execute(query, parameters)

    await write_under_lease(pool, lease, write, what="the usage of buckets")


async def read_slowly(pool: MetadataPool, query: bytes, parameters: dict[str, Any]) -> list[tuple[Any, ...]]:
    """Return the rows of a query that may count versions for hours."""
    async with pool.connection() as connection, connection.transaction():
        with connection.extended_timeout(COUNT_TIMEOUT_SECONDS):
            await connection.execute(EXTEND_TIMEOUT)
            cursor = await connection.execute(query, parameters)
            return await cursor.fetchall()
