"""Pages through all rows of a bucket for full scans such as verification. Each page is one query.

Pages are short because rows include their inline bodies, so memory use is bounded for any bucket size. A blob without
references is treated as missing, because its shards will be deleted.
"""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime
from typing import Any
from uuid import UUID

from dataplane.contracts.objects import ObjectVersion, PartRecord
from dataplane.contracts.storage import BlobRecord
from dataplane.metadata.database.pool import MetadataPool
from dataplane.metadata.database.tables import (
    BLOB,
    INDEXED_BY_ID,
    OBJECT_VERSION,
    UPLOAD,
    UPLOAD_PART,
    VERSION_PART,
    columns,
    statement,
)
from dataplane.metadata.listings.keyspace import BEYOND_ANY_KEY, key_successor, prefix_end
from dataplane.metadata.models import BlobRow, ObjectVersionRow, UploadPartRow, VersionPartRow
from dataplane.metadata.records.rows import (
    BLOB_FIELDS,
    PART_FIELDS,
    VERSION_FIELDS,
    read_blob,
    read_part,
    read_version,
)
from dataplane.telemetry.metrics import DATABASE_LIST

VERSIONS_PER_PAGE = 64
"""The number of versions per page. Each can hold an inline body of up to 1 MiB in memory."""

PARTS_PER_PAGE = 256
UPLOADS_PER_PAGE = 64
MAX_ROW_ID = 2**63 - 1

VERSION_COLUMNS = f"""
    v.key, {columns(ObjectVersionRow, *VERSION_FIELDS, prefix="v.")}, {columns(BlobRow, *BLOB_FIELDS, prefix="b.")}
    """
BLOB_OF_VERSION = f"""
    LEFT JOIN LATERAL (
        SELECT {columns(BlobRow, *BLOB_FIELDS)} FROM {BLOB}
        WHERE id = coalesce(v.blob_id, v.pack_id) AND refs > 0 LIMIT 1
    ) b ON true
    """


def _range_query(kind: str, keys: str, order: str) -> str:
    return f"""
        (SELECT id, key FROM {OBJECT_VERSION} WHERE bucket_id = %(bucket_id)s::bigint AND {kind} AND {keys}
            ORDER BY {order} LIMIT %(limit)s::bigint)
        """


_OF_KEY = "bucket_id = %(bucket_id)s::bigint AND key = %(key)s::text"
_NOT_OLDER = """
    id >= %(row_id)s::bigint AND (version_position(created, version_id), version_id)
        >= (version_position(%(created)s::timestamptz, %(version_id)s::text), %(version_id)s::text)
    """
# A late replica or import gives higher row IDs to all newer versions of its key, so versions that the scan has not seen
# can be above the cursor's row ID. The scan continues below the first row from there on that it is done with.
_BOUNDARY = f"""
    SELECT coalesce(least(
        (SELECT id FROM {OBJECT_VERSION} WHERE {_OF_KEY} AND is_current AND {_NOT_OLDER} LIMIT 1),
        (SELECT id FROM {OBJECT_VERSION} WHERE {_OF_KEY} AND NOT is_current AND {_NOT_OLDER} ORDER BY id LIMIT 1)
    ), {MAX_ROW_ID}) AS id
    """
_REST_OF_KEY = "key = %(key)s::text AND id < (SELECT id FROM boundary)"
_KEYS_BEYOND = "key >= %(start)s::text AND key < %(stop)s::text"

# One statement reads current and noncurrent versions, so a version that changes between the two is not missed.
PAGE_OF_VERSIONS = f"""
    (
        WITH boundary AS MATERIALIZED ({_BOUNDARY})
        SELECT id, key FROM (
            {_range_query("is_current", _REST_OF_KEY, "key")}
            UNION ALL {_range_query("NOT is_current", _REST_OF_KEY, "key, id DESC")}
            UNION ALL {_range_query("is_current", _KEYS_BEYOND, "key")}
            UNION ALL {_range_query("NOT is_current", _KEYS_BEYOND, "key, id DESC")}
        ) found
        ORDER BY key, id DESC
        LIMIT %(limit)s::bigint
    ) page
    JOIN LATERAL (SELECT * FROM {OBJECT_VERSION} o WHERE o.id = page.id LIMIT 1) v ON true
    """
"""A FROM clause that yields the versions `v` after a position.

Use it with `page_parameters`, and order by page.key, page.id DESC.
"""

VERSIONS = statement(
    f"SELECT {VERSION_COLUMNS} FROM {PAGE_OF_VERSIONS} {BLOB_OF_VERSION} ORDER BY page.key, page.id DESC"
)

VERSION_OF_ROW = statement(
    f"""
    SELECT {VERSION_COLUMNS}
    FROM (
        SELECT * FROM {OBJECT_VERSION} WHERE id = %(row_id)s::bigint AND bucket_id = %(bucket_id)s::bigint LIMIT 1
    ) v {BLOB_OF_VERSION}
    """
)

VERSION_BY_NAME = statement(
    f"""
    SELECT {VERSION_COLUMNS}
    FROM (
        SELECT * FROM {OBJECT_VERSION} WHERE {_OF_KEY} AND version_id = %(version_id)s::text AND is_current
        UNION ALL
        SELECT * FROM {OBJECT_VERSION} WHERE {_OF_KEY} AND version_id = %(version_id)s::text AND {INDEXED_BY_ID}
        LIMIT 1
    ) v {BLOB_OF_VERSION}
    """
)


def _parts_of(model: type[VersionPartRow | UploadPartRow], table: str, owner: str) -> str:
    return f"""
        SELECT {columns(model, *PART_FIELDS, prefix="p.")}, {columns(BlobRow, *BLOB_FIELDS, prefix="b.")}
        FROM (
            SELECT {columns(model, *PART_FIELDS, "blob_id")} FROM {table}
            WHERE {columns(model, owner)} = %(row_id)s::bigint AND number > %(after)s::bigint
            ORDER BY number
            LIMIT %(limit)s::bigint
        ) p
        JOIN LATERAL (SELECT * FROM {BLOB} WHERE id = p.blob_id AND refs > 0 LIMIT 1) b ON true
        ORDER BY p.number
        """


PARTS = statement(_parts_of(VersionPartRow, VERSION_PART, "version_row_id"))

UPLOADS = statement(
    f"""
    SELECT id, key, upload_id, created FROM {UPLOAD}
    WHERE bucket_id = %(bucket_id)s::bigint AND completed IS NULL
        AND (key, upload_id) > (%(key)s::text, %(upload_id)s::text)
        AND key >= %(start)s::text AND key < %(stop)s::text
    ORDER BY key, upload_id
    LIMIT %(limit)s::bigint
    """
)

UPLOAD_PARTS = statement(_parts_of(UploadPartRow, UPLOAD_PART, "upload_row_id"))

LIVE_BLOB = statement(f"SELECT {columns(BlobRow, *BLOB_FIELDS)} FROM {BLOB} WHERE id = %(blob_id)s::uuid AND refs > 0")


@dataclass(frozen=True, slots=True)
class InventoryCursor:
    """The position of a version scan, which is the last version returned, or only a key to begin with."""

    key: str
    row_id: int = MAX_ROW_ID
    created: datetime | None = None
    version_id: str = ""

    @classmethod
    def after(cls, version: ObjectVersion) -> InventoryCursor:
        return cls(version.key, version.row_id, version.last_modified, version.version_id)


@dataclass(frozen=True, slots=True)
class UploadCursor:
    """The position of a scan over multipart uploads, which is the last upload returned."""

    key: str
    upload_id: str


@dataclass(frozen=True, slots=True)
class OpenUpload:
    row_id: int
    key: str
    upload_id: str
    created: datetime


def page_parameters(bucket_id: int, prefix: str, place: InventoryCursor | None, limit: int) -> dict[str, Any]:
    return {
        "bucket_id": bucket_id,
        "key": place.key if place else "",
        "row_id": place.row_id if place else MAX_ROW_ID,
        "created": place.created if place else None,
        "version_id": place.version_id if place else "",
        "start": key_successor(place.key) if place else prefix,
        "stop": prefix_end(prefix) or BEYOND_ANY_KEY,
        "limit": limit,
    }


class Inventory:
    """Reads a bucket's versions with their bodies and blobs, and its open uploads. Parts are read separately."""

    def __init__(self, pool: MetadataPool) -> None:
        self._pool = pool

    async def versions(
        self, bucket_id: int, *, prefix: str = "", place: InventoryCursor | None = None, limit: int = VERSIONS_PER_PAGE
    ) -> list[ObjectVersion]:
        """Return the versions and delete markers after `place`, by key and then newest first, or [] at the end."""
        parameters = page_parameters(bucket_id, prefix, place, limit)
        rows = await self._pool.read(VERSIONS, parameters, timed_as=DATABASE_LIST)
        return [read_version(bucket_id, row[0], row[1:]) for row in rows]

    async def version(self, bucket_id: int, row_id: int) -> ObjectVersion | None:
        """Return the version that a row currently holds, or None if the row was deleted."""
        rows = await self._pool.read(VERSION_OF_ROW, {"bucket_id": bucket_id, "row_id": row_id})
        return read_version(bucket_id, rows[0][0], rows[0][1:]) if rows else None

    async def reload(self, version: ObjectVersion) -> ObjectVersion | None:
        """Return the version that has this one's key and version ID now, even if its row has been renumbered."""
        parameters = {"bucket_id": version.bucket_id, "key": version.key, "version_id": version.version_id}
        rows = await self._pool.read(VERSION_BY_NAME, parameters)
        return read_version(version.bucket_id, rows[0][0], rows[0][1:]) if rows else None

    async def parts(self, row_id: int, *, after_number: int = 0, limit: int = PARTS_PER_PAGE) -> list[PartRecord]:
        """Return a page of a version's parts in order. It is empty at the end or if the version was deleted."""
        parameters = {"row_id": row_id, "after": after_number, "limit": limit}
        return [read_part(row) for row in await self._pool.read(PARTS, parameters, timed_as=DATABASE_LIST)]

    async def uploads(
        self, bucket_id: int, *, prefix: str = "", place: UploadCursor | None = None, limit: int = UPLOADS_PER_PAGE
    ) -> list[OpenUpload]:
        """Return the uploads in progress after `place`, ordered by key and then oldest first."""
        parameters = {
            "bucket_id": bucket_id,
            "key": place.key if place else "",
            "upload_id": place.upload_id if place else "",
            "start": place.key if place else prefix,
            "stop": prefix_end(prefix) or BEYOND_ANY_KEY,
            "limit": limit,
        }
        return [OpenUpload(*row) for row in await self._pool.read(UPLOADS, parameters, timed_as=DATABASE_LIST)]

    async def upload_parts(
        self, row_id: int, *, after_number: int = 0, limit: int = PARTS_PER_PAGE
    ) -> list[PartRecord]:
        """Return a page of an upload's parts in order. It is empty at the end or if the upload has ended."""
        parameters = {"row_id": row_id, "after": after_number, "limit": limit}
        return [read_part(row) for row in await self._pool.read(UPLOAD_PARTS, parameters, timed_as=DATABASE_LIST)]

    async def blob(self, blob_id: UUID) -> BlobRecord | None:
        """Return the current record of a blob, or None if it is no longer referenced."""
        rows = await self._pool.read(LIVE_BLOB, {"blob_id": blob_id})
        return read_blob(rows[0]) if rows else None
