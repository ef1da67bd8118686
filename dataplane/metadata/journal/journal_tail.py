"""Reads the journal for watches, which stream object changes to clients and store no position in the database."""

from __future__ import annotations

from collections.abc import AsyncIterator, Sequence
from datetime import UTC, datetime, timedelta
from typing import Any, Final

from dataplane.metadata.database.arrays import Int8Array
from dataplane.metadata.database.pool import MetadataPool
from dataplane.metadata.database.tables import JOURNAL, statement
from dataplane.metadata.journal.change_order import (
    ChangePosition,
    ChangesDropped,
    JournalChunk,
    PageBounds,
    TransactionSample,
    split_pages,
)
from dataplane.metadata.journal.horizon import ANY_TIME, SAMPLE, with_time_bounds
from dataplane.metadata.journal.journal import DEFAULT_PARTITION
from dataplane.metadata.journal.journal_periods import complete_since
from dataplane.metadata.tasks.kinds import JournalEvent

ROWS_PER_PAGE: Final = 5_000
ASSUME_RETAINED_AGE: Final = timedelta(seconds=5)
"""The age below which rows are assumed to be retained, without checking the partitions."""
READ_MARGIN: Final = timedelta(minutes=10)
"""The time for which the oldest position offered to a client remains valid."""

_FOLLOWING = f"""
    {ANY_TIME} AND xid >= %(floor_xid)s::text::xid8
    AND id > %(after)s::bigint AND id <= %(last)s::bigint
    """

CHUNKS = statement(
    f"""
    SELECT (min(xid::text::bigint) FILTER (WHERE mod(place, %(rows)s::bigint) = 0)), min(id), max(id) FROM (
        SELECT xid, id, row_number() OVER (ORDER BY {JOURNAL}.xid, id) - 1 AS place FROM {JOURNAL} WHERE {_FOLLOWING}
    ) following
    GROUP BY place / %(rows)s::bigint ORDER BY place / %(rows)s::bigint
    """
)

CHANGES = statement(
    f"""
    SELECT id, created, bucket_id, kind, key, version_id, size, etag, details - 'attributes' FROM {JOURNAL}
    WHERE {_FOLLOWING} AND xid <= %(last_xid)s::text::xid8 AND bucket_id = ANY (%(bucket_ids)s::bigint[])
    ORDER BY id
    """
)

PARTITION_NAMES = statement(
    f"""
    SELECT now(), c.relname::text, (SELECT created FROM {DEFAULT_PARTITION} ORDER BY xid, id LIMIT 1)
    FROM pg_inherits i JOIN pg_class c ON c.oid = i.inhrelid
    WHERE i.inhparent = '{JOURNAL}'::regclass
    """
)

_MAX_XID: Final = 2**63 - 1


async def retention_start(pool: MetadataPool) -> tuple[datetime, datetime | None]:
    """Return the database's current time and the time from which the journal is complete."""
    found = await pool.read(PARTITION_NAMES, {})
    now, _, first_in_default = found[0]
    return now, complete_since((name for _, name, _ in found), first_in_default)


class JournalTail:
    def __init__(self, pool: MetadataPool, *, retention: timedelta, rows_at_once: int = ROWS_PER_PAGE) -> None:
        self._pool = pool
        self._retention = retention
        self._rows_per_page = rows_at_once

    async def look(self) -> tuple[TransactionSample, str]:
        """Return a sample of PostgreSQL's transaction state, and the database epoch.

        The epoch changes after a restore or a failover, which invalidates earlier journal positions.
        """
        [(next_xid, horizon_xid, number, now, epoch)] = await self._pool.read(SAMPLE, {})
        return TransactionSample(next_xid, horizon_xid, number, now), epoch

    async def changes(
        self, after: ChangePosition, last: int, bucket_ids: Sequence[int]
    ) -> AsyncIterator[tuple[int, list[JournalEvent]]]:
        """Yield the buckets' events in ordered pages, each with the sequence number up to which it is complete.

        All transactions that could write a sequence number up to `last` must have ended. Raises `ChangesDropped`
        instead of skipping events that are no longer retained.
        """
        for page in await self._pages(after, last):
            parameters = {
                **_following(after, page),
                "last_xid": str(_MAX_XID if page.last_xid is None else page.last_xid),
                "bucket_ids": Int8Array(bucket_ids),
            }
            rows = await self._pool.read(with_time_bounds(CHANGES, after.since, after.since), parameters)
            if datetime.now(UTC) - after.since > ASSUME_RETAINED_AGE:
                await self._require_retained(after.since)
            yield page.last, [JournalEvent(*row) for row in rows]

    async def _pages(self, after: ChangePosition, last: int) -> list[PageBounds]:
        whole = PageBounds(after.floor_xid, None, after.number, last)
        if last - after.number <= self._rows_per_page:
            return [whole] if last > after.number else []
        parameters = {**_following(after, whole), "rows": self._rows_per_page}
        rows = await self._pool.read(with_time_bounds(CHUNKS, after.since, after.since), parameters)
        return split_pages([JournalChunk(*row) for row in rows], after.number, last)

    async def kept_since(self) -> datetime:
        """Return a time from which the journal is complete, with a margin so that it stays complete for a while."""
        now, kept_since = await self._retention_start()
        return min(now, kept_since + READ_MARGIN)

    async def _require_retained(self, since: datetime) -> None:
        _, kept_since = await self._retention_start()
        if since < kept_since:
            raise ChangesDropped(kept_since)

    async def _retention_start(self) -> tuple[datetime, datetime]:
        now, first = await retention_start(self._pool)
        return now, max(now - self._retention, first or now - self._retention)


def _following(after: ChangePosition, page: PageBounds) -> dict[str, Any]:
    return {"floor_xid": str(max(after.floor_xid, page.first_xid)), "after": page.after, "last": page.last}
