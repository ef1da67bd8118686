"""Keeps a position in the journal for each webhook whose queue was full, so that its events can be queued later.

These positions do not make the journal keep its rows, or one forgotten webhook could fill the database.
"""

# ruff: noqa: S608 - only table names and constants are interpolated

from __future__ import annotations

from datetime import datetime

from dataplane.metadata.database.pool import Connection, MetadataPool
from dataplane.metadata.database.tables import JOURNAL_CURSOR, TASK, statement
from dataplane.metadata.journal.event_rows import EventRows
from dataplane.metadata.journal.journal_reader import BRANCH_SEPARATOR, JournalPosition, JournalRange
from dataplane.metadata.journal.journal_tail import retention_start
from dataplane.metadata.tasks.kinds import TaskKind
from dataplane.metadata.tasks.lease_guard import Lease, write_under_lease

DEFER = statement(
    f"""
    INSERT INTO {JOURNAL_CURSOR} (name, position_xid, position_id, position_created)
    SELECT %(name)s::text, position_xid, position_id, position_created FROM {JOURNAL_CURSOR} WHERE name = %(job)s::text
    ON CONFLICT (name) DO NOTHING
    """
)

BACKLOGS = statement(
    f"""
    SELECT webhook.name, webhook.position_xid::text, webhook.position_id, webhook.position_created,
        job.position_xid::text, job.position_id, job.position_created
    FROM {JOURNAL_CURSOR} job
    JOIN {JOURNAL_CURSOR} webhook
        ON webhook.name > job.name AND starts_with(webhook.name, job.name || '{BRANCH_SEPARATOR}')
    WHERE job.name = %(job)s::text
    ORDER BY webhook.updated
    """
)

REJOIN = statement(f"DELETE FROM {JOURNAL_CURSOR} WHERE name = %(name)s::text")

RECORD_LOSS = statement(
    f"""
    INSERT INTO {TASK} (kind, payload, dead, last_error) VALUES (
        '{TaskKind.PUBLISH_EVENTS}', jsonb_build_object('webhook', %(webhook_id)s::bigint, 'messages', '[]'::jsonb),
        true, %(reason)s::text
    )
    """
)


def webhook_of(cursor_name: str) -> int:
    """Return the ID of the webhook that a deferred position belongs to."""
    return int(cursor_name.rpartition(BRANCH_SEPARATOR)[2])


class DeferredWebhooks:
    """The webhooks that have fallen behind one notification job."""

    def __init__(self, pool: MetadataPool, job: str) -> None:
        self._pool = pool
        self._job = job
        self._may_exist = True

    async def add(self, webhook_id: int) -> None:
        """Give a webhook the job's stored position. Call this before the job moves past events that it omits."""
        self._may_exist = True
        await self._pool.execute(DEFER, {"name": self._name(webhook_id), "job": self._job})

    async def backlogs(self) -> dict[int, JournalRange]:
        """Return the part of the journal by which each webhook is behind the job, the longest waiting first."""
        found = await self._pool.read(BACKLOGS, {"job": self._job})
        self._may_exist = bool(found)
        return {
            webhook_of(row[0]): JournalRange(JournalPosition(*row[1:4]), JournalPosition(*row[4:])) for row in found
        }

    async def exist(self) -> bool:
        """Return whether a webhook is behind, without a query if none was at the last look."""
        return self._may_exist and bool(await self.backlogs())

    def reader(self, webhook_id: int) -> EventRows:
        return EventRows(self._pool, self._name(webhook_id))

    async def remove(self, lease: Lease, webhook_id: int) -> None:
        """Hand a webhook that has caught up back to the job."""

        async def rejoin(connection: Connection) -> None:
            await connection.execute(REJOIN, {"name": self._name(webhook_id)})

        await write_under_lease(self._pool, lease, rejoin, what=f"the place of {self._job} in the journal")

    async def record_gap(self, webhook_id: int, since: datetime | None) -> None:
        """Leave a failed task, which the cluster's status reports, if the journal no longer reaches back to `since`."""
        _, start = await retention_start(self._pool)
        if since is not None and start is not None and since < start:
            reason = (
                f"The webhook's events from {since.isoformat(timespec='seconds')} to "
                f"{start.isoformat(timespec='seconds')} were not sent, because its queue was full for longer than the "
                "journal keeps changes. Compare the receiver's state with a listing, then discard this task."
            )
            await self._pool.execute(RECORD_LOSS, {"webhook_id": webhook_id, "reason": reason})

    def _name(self, webhook_id: int) -> str:
        return f"{self._job}{BRANCH_SEPARATOR}{webhook_id}"
