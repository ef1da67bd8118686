"""Reads the journal for bucket notifications and counts the delivery tasks that result from it."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from dataplane.contracts.objects import ObjectAttributes
from dataplane.metadata.database.arrays import Int8Array, TextArray
from dataplane.metadata.database.pool import MetadataPool
from dataplane.metadata.database.tables import INDEXED_BY_ID, OBJECT_VERSION, TASK, statement
from dataplane.metadata.journal.event_rows import EventRows
from dataplane.metadata.records.rows import read_headers
from dataplane.metadata.tasks.kinds import JournalEvent, TaskKind
from dataplane.metadata.tasks.subqueues import LIVE_OR_DEAD, SUBQUEUE
from dataplane.notifications.deferred import DeferredWebhooks

NAME = "notifications"
MINIO_NAME = "minio-notifications"

_IS_DELIVERY = f"kind IN ('{TaskKind.NOTIFY_WEBHOOK}', '{TaskKind.PUBLISH_EVENTS}')"

UNSENT = statement(
    f"""
    SELECT webhook.id, (
        SELECT count(*) FROM {TASK} WHERE {_IS_DELIVERY} AND {LIVE_OR_DEAD} AND {SUBQUEUE} = 'webhook/' || webhook.id
    )
    FROM unnest(%(webhook_ids)s::bigint[]) AS webhook (id)
    """
)

_VERSION = f"""
    SELECT content_type, headers, user_metadata, storage_class FROM {OBJECT_VERSION}
    WHERE bucket_id = e.bucket_id AND key = e.key AND version_id = e.version_id AND etag = e.etag
    """

# Current and noncurrent versions are in separate indexes.
EVENT_ATTRIBUTES = statement(
    f"""
    SELECT e.id, v.content_type, v.headers, v.user_metadata, v.storage_class
    FROM unnest(
        %(ids)s::bigint[], %(bucket_ids)s::bigint[], %(keys)s::text[], %(version_ids)s::text[], %(etags)s::text[]
    ) AS e (id, bucket_id, key, version_id, etag)
    CROSS JOIN LATERAL ({_VERSION} AND is_current UNION ALL {_VERSION} AND {INDEXED_BY_ID} LIMIT 1) v
    """
)

NEXT_XID = statement("SELECT pg_snapshot_xmax(pg_current_snapshot())::text")


class NotificationRows(EventRows):
    def __init__(self, pool: MetadataPool, name: str = NAME) -> None:
        super().__init__(pool, name)
        self.name = name
        self.deferred = DeferredWebhooks(pool, name)

    async def is_due(self) -> bool:
        return await super().is_due() or await self.deferred.exist()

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

    async def unsent(self, webhook_ids: Sequence[int]) -> dict[int, int]:
        """Return the number of undelivered messages per webhook id, including dead tasks."""
        return dict(await self._pool.read(UNSENT, {"webhook_ids": Int8Array(webhook_ids)}))

    async def attributes(self, events: Sequence[JournalEvent]) -> dict[int, ObjectAttributes]:
        """Return the headers, metadata and storage class by event ID.

        If the journal has not recorded them, they are read from the version, provided that it still exists.
        """
        rows: list[tuple[Any, ...]] = [
            (each.id, *each.details["attributes"]) for each in events if each.details and "attributes" in each.details
        ]
        events = [event for event in events if "request_id" not in (event.details or {})]
        parameters = {
            "ids": Int8Array([event.id for event in events]),
            "bucket_ids": Int8Array([event.bucket_id for event in events]),
            "keys": TextArray([event.key for event in events]),
            "version_ids": TextArray([event.version_id for event in events]),
            "etags": TextArray([event.etag for event in events]),
        }
        rows += await self._pool.read(EVENT_ATTRIBUTES, parameters) if events else []
        return {
            event_id: ObjectAttributes(
                read_headers(content_type, headers), metadata or {}, storage_class=storage_class or "STANDARD"
            )
            for event_id, content_type, headers, metadata, storage_class in rows
        }
