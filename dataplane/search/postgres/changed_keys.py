"""Reads the journal to find the keys that have changed in buckets with a text index."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from contextlib import suppress
from datetime import datetime
from typing import Final, TypeAlias

from dataplane.metadata.database.arrays import Int8Array
from dataplane.metadata.database.pool import Connection, MetadataPool
from dataplane.metadata.database.tables import JOURNAL, statement
from dataplane.metadata.journal.horizon import TIME_SLACK
from dataplane.metadata.journal.journal_reader import (
    IN_PAGE,
    JournalPosition,
    JournalRange,
    JournalReader,
    page_bounds,
    prune_partitions,
)
from dataplane.metadata.journal.journal_tail import retention_start
from dataplane.metadata.tasks.lease_guard import Lease
from dataplane.search.postgres.retry_rows import due_keys, has_due_retries

KeysByBucket: TypeAlias = dict[int, list[str]]
"""Changed keys by bucket ID."""

NAME: Final = "text-indexes"
POLL_SECONDS: Final = 0.1
ROWS_PER_PAGE: Final = 5_000
"""The maximum number of journal rows per page, counting all buckets."""

_IN_BUCKETS: Final = f"{IN_PAGE} AND bucket_id = ANY (%(bucket_ids)s::bigint[])"

LAST_IN_BUCKETS = statement(
    f"""
    SELECT xid::text, id, created FROM {JOURNAL} WHERE {_IN_BUCKETS}
    ORDER BY {JOURNAL}.xid, id OFFSET %(limit)s::bigint - 1 LIMIT 1
    """
)

CHANGED = statement(f"SELECT DISTINCT bucket_id, key FROM {JOURNAL} WHERE {_IN_BUCKETS}")

NEXT_XID = statement("SELECT pg_snapshot_xmax(pg_current_snapshot())::text")
"""Selects a transaction ID greater than that of every committed transaction."""


class ChangedKeys:
    def __init__(self, pool: MetadataPool) -> None:
        self._pool = pool
        self._reader = JournalReader(pool, NAME)

    async def has_pending(self) -> bool:
        """Return whether changes or retries are pending, or the cursor must advance to stay within the journal."""
        unread = await self._reader.stretch()
        since, now = unread.after.created, unread.last.created
        is_old = since is None or now is None or now - since > TIME_SLACK
        if not unread.empty and (is_old or await self._reader.has_rows(unread)):
            return True
        return await has_due_retries(self._pool)

    async def were_lost(self) -> bool:
        """Return whether the journal has dropped changes after the cursor, or has never been read."""
        return await self._were_lost_since((await self._reader.stretch()).after.created)

    async def _were_lost_since(self, since: datetime | None) -> bool:
        _, first = await retention_start(self._pool)
        return since is None or (first is not None and since < first)

    async def skip(self, lease: Lease, work: Callable[[Connection], Awaitable[None]]) -> None:
        """Move the cursor to the end of the journal, and run `work` in the same transaction."""
        await self._reader.move(lease, await self._reader.stretch(), work)

    async def pages(self, bucket_ids: Sequence[int], *, limit: int) -> AsyncIterator[tuple[JournalRange, KeysByBucket]]:
        """Yield the changes made before the call, in pages of at most `limit`. The caller must `move` past each page.

        Keys that are due for a retry come first. The iteration stops before a page from which the journal has dropped
        rows in the meantime.
        """
        unread = await self._reader.stretch()
        while due := await due_keys(self._pool, bucket_ids, limit=limit):
            yield unread._replace(last=unread.after), due
        while not unread.empty:
            page = await self._reader.first_page(unread, limit=ROWS_PER_PAGE)
            parameters = {**page_bounds(page), "bucket_ids": Int8Array(bucket_ids)}
            last = await self._pool.read(prune_partitions(LAST_IN_BUCKETS, page), {**parameters, "limit": limit})
            if last:
                page = page._replace(last=JournalPosition(*last[0]))
                parameters |= page_bounds(page)
            keys: KeysByBucket = {}
            for bucket_id, key in await self._pool.read(prune_partitions(CHANGED, page), parameters):
                keys.setdefault(bucket_id, []).append(key)
            if await self._were_lost_since(page.after.created):
                return
            yield page, keys
            unread = unread._replace(after=page.last)

    async def move(self, lease: Lease, page: JournalRange, work: Callable[[Connection], Awaitable[None]]) -> bool:
        """Run `work` and move the cursor past the page, in one transaction.

        Return False if another reader has already moved it. Raises `LeaseLostError`.
        """
        return await self._reader.move(lease, page, work)

    async def next_change(self) -> int:
        """Return a change number greater than that of every committed change."""
        [(xid,)] = await self._pool.read(NEXT_XID, {})
        return int(xid)

    async def settle(self, change: int, seconds: float) -> bool:
        """Wait until everything committed before `change` is indexed. Return False after a timeout of `seconds`."""
        with suppress(TimeoutError):
            async with asyncio.timeout(seconds):
                while not await self._has_passed(change):  # noqa: ASYNC110  no bell rings for it
                    await asyncio.sleep(POLL_SECONDS)
                return True
        return False

    async def lag_seconds(self) -> float:
        """Return an upper bound on the age of the oldest change that has not been indexed."""
        unread = await self._reader.stretch()
        since, now = unread.after.created, unread.last.created
        return 0.0 if since is None or now is None else (now - since).total_seconds()

    async def _has_passed(self, xid: int) -> bool:
        unread = await self._reader.stretch()
        if int(unread.after.xid) >= xid:
            return True
        return int(unread.last.xid) >= xid and not await self._reader.has_rows(unread)
