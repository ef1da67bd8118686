"""Records a bucket's requested erasure coding profile on its existing blobs, one page of versions at a time.

Blobs have no back references, so they are found through the bucket's versions. If several buckets share a blob, the
last one to mark it wins.
"""

from __future__ import annotations

from collections.abc import Sequence

from dataplane.contracts.storage import ErasureProfile
from dataplane.metadata.database.arrays import TextArray
from dataplane.metadata.database.pool import Connection, MetadataPool
from dataplane.metadata.database.tables import BLOB, VERSION_PART, statement
from dataplane.metadata.listings.inventory import PAGE_OF_VERSIONS, InventoryCursor, page_parameters
from dataplane.metadata.records.rows import STANDARD
from dataplane.metadata.tasks.lease_guard import Lease, write_under_lease

VERSIONS_PER_PAGE = 100
"""The number of versions per page. It is small because a version can have 10,000 parts."""

MARK_PAGE = statement(
    f"""
    WITH seen AS MATERIALIZED (
        SELECT v.id, v.key, v.created, v.version_id, coalesce(v.blob_id, v.pack_id) AS blob_id, v.part_count,
            coalesce(v.storage_class, '{STANDARD}') <> ALL (%(other_classes)s::text[]) AS asks
        FROM {PAGE_OF_VERSIONS}
    )
    , marked AS (
        UPDATE {BLOB} SET wanted_profile = %(wanted)s::text
        WHERE wanted_profile IS DISTINCT FROM %(wanted)s::text AND id = ANY (ARRAY(
            SELECT blob_id FROM seen WHERE blob_id IS NOT NULL AND asks
            UNION ALL
            SELECT p.blob_id FROM seen JOIN {VERSION_PART} p ON p.version_row_id = seen.id
            WHERE seen.part_count > 0 AND asks
        ))
    )
    SELECT key, id, created, version_id FROM seen ORDER BY key DESC, id LIMIT 1
    """
)


class ProfileMarks:
    """Marks blobs with their bucket's erasure coding profile. Each process has one instance."""

    def __init__(self, pool: MetadataPool, other_classes: Sequence[str] = ()) -> None:
        """Create the marker. Versions in the storage classes `other_classes` ignore their bucket's profile."""
        self._pool = pool
        self._other_classes = TextArray(list(other_classes))

    async def mark(self, lease: Lease, bucket_id: int, profile: ErasureProfile | None) -> None:
        """Set `profile` as the requested profile of the blobs of a bucket's versions. Raises `LeaseLostError`."""
        place: InventoryCursor | None = None
        wanted = None if profile is None else str(profile)
        while True:
            parameters = page_parameters(bucket_id, "", place, VERSIONS_PER_PAGE) | {
                "wanted": wanted,
                "other_classes": self._other_classes,
            }

            async def mark_page(
                connection: Connection, parameters: dict[str, object] = parameters
            ) -> InventoryCursor | None:
                row = await (await connection.execute(MARK_PAGE, parameters)).fetchone()
                return None if row is None else InventoryCursor(*row)

            place = await write_under_lease(self._pool, lease, mark_page, what="profile of a bucket")
            if place is None:
                return
