"""Searches the current objects of a bucket by their metadata rows. It needs no index and adds no cost to writes.

A search scans the keys in order, so its pages are in key order, and examines a bounded number of objects at a time.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Any, Final

from dataplane.contracts.objects import ObjectVersion
from dataplane.metadata.database.arrays import TextArray, TimeArray
from dataplane.metadata.database.replica import DatabaseReader
from dataplane.metadata.database.tables import OBJECT_VERSION, Statement, columns, statement
from dataplane.metadata.listings.key_ranges import KeyRange
from dataplane.metadata.listings.keyspace import key_successor
from dataplane.metadata.models import ObjectVersionRow
from dataplane.metadata.records.rows import BLOB_FIELDS, VERSION_FIELDS, read_version
from dataplane.search.model.filters import SearchFilter
from dataplane.search.postgres.object_filters import FilterSql
from dataplane.telemetry.metrics import DATABASE_LIST

OBJECTS_PER_SCAN: Final = 20_000
"""The number of objects that one statement examines. That takes 40 ms of CPU, so other queries are not starved."""

_FIELDS: Final = VERSION_FIELDS[:-3]
assert VERSION_FIELDS[-3:] == ("encryption_key_id", "wrapped_key", "body")
SELECTED: Final = columns(ObjectVersionRow, "key", *_FIELDS)
"""The columns of a current object, without its content."""
_NO_CONTENT: Final = (None,) * (3 + len(BLOB_FIELDS))
_NO_BLOB: Final = (None,) * len(BLOB_FIELDS)
_CONTENT: Final = """
    , encryption_key_id, wrapped_key,
    CASE WHEN sum(octet_length(body)) OVER (ROWS UNBOUNDED PRECEDING) <= %(content_bytes)s::bigint THEN body END
"""


@dataclass(frozen=True, slots=True)
class ScanPage:
    """The result of scanning one part of a key range."""

    found: tuple[ObjectVersion, ...]
    """The matching objects in key order. They have no content unless it was requested."""
    compared: int
    next_start: str | None
    """The key at which the next scan starts, or None if the range is exhausted."""


class RowSearch:
    """A search for the objects of a bucket that match `wanted` and `suffix`.

    Raises `InvalidArgument` if the filter uses a comparison that its field does not support.
    """

    def __init__(self, reads: DatabaseReader, bucket_id: int, wanted: SearchFilter, *, suffix: str = "") -> None:
        self._reads = reads
        self._bucket_id = bucket_id
        filtered = FilterSql(wanted)
        condition = filtered.condition
        self._parameters: dict[str, Any] = {**filtered.parameters, "bucket_id": bucket_id}
        if suffix:
            condition = f"({condition} AND right(key, length(%(suffix)s::text)) = %(suffix)s::text)"
            self._parameters["suffix"] = suffix
        self._condition = condition

    async def stretch(
        self, keys: KeyRange, *, limit: int, most: int = OBJECTS_PER_SCAN, content_bytes: int = 0
    ) -> ScanPage:
        """Return up to `limit` matches among the next `most` objects.

        Inline objects include their content, up to a total of `content_bytes`.
        """
        parameters = {**self._parameters, "start": keys.start, "stop": keys.stop, "most": most, "limit": limit}
        if content_bytes:
            parameters["content_bytes"] = content_bytes
        query = search_statement(self._condition, with_content=bool(content_bytes))
        rows = await self._reads.read(query, parameters, timed_as=DATABASE_LIST)
        rest = _NO_BLOB if content_bytes else _NO_CONTENT
        found = tuple(read_version(self._bucket_id, row[2], (*row[3:], *rest)) for row in rows if row[1])
        if not rows:
            return ScanPage((), 0, None)
        position, _, key, *_ = rows[-1]
        return ScanPage(found, position, key_successor(key) if len(rows) == limit or position == most else None)

    async def among(self, written: Mapping[str, datetime]) -> dict[str, ObjectVersion]:
        """Return the matching objects among these keys, except those replaced since the given write times."""
        parameters = {**self._parameters, "keys": TextArray([*written]), "written": TimeArray([*written.values()])}
        rows = await self._reads.read(by_keys_statement(self._condition), parameters, timed_as=DATABASE_LIST)
        return {row[0]: self._version(row) for row in rows}

    def _version(self, row: Sequence[Any]) -> ObjectVersion:
        return read_search_row(self._bucket_id, row)


def read_search_row(bucket_id: int, row: Sequence[Any]) -> ObjectVersion:
    """Build an object version from a row with the `SELECTED` columns."""
    return read_version(bucket_id, row[0], (*row[1:], *_NO_CONTENT))


def by_keys_statement(condition: str) -> Statement:
    return statement(
        f"""
        SELECT found.* FROM unnest(%(keys)s::text[], %(written)s::timestamptz[]) AS wanted (wanted_key, written)
        JOIN LATERAL (
            SELECT {SELECTED} FROM {OBJECT_VERSION}
            WHERE bucket_id = %(bucket_id)s::bigint AND is_current AND NOT delete_marker
                AND key = wanted_key AND created = written AND {condition}
            LIMIT 1
        ) found ON true
        """
    )


def search_statement(condition: str, *, with_content: bool = False) -> Statement:
    """Build the query that scans a key range for objects that meet `condition`.

    The result includes the last row examined, even if it does not match, because the next scan starts there. Only the
    returned rows are read in full, which saves a quarter of the time.
    """
    return statement(
        f"""
        SELECT place, fits, {SELECTED} {_CONTENT if with_content else ""} FROM (
            SELECT row_number() OVER () AS place, lead(id) OVER () IS NULL AS is_last, id AS row_id, fits FROM (
                SELECT id, {condition} AS fits FROM {OBJECT_VERSION}
                WHERE bucket_id = %(bucket_id)s::bigint AND is_current AND NOT delete_marker
                    AND key >= %(start)s::text AND key < %(stop)s::text
                ORDER BY key
                LIMIT %(most)s::bigint
            ) compared
        ) numbered
        JOIN LATERAL (SELECT * FROM {OBJECT_VERSION} o WHERE o.id = numbered.row_id LIMIT 1) found ON true
        WHERE fits OR is_last
        LIMIT %(limit)s::bigint
        """
    )
