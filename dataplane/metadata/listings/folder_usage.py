"""Adds up the versions or open uploads below a prefix by folder, one bounded range of keys at a time.

The sums are computed on request, so writes maintain no counter for each folder.
"""

from __future__ import annotations

from typing import Final

from dataplane.contracts.buckets import BucketRecord
from dataplane.contracts.pages import UsagePage
from dataplane.metadata.database.replica import DatabaseReader
from dataplane.metadata.database.tables import OBJECT_VERSION, UPLOAD, UPLOAD_PART, statement
from dataplane.metadata.listings.keyspace import BEYOND_ANY_KEY, key_successor, page_start, prefix_end, truncate_at_nul
from dataplane.telemetry.metrics import DATABASE_LIST

VERSIONS_PER_PAGE: Final = 10_000
"""A page ends with the key at which either the current or the noncurrent versions reach this number."""
UPLOADS_PER_PAGE: Final = 200
"""Each upload can have 10,000 parts."""

_RANGE = "bucket_id = %(bucket_id)s::bigint AND key >= %(start)s::text AND key < %(stop)s::text"
_CURRENT = f"{OBJECT_VERSION} WHERE {_RANGE} AND is_current"
_NONCURRENT = f"{OBJECT_VERSION} WHERE {_RANGE} AND NOT is_current"
_UPLOADS = f"{UPLOAD} WHERE {_RANGE} AND completed IS NULL"
_LAST = "ORDER BY key OFFSET %(limit)s::bigint - 1 LIMIT 1"
_FOLDER = """
    (trim_array(string_to_array(substr(key, length(%(prefix)s::text) + 1) || '.', '/'), 1))[1 : %(depth)s::int]
    """
"""The names of a key's folders below the prefix. The dot keeps the array from being empty."""

LAST_VERSION_KEY = statement(
    f"SELECT least((SELECT key FROM {_CURRENT} {_LAST}), (SELECT key FROM {_NONCURRENT} {_LAST}))"
)
LAST_UPLOAD_KEY = statement(f"SELECT (SELECT key FROM {_UPLOADS} {_LAST})")

_VERSION_FIELDS = ("Objects", "Size", "OldVersions", "OldVersionsSize", "DeletedObjects")
VERSION_SUMS = statement(
    f"""
    SELECT {_FOLDER},
        count(*) FILTER (WHERE is_current AND NOT delete_marker), sum(size) FILTER (WHERE is_current),
        count(*) FILTER (WHERE NOT is_current AND NOT delete_marker), sum(size) FILTER (WHERE NOT is_current),
        count(*) FILTER (WHERE is_current AND delete_marker)
    FROM (
        SELECT key, size, is_current, delete_marker FROM {_CURRENT}
        UNION ALL
        SELECT key, size, is_current, delete_marker FROM {_NONCURRENT}
    ) versions
    GROUP BY 1
    """
)

_UPLOAD_FIELDS = ("Uploads", "UploadsSize")
UPLOAD_SUMS = statement(
    f"""
    SELECT {_FOLDER}, count(*), sum((SELECT sum(size) FROM {UPLOAD_PART} WHERE upload_row_id = uploads.id))
    FROM (SELECT id, key FROM {_UPLOADS}) uploads
    GROUP BY 1
    """
)


async def folder_usage(
    reads: DatabaseReader, bucket: BucketRecord, *, prefix: str, depth: int, after: str, uploads: bool
) -> UsagePage:
    """Return the sums for the next range of keys after `after`, for open uploads or else for versions."""
    fields = _UPLOAD_FIELDS if uploads else _VERSION_FIELDS
    if "\0" in prefix:
        return UsagePage(fields, {}, None)
    parameters = {
        "bucket_id": bucket.id,
        "prefix": prefix,
        "depth": depth,
        "start": page_start(prefix, "", truncate_at_nul(after)),
        "stop": prefix_end(prefix) or BEYOND_ANY_KEY,
        "limit": UPLOADS_PER_PAGE if uploads else VERSIONS_PER_PAGE,
    }
    [(last,)] = await reads.read(LAST_UPLOAD_KEY if uploads else LAST_VERSION_KEY, parameters, timed_as=DATABASE_LIST)
    if last is not None:
        parameters["stop"] = key_successor(last)
    rows = await reads.read(UPLOAD_SUMS if uploads else VERSION_SUMS, parameters, timed_as=DATABASE_LIST)
    folders = {prefix + "/".join([*names, ""]): tuple(int(each or 0) for each in sums) for names, *sums in rows}
    return UsagePage(fields, folders, last)
