"""Cleans up abandoned multipart uploads, the uploads of deleted buckets and the records of completed uploads.

Each upload is aborted in its own transaction, regardless of its number of parts. Locks are therefore brief, and a crash
leaves the remaining uploads for the next run.
"""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime
from functools import partial

from dataplane.contracts.standby import Role
from dataplane.metadata.database.deadline_guard import write_before
from dataplane.metadata.database.pool import Connection, MetadataPool
from dataplane.metadata.database.tables import BUCKET_STATE, STANDBY_PAIR, UPLOAD, UPLOAD_PART, statement
from dataplane.metadata.tasks.lease_guard import Lease, write_under_lease
from dataplane.metadata.uploads.multipart import IS_OPEN, PRUNE_COMPLETED

# Unlike the volatile `clock_timestamp()`, `now()` can be used in an index condition.
OLD_UPLOADS = statement(
    f"""
    SELECT id, created FROM {UPLOAD}
    WHERE completed IS NULL AND created < now() - make_interval(secs => %(idle_seconds)s::float8)
        AND (created, id) > (coalesce(%(after_created)s::timestamptz, '-infinity'), %(after_id)s::bigint)
        AND (SELECT role = '{Role.SERVING}' FROM {STANDBY_PAIR} p WHERE p.bucket_id = {UPLOAD}.bucket_id) IS NOT FALSE
    ORDER BY created, id
    LIMIT %(limit)s::bigint
    """
)

UPLOADS_OF_DELETED_BUCKET = statement(
    f"""
    SELECT u.id FROM {UPLOAD} u
    WHERE u.bucket_id = %(bucket_id)s::bigint AND u.completed IS NULL
        AND EXISTS (SELECT FROM {BUCKET_STATE} WHERE bucket_id = %(bucket_id)s::bigint AND deleted)
    LIMIT %(limit)s::bigint
    """
)

LOCK_OPEN = statement(f"SELECT FROM {UPLOAD} WHERE id = %(upload_row_id)s::bigint AND {IS_OPEN} FOR UPDATE")

ABORT_LOCKED = statement(
    f"SELECT abort_upload(bucket_id, upload_id) FROM {UPLOAD} WHERE id = %(upload_row_id)s::bigint"
)

# This runs after the upload's row is locked, so that it sees a part that was being stored.
RECENT_PART = statement(
    f"""
    SELECT FROM {UPLOAD_PART}
    WHERE upload_row_id = %(upload_row_id)s::bigint
        AND created >= clock_timestamp() - make_interval(secs => %(idle_seconds)s::float8)
    LIMIT 1
    """
)


@dataclass(frozen=True, slots=True)
class OldUpload:
    row_id: int
    created: datetime


class UploadCleanup:
    def __init__(self, pool: MetadataPool) -> None:
        self._pool = pool

    async def old_uploads(self, *, idle_seconds: float, after: OldUpload | None, limit: int) -> list[OldUpload]:
        """Return a page of open uploads that were started more than `idle_seconds` ago, oldest first."""
        parameters = {
            "idle_seconds": idle_seconds,
            "after_created": after.created if after else None,
            "after_id": after.row_id if after else 0,
            "limit": limit,
        }
        return [OldUpload(*row) for row in await self._pool.read(OLD_UPLOADS, parameters)]

    async def abort_if_idle(self, lease: Lease, upload: OldUpload, *, idle_seconds: float) -> bool:
        """Abort an upload unless it received a part within `idle_seconds` or has already ended.

        Return whether it was aborted. Raises `LeaseLostError`.
        """
        return await write_under_lease(
            self._pool,
            lease,
            lambda connection: _abort(connection, upload.row_id, idle_seconds=idle_seconds),
            what="an abandoned upload",
        )

    async def abort(self, deadline: datetime, upload_row_id: int) -> bool:
        """Abort an upload for a lifecycle rule. Return False if it has already ended. Raises `DeadlinePassedError`."""
        return await write_before(
            self._pool, deadline, partial(_abort, upload_row_id=upload_row_id), what="an upload that a rule aborts"
        )

    async def abort_for_deleted_bucket(self, bucket_id: int, *, limit: int) -> int:
        """Abort up to `limit` uploads of a deleted bucket and return their number, which is 0 for a live bucket."""
        rows = await self._pool.read(UPLOADS_OF_DELETED_BUCKET, {"bucket_id": bucket_id, "limit": limit})
        for (row_id,) in rows:
            await self._pool.transaction(partial(_abort, upload_row_id=row_id), what=f"uploads of bucket {bucket_id}")
        return len(rows)

    async def prune_completed(self, lease: Lease, *, older_than_seconds: float, limit: int) -> int:
        """Delete old records of completed uploads and return their number. Raises `LeaseLostError`."""

        async def prune(connection: Connection) -> int:
            cursor = await connection.execute(
                PRUNE_COMPLETED, {"older_than_seconds": older_than_seconds, "limit": limit}
            )
            return cursor.rowcount

        return await write_under_lease(self._pool, lease, prune, what="finished uploads")


async def _abort(connection: Connection, upload_row_id: int, *, idle_seconds: float | None = None) -> bool:
    parameters = {"upload_row_id": upload_row_id, "idle_seconds": idle_seconds}
    if not (await connection.execute(LOCK_OPEN, parameters)).rowcount:
        return False
    if idle_seconds is not None and (await connection.execute(RECENT_PART, parameters)).rowcount:
        return False
    await connection.execute(ABORT_LOCKED, parameters)
    return True
