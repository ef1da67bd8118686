"""Finds the storage classes of the versions that use a blob, and records the class that the blob follows.

Triggers queue a PlaceBlob task whenever the answer may have changed, so that no write path can forget to.
"""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime
from uuid import UUID

from dataplane.contracts.storage import BlobRecord, ErasureProfile
from dataplane.metadata.database.pool import MetadataPool
from dataplane.metadata.database.tables import BLOB, BLOB_USER, OBJECT_VERSION, PACK, VERSION_PART, columns, statement
from dataplane.metadata.models import BlobRow
from dataplane.metadata.records.rows import BLOB_FIELDS, STANDARD, read_blob
from dataplane.metadata.tasks.kinds import TaskKind
from dataplane.metadata.tasks.task_enqueue import NewTask, enqueue

BACKFILL_ROWS = 500

# A reference that no hint explains belongs to a STANDARD version or to an upload. A released pack keeps its class.
BLOB_USE = statement(
    f"""
    SELECT b.refs > 0,
        CASE
            WHEN marker.is_pack THEN ARRAY[
                coalesce((SELECT storage_class FROM {PACK} WHERE id = b.id), b.storage_class, '{STANDARD}')
            ]
            WHEN users.count < b.refs THEN array_append(users.classes, '{STANDARD}')
            ELSE users.classes
        END,
        CASE WHEN marker.is_pack THEN (SELECT count(*) FROM {OBJECT_VERSION} WHERE pack_id = b.id) ELSE users.first END,
        users.restored_until, greatest(0, extract(epoch FROM users.restored_until - now()))::float8,
        {columns(BlobRow, *BLOB_FIELDS, prefix="b.")}
    FROM {BLOB} b, LATERAL (
        SELECT count(*) > 0 AS is_pack FROM {BLOB_USER} WHERE blob_id = b.id AND version_row_id = 0
    ) marker, LATERAL (
        SELECT count(*), array_agg(DISTINCT coalesce(v.storage_class, '{STANDARD}')) AS classes,
            max(v.restored_until) AS restored_until, count(*) FILTER (WHERE u.part_number <= 1) AS first
        FROM {BLOB_USER} u, LATERAL (SELECT * FROM {OBJECT_VERSION} WHERE id = u.version_row_id LIMIT 1) v
        WHERE u.blob_id = b.id AND b.id = CASE
            WHEN u.part_number = 0 THEN coalesce(v.blob_id, v.pack_id)
            ELSE (SELECT blob_id FROM {VERSION_PART} WHERE version_row_id = v.id AND number = u.part_number)
        END
    ) users
    WHERE b.id = %(blob_id)s::uuid
    """
)
SET_CLASS = statement(
    f"""
    UPDATE {BLOB} SET storage_class = %(storage_class)s::text, wanted_profile = %(wanted)s::text
    WHERE id = %(blob_id)s::uuid
    """
)
FORGET_USERS = statement(
    f"""
    DELETE FROM {BLOB_USER} WHERE blob_id = %(blob_id)s::uuid
        AND NOT EXISTS (SELECT FROM {BLOB} WHERE id = %(blob_id)s::uuid AND refs > 0)
    """
)
NEXT_VERSIONS = statement(
    f"""
    SELECT max(id), array_agg(id) FILTER (WHERE storage_class IS NOT NULL) FROM (
        SELECT id, storage_class FROM {OBJECT_VERSION} WHERE id > %(after)s::bigint ORDER BY id LIMIT {BACKFILL_ROWS}
    ) page
    """
)
TRACK_VERSION = statement("SELECT class_track_row(%(row_id)s::bigint)")


@dataclass(frozen=True, slots=True)
class BlobReferences:
    """A blob, with the storage classes and restores of the versions that refer to it."""

    blob: BlobRecord
    is_referenced: bool
    classes: list[str]
    versions: int
    """The number of versions that begin in the blob."""
    restored_until: datetime | None
    restored_seconds: float
    """The time until the last restore of any of its versions expires, or 0."""


class BlobClassRows:
    def __init__(self, pool: MetadataPool) -> None:
        self._pool = pool

    async def use_of(self, blob_id: UUID) -> BlobReferences | None:
        rows = await self._pool.read(BLOB_USE, {"blob_id": blob_id})
        return BlobReferences(read_blob(rows[0][5:]), *rows[0][:5]) if rows else None

    async def set_class(self, blob_id: UUID, storage_class: str, wanted: ErasureProfile | None) -> None:
        profile = None if wanted is None else str(wanted)
        await self._pool.execute(SET_CLASS, {"blob_id": blob_id, "storage_class": storage_class, "wanted": profile})

    async def forget_users(self, blob_id: UUID) -> None:
        await self._pool.execute(FORGET_USERS, {"blob_id": blob_id})

    async def place_at_expiry(self, use: BlobReferences) -> None:
        """Queue a task for the end of the blob's restore. Its key differs, or the running task would absorb it."""
        blob_id = str(use.blob.id)
        key = f"{blob_id}/{use.restored_until:%Y-%m-%dT%H:%M:%S}"
        task = NewTask(TaskKind.PLACE_BLOB, {"blob_id": blob_id}, key, delay_seconds=use.restored_seconds + 1)
        await self._pool.transaction(lambda connection: enqueue(connection, [task]), what="a restore")

    async def track_page(self, after: int) -> int | None:
        """Queue the placement of the next versions, and return the last row ID, or None at the end."""
        [(last, row_ids)] = await self._pool.read(NEXT_VERSIONS, {"after": after})
        for row_id in row_ids or ():  # Locking several versions at once could deadlock with a client.
            await self._pool.execute(TRACK_VERSION, {"row_id": row_id})
        return None if last is None else int(last)
