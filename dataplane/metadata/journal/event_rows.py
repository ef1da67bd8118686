"""Reads individual journal events for consumers that turn the changes in selected buckets into tasks."""

from __future__ import annotations

from collections.abc import Sequence

from dataplane.metadata.database.arrays import Int8Array
from dataplane.metadata.database.pool import Connection, MetadataPool
from dataplane.metadata.database.tables import JOURNAL, statement
from dataplane.metadata.journal.horizon import TIME_SLACK
from dataplane.metadata.journal.journal_reader import (
    IN_PAGE,
    JournalRange,
    JournalReader,
    page_bounds,
    prune_partitions,
)
from dataplane.metadata.tasks.kinds import JournalEvent
from dataplane.metadata.tasks.lease_guard import Lease
from dataplane.metadata.tasks.task_enqueue import NewTask, enqueue

EVENTS_PER_PAGE = 5000
"""The number of rows scanned per page, across all buckets. If all of them match, they take a few megabytes."""

EVENTS = statement(
    f"""
    SELECT id, created, bucket_id, kind, key, version_id, size, etag, details FROM {JOURNAL}
    WHERE {IN_PAGE} AND bucket_id = ANY (%(bucket_ids)s::bigint[])
    ORDER BY id
    """
)


class EventRows:
    def __init__(self, pool: MetadataPool, name: str) -> None:
        """Create a reader whose journal position is stored under `name`."""
        self._pool = pool
        self._reader = JournalReader(pool, name)

    async def stretch(self) -> JournalRange:
        """Return the range of the journal that this reader has not processed.

        Bucket configurations that are loaded after this call are recent enough for every event in the range.
        """
        return await self._reader.stretch()

    async def is_due(self) -> bool:
        """Return whether there are unread rows, or the position is so old that polling from it is expensive."""
        stretch = await self._reader.stretch()
        since, now = stretch.after.created, stretch.last.created
        is_old = since is None or now is None or now - since > TIME_SLACK
        return not stretch.empty and (is_old or await self._reader.has_rows(stretch))

    async def first_page(self, stretch: JournalRange, *, limit: int = EVENTS_PER_PAGE) -> JournalRange:
        return await self._reader.first_page(stretch, limit=limit)

    async def events(self, page: JournalRange, bucket_ids: Sequence[int]) -> list[JournalEvent]:
        """Return the page's events for the given buckets. The events of each key are in chronological order."""
        parameters = {**page_bounds(page), "bucket_ids": Int8Array(bucket_ids)}
        return [JournalEvent(*row) for row in await self._pool.read(prune_partitions(EVENTS, page), parameters)]

    async def move(self, lease: Lease, page: JournalRange, tasks: Sequence[NewTask] = ()) -> bool:
        """Advance past the page and enqueue `tasks` in one transaction.

        Return False and change nothing if another process has already handled the page. Raises `LeaseLostError` if the
        lease was lost.
        """

        async def add(connection: Connection) -> None:
            await enqueue(connection, tasks)

        return await self._reader.move(lease, page, add if tasks else None)
