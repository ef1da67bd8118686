"""Lists a bucket's current objects with a keyset scan, or with a skip scan if there is a delimiter."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from dataplane.contracts.buckets import BucketRecord
from dataplane.contracts.pages import ListedObject, ObjectPage
from dataplane.metadata.database.replica import DatabaseReader
from dataplane.metadata.database.tables import OBJECT_VERSION, columns, statement
from dataplane.metadata.listings.keyspace import truncate_at_nul
from dataplane.metadata.listings.skip_scan import skip_scan_parameters, skip_scan_query
from dataplane.metadata.models import ObjectVersionRow
from dataplane.metadata.records.rows import STANDARD, read_checksum
from dataplane.telemetry.metrics import DATABASE_LIST

_LISTED = columns(
    ObjectVersionRow,
    "key",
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
_LIVE = "bucket_id = %(bucket_id)s::bigint AND is_current AND NOT delete_marker"

LIST_KEYS = statement(
    f"""
    SELECT {_LISTED} FROM {OBJECT_VERSION}
    WHERE {_LIVE} AND key >= %(start)s::text AND key < %(stop)s::text
    ORDER BY key
    LIMIT %(limit)s::bigint
    """
)

LIST_ENTRIES = statement(skip_scan_query(listed=_LISTED, relation=OBJECT_VERSION, condition=_LIVE))


async def list_objects(
    reads: DatabaseReader, bucket: BucketRecord, *, prefix: str, delimiter: str, after: str, limit: int
) -> ObjectPage:
    if limit <= 0 or "\0" in prefix:
        return ObjectPage((), (), None)
    if "\0" in delimiter:
        delimiter = ""
    parameters = {
        "bucket_id": bucket.id,
        "limit": limit + 1,
        **skip_scan_parameters(prefix, delimiter, truncate_at_nul(after)),
    }
    if not delimiter:
        rows = await reads.read(LIST_KEYS, parameters, timed_as=DATABASE_LIST)
        objects = tuple(_read(row) for row in rows[:limit])
        return ObjectPage(objects, (), objects[-1].key if len(rows) > limit else None)
    rows = await reads.read(LIST_ENTRIES, parameters, timed_as=DATABASE_LIST)
    found: list[ListedObject] = []
    prefixes: list[str] = []
    last = ""
    for *row, rolled in rows[:limit]:
        if rolled:
            last = row[0][:rolled]
            prefixes.append(last)
        else:
            last = row[0]
            found.append(_read(row))
    return ObjectPage(tuple(found), tuple(prefixes), last if len(rows) > limit else None)


def _read(row: Sequence[Any]) -> ListedObject:
    key, size, etag, created, storage_class, owner, algorithm, value, kind, restored_until = row
    return ListedObject(
        key,
        size,
        etag,
        created,
        storage_class or STANDARD,
        owner or "",
        read_checksum(algorithm, value, kind) if algorithm else None,
        restored_until,
    )
