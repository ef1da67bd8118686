"""Searching the current objects of a bucket by what their rows say: no index, no definition, nothing to pay on writes.

A search walks the keys in their order, so its pages are in that order too, and compares a bounded number of objects at
a time. Must not know: who may see which of them.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Any, Final

from dataplane.contracts import ObjectVersion
from dataplane.indexes.filters import Filter
from dataplane.metadata.database.arrays import TextArray, TimeArray
from dataplane.metadata.database.replica import Reads
from dataplane.metadata.database.tables import OBJECT_VERSION, Statement, columns, statement
from dataplane.metadata.listings.key_ranges import KeyRange
from dataplane.metadata.listings.keyspace import after
from dataplane.metadata.listings.object_filters import FilterSql
from dataplane.metadata.models import ObjectVersionRow
from dataplane.metadata.versions.rows import BLOB_FIELDS, VERSION_FIELDS, read_version
from dataplane.metrics import DATABASE_LIST

COMPARED_AT_ONCE: Final = 20_000
"""Objects that one statement compares: 40 ms of CPU, so that others have their turn."""

_FIELDS: Final = VERSION_FIELDS[:-3]
assert VERSION_FIELDS[-3:] == ("encryption_key_id", "wrapped_key", "body")
SELECTED: Final = columns(ObjectVersionRow, "key", *_FIELDS)
"""Of a current object all but its content."""
_NO_CONTENT: Final = (None,) * (3 + len(BLOB_FIELDS))
_NO_BLOB: Final = (None,) * len(BLOB_FIELDS)
_CONTENT: Final = """
    , encryption_key_id, wrapped_key,
    CASE WHEN sum(octet_length(body)) OVER (ROWS UNBOUNDED PRECEDING) <= %(content_bytes)s::bigint THEN body END
"""


@dataclass(frozen=True, slots=True)
class Stretch:
    """What one look at a range of keys came to."""

    found: tuple[ObjectVersion, ...]
    """In the order of their keys; without content, unless it was asked for."""
    compared: int
    next_start: str | None
    """What the next look starts with; None: there are no more."""


class RowSearch:
    """Finds what `wanted` and `suffix` say, in one bucket. Raises `InvalidArgument` for fields that cannot be compared
    so."""

    def __init__(self, reads: Reads, bucket_id: int, wanted: Filter, *, suffix: str = "") -> None:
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
        self, keys: KeyRange, *, limit: int, most: int = COMPARED_AT_ONCE, content_bytes: int = 0
    ) -> Stretch:
        """The first `limit` objects among the next `most`. Up to `content_bytes` in all, those whose contents lie in
        their rows come with them."""
        parameters = {**self._parameters, "start": keys.start, "stop": keys.stop, "most": most, "limit": limit}
        if content_bytes:
            parameters["content_bytes"] = content_bytes
        query = search_statement(self._condition, with_content=bool(content_bytes))
        rows = await self._reads.read(query, parameters, timed_as=DATABASE_LIST)
        rest = _NO_BLOB if content_bytes else _NO_CONTENT
        found = tuple(read_version(self._bucket_id, row[2], (*row[3:], *rest)) for row in rows if row[1])
        if not rows:
            return Stretch((), 0, None)
        place, _, key, *_ = rows[-1]
        return Stretch(found, place, after(key) if len(rows) == limit or place == most else None)

    async def among(self, written: Mapping[str, datetime]) -> dict[str, ObjectVersion]:
        """Of these keys the objects that fit, by key, without those that were replaced since they were written."""
        parameters = {**self._parameters, "keys": TextArray([*written]), "written": TimeArray([*written.values()])}
        rows = await self._reads.read(among_statement(self._condition), parameters, timed_as=DATABASE_LIST)
        return {row[0]: self._version(row) for row in rows}

    def _version(self, row: Sequence[Any]) -> ObjectVersion:
        return read_found(self._bucket_id, row)


def read_found(bucket_id: int, row: Sequence[Any]) -> ObjectVersion:
    """`row`: what `SELECTED` selects."""
    return read_version(bucket_id, row[0], (*row[1:], *_NO_CONTENT))


def among_statement(condition: str) -> Statement:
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
    """The last row that is compared is among the answers, whether it fits or not: the next look begins there. Rows are
    read whole only where they are answers, which saves a quarter of the time."""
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
