"""Protects the blobs of a running backup from deletion and looks up their current shard locations.

The backup's lease acts as the hold. While it is renewed, blobs older than the backup's snapshot are retained even
without references. If the backup dies, the hold ends when the lease expires.
"""

from __future__ import annotations

from collections.abc import Sequence
from uuid import UUID

from dataplane.contracts.storage import BlobRecord
from dataplane.metadata.database.arrays import UuidArray
from dataplane.metadata.database.pool import MetadataPool
from dataplane.metadata.database.tables import BLOB, LEASE, columns, statement
from dataplane.metadata.models import BlobRow
from dataplane.metadata.records.rows import BLOB_FIELDS, read_blob

LEASE_NAME = "backup"
SNAPSHOT_TIME_KEY = "before"
"""The key of the snapshot time in the lease's cursor. Older blobs are held, or all blobs while it is null."""

# A blob that is dated in the future comes from a clock that was ahead, and may be older than the snapshot.
HELD_BLOBS = statement(
    f"""
    SELECT b.id FROM {LEASE} l, {BLOB} b
    WHERE l.name = '{LEASE_NAME}' AND l.expires > clock_timestamp() AND b.id = ANY (%(blob_ids)s::uuid[])
        AND (b.created < coalesce((l.cursor ->> '{SNAPSHOT_TIME_KEY}')::timestamptz, 'infinity') OR b.created > now())
    """
)

CURRENT_BLOBS = statement(f"SELECT {columns(BlobRow, *BLOB_FIELDS)} FROM {BLOB} WHERE id = ANY (%(blob_ids)s::uuid[])")


class BackupRows:
    def __init__(self, pool: MetadataPool) -> None:
        self._pool = pool

    async def held(self, blob_ids: Sequence[UUID]) -> set[UUID]:
        """Return those of the blobs that a running backup may still read."""
        return {row[0] for row in await self._pool.read(HELD_BLOBS, {"blob_ids": UuidArray(blob_ids)})}

    async def blobs(self, blob_ids: Sequence[UUID]) -> dict[UUID, BlobRecord]:
        """Return the current records of the given blobs, including unreferenced ones."""
        rows = await self._pool.read(CURRENT_BLOBS, {"blob_ids": UuidArray(blob_ids)})
        return {blob.id: blob for blob in map(read_blob, rows)}
