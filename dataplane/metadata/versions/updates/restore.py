"""Records that an archived object is restored, and until when. A PlaceBlob task fetches data from a tier."""

from __future__ import annotations

from datetime import datetime

from dataplane.contracts.buckets import BucketRecord
from dataplane.contracts.objects import ObjectVersion
from dataplane.metadata.database.pool import Connection
from dataplane.metadata.journal.event_details import (
    origin_parameter,
)
from dataplane.metadata.tasks.kinds import JournalKind
from dataplane.metadata.versions.key_lock import lock_key
from dataplane.metadata.versions.updates.row_updates import require_unchanged, update_statement

_ASSIGNMENT = "restored_until = %(until)s::timestamptz"
BEGIN_RESTORE = update_statement(_ASSIGNMENT, JournalKind.RESTORE_BEGUN)
END_RESTORE = update_statement(_ASSIGNMENT, JournalKind.RESTORED)


async def restore(connection: Connection, bucket: BucketRecord, version: ObjectVersion, until: datetime) -> None:
    """Mark a version as restored until `until`. Must be called inside a transaction.

    Two journal rows are written, so that subscribers are notified of both the start and the completion.
    """
    locked = await lock_key(connection, bucket, version.key, version.version_id)
    parameters = {"row_id": require_unchanged(locked, version).id, "until": until, **origin_parameter()}
    await connection.execute(BEGIN_RESTORE, parameters)
    await connection.execute(END_RESTORE, parameters)
