"""Reads the journal for bucket notifications and counts the delivery tasks that result from it."""

from __future__ import annotations

from dataplane.metadata.database.pool import MetadataPool
from dataplane.metadata.database.tables import TASK, statement
from dataplane.metadata.journal.event_rows import EventRows
from dataplane.metadata.tasks.kinds import TaskKind

NAME = "notifications"

# Live and dead tasks are in separate indexes.
UNSENT = statement(
    f"""
    SELECT split_part(key, '/', 1)::bigint, count(*) FROM (
        SELECT key FROM {TASK} WHERE kind = '{TaskKind.NOTIFY_WEBHOOK}' AND NOT dead AND key IS NOT NULL
        UNION ALL
        SELECT key FROM {TASK} WHERE kind = '{TaskKind.NOTIFY_WEBHOOK}' AND dead
    ) AS unsent
    GROUP BY 1
    """
)

NEXT_XID = statement("SELECT pg_snapshot_xmax(pg_current_snapshot())::text")


class NotificationRows(EventRows):
    def __init__(self, pool: MetadataPool) -> None:
        super().__init__(pool, NAME)

    async def next_transaction(self) -> str:
        """Return a transaction id that is greater than all committed ones."""
        [(xid,)] = await self._pool.read(NEXT_XID, {})
        return str(xid)

    async def has_passed(self, xid: str) -> bool:
        """Return whether all events of transactions before `xid` have been processed."""
        stretch = await self._reader.stretch()
        if int(stretch.after.xid) >= int(xid):
            return True
        return int(stretch.last.xid) >= int(xid) and not await self._reader.has_rows(stretch)

    async def unsent(self) -> dict[int, int]:
        """Return the number of undelivered messages per webhook id, including dead tasks."""
        return dict(await self._pool.read(UNSENT, {}))
