"""Lists all versions in a bucket, ordered by key and then newest first.

A key's newest version is the current one, so current and noncurrent rows form two streams in the same order. Without a
delimiter, both are scanned and merged. With one, a skip scan visits the current rows and looks up the older versions of
each.
"""

from __future__ import annotations

from collections.abc import Sequence
from datetime import UTC, datetime
from typing import Any

from dataplane.contracts.buckets import BucketRecord
from dataplane.contracts.objects import NULL_VERSION
from dataplane.contracts.pages import ListedVersion, VersionPage
from dataplane.errors import InvalidArgument
from dataplane.metadata.database.replica import DatabaseReader
from dataplane.metadata.database.tables import INDEXED_BY_ID, OBJECT_VERSION, columns, statement
from dataplane.metadata.listings.inventory import MAX_ROW_ID
from dataplane.metadata.listings.keyspace import common_prefix, truncate_at_nul
from dataplane.metadata.listings.skip_scan import skip_scan_parameters, skip_scan_query
from dataplane.metadata.models import ObjectVersionRow
from dataplane.metadata.records.rows import STANDARD, read_checksum
from dataplane.metadata.records.version_ids import id_timestamp, is_version_id
from dataplane.telemetry.metrics import DATABASE_LIST

_LISTED = columns(
    ObjectVersionRow,
    "id",
    "key",
    "version_id",
    "is_current",
    "delete_marker",
    "size",
    "etag",
    "created",
    "storage_class",
    "owner",
    "checksum_algorithm",
    "checksum_value",
    "checksum_type",
    "restored_until",
)
_KEY = 1

_CURRENT = "bucket_id = %(bucket_id)s::bigint AND is_current"
_NONCURRENT = "bucket_id = %(bucket_id)s::bigint AND NOT is_current"
_END_OF_TIME = datetime(9999, 1, 1, tzinfo=UTC)

_KEYS = "key >= %(start)s::text AND key < %(stop)s::text"

# One statement reads both streams, so a version that moves between them is listed exactly once.
LIST_VERSIONS = statement(
    f"""
    SELECT {_LISTED}, 0 FROM (
        (SELECT {_LISTED} FROM {OBJECT_VERSION} WHERE {_CURRENT} AND {_KEYS} ORDER BY key LIMIT %(limit)s::bigint)
        UNION ALL
        (SELECT {_LISTED} FROM {OBJECT_VERSION} WHERE {_NONCURRENT} AND {_KEYS} ORDER BY key, id DESC
            LIMIT %(limit)s::bigint)
    ) page
    ORDER BY key, id DESC
    LIMIT %(limit)s::bigint
    """
)

LIST_VERSION_ENTRIES = statement(
    skip_scan_query(
        listed=_LISTED,
        relation=OBJECT_VERSION,
        condition=_CURRENT,
        sibling=f"""
            SELECT {_LISTED} FROM {OBJECT_VERSION}
            WHERE {_NONCURRENT} AND key = walk.key AND id < walk.id AND walk.rolled = 0
            ORDER BY id DESC
            LIMIT 1
            """,
    )
)

_KEY_OF_MARKER = "key = %(key)s::text"

MARKER_ROW = statement(
    f"""
    (SELECT id FROM {OBJECT_VERSION} WHERE {_CURRENT} AND {_KEY_OF_MARKER} AND version_id = %(version_id)s::text)
    UNION ALL
    (SELECT id FROM {OBJECT_VERSION}
        WHERE bucket_id = %(bucket_id)s::bigint AND {INDEXED_BY_ID}
            AND {_KEY_OF_MARKER} AND version_id = %(version_id)s::text)
    """
)

_OLDER = f"""
    {_KEY_OF_MARKER} AND id < coalesce((SELECT id FROM marker), {MAX_ROW_ID}) AND (
        (SELECT id FROM marker) IS NOT NULL
        OR (version_position(created, version_id), version_id) < (%(before)s::timestamptz, %(version_id)s::text)
    )
    """

# The same statement must find the marker's row, because a late replica or import renumbers the rows of its key.
# Versions may also have become current or noncurrent since the marker was issued.
REST_OF_KEY = statement(
    f"""
    WITH marker AS MATERIALIZED ({MARKER_ROW.decode()} LIMIT 1)
    SELECT {_LISTED} FROM (
        (SELECT {_LISTED} FROM {OBJECT_VERSION} WHERE {_CURRENT} AND {_OLDER} LIMIT 1)
        UNION ALL
        (SELECT {_LISTED} FROM {OBJECT_VERSION} WHERE {_NONCURRENT} AND {_OLDER}
         ORDER BY id DESC LIMIT %(limit)s::bigint)
    ) rest
    ORDER BY id DESC
    LIMIT %(limit)s::bigint
    """
)


async def list_versions(
    reads: DatabaseReader,
    bucket: BucketRecord,
    *,
    prefix: str,
    delimiter: str,
    after_key: str,
    after_version_id: str | None,
    limit: int,
) -> VersionPage:
    """Return a page of versions and common prefixes. Raises `InvalidArgument` for a malformed version marker."""
    if limit <= 0 or "\0" in prefix:
        return VersionPage((), (), None, None)
    if "\0" in delimiter:
        delimiter = ""
    marker = truncate_at_nul(after_key)
    parameters = {"bucket_id": bucket.id, "limit": limit + 1, **skip_scan_parameters(prefix, delimiter, marker)}
    rows: list[Sequence[Any]] = []
    if after_version_id is not None and marker.startswith(prefix) and not common_prefix(marker, prefix, delimiter):
        rest = {**parameters, "key": marker, **_position(after_version_id)}
        rows = [(*row, 0) for row in await reads.read(REST_OF_KEY, rest, timed_as=DATABASE_LIST)]
    if len(rows) <= limit:
        parameters["limit"] = limit + 1 - len(rows)
        query = LIST_VERSION_ENTRIES if delimiter else LIST_VERSIONS
        rows += await reads.read(query, parameters, timed_as=DATABASE_LIST)
    return _page(rows, limit)


def _position(version_id: str) -> dict[str, Any]:
    """Return the query parameters for the versions that follow the version marker.

    The marker's version may no longer exist, for example if a client empties a bucket page by page. The time encoded in
    its id is then used. The null version and foreign ids encode no time, so all remaining versions of the key are
    listed.
    """
    if version_id != NULL_VERSION and not is_version_id(version_id):
        raise InvalidArgument("version-id-marker", version_id, "no version of this store can have this id")
    return {"version_id": version_id, "before": id_timestamp(version_id) or _END_OF_TIME}


def _page(rows: Sequence[Sequence[Any]], limit: int) -> VersionPage:
    versions: list[ListedVersion] = []
    prefixes: list[str] = []
    next_key: str | None = None
    next_version_id: str | None = None
    for *row, rolled in rows[:limit]:
        if rolled:
            next_key, next_version_id = row[_KEY][:rolled], None
            prefixes.append(next_key)
        else:
            version = _read(row)
            next_key, next_version_id = version.key, version.version_id
            versions.append(version)
    if len(rows) <= limit:
        next_key = next_version_id = None
    return VersionPage(tuple(versions), tuple(prefixes), next_key, next_version_id)


def _read(row: Sequence[Any]) -> ListedVersion:
    _, key, version_id, is_current, delete_marker, size, etag, created, storage_class, owner, *more = row
    *checksum, restored_until = more
    return ListedVersion(
        key,
        version_id,
        is_current,
        delete_marker,
        size,
        etag,
        created,
        storage_class or STANDARD,
        owner or "",
        read_checksum(*checksum),
        restored_until,
    )
