"""Searches the objects of a bucket in the order of one of its index's fields."""

from __future__ import annotations

import json
from dataclasses import dataclass
from typing import Any, NamedTuple

from dataplane.contracts.objects import ObjectVersion
from dataplane.metadata.database.replica import DatabaseReader
from dataplane.metadata.database.tables import INDEX_ENTRY, OBJECT_VERSION, Statement, statement
from dataplane.metadata.listings.key_ranges import KeyRanges
from dataplane.metadata.listings.range_sql import IN_RANGES, range_parameters
from dataplane.search.model.filters import SearchFilter
from dataplane.search.postgres.index_rows import TextIndex
from dataplane.search.postgres.object_filters import FilterSql
from dataplane.search.postgres.object_search import SELECTED, read_search_row
from dataplane.telemetry.metrics import DATABASE_LIST


@dataclass(frozen=True, slots=True)
class FieldOrder:
    position: int
    """The position of the field in the index definition, starting at 1."""
    descending: bool


class OrderedPage(NamedTuple):
    found: list[ObjectVersion]
    compared: int
    next_start: str | None
    """The position at which the search continues, or None if there are no more objects."""


class OrderedSearch:
    """A search for the objects that match `wanted` and `suffix`, sorted by a field and then by key.

    Objects without the field are omitted. Raises `InvalidArgument` for an invalid filter.
    """

    def __init__(
        self, reads: DatabaseReader, index: TextIndex, order: FieldOrder, wanted: SearchFilter, suffix: str
    ) -> None:
        self._reads = reads
        self._index = index
        self._order = order
        filtered = FilterSql(wanted)
        self._condition = filtered.condition
        self._parameters: dict[str, Any] = {
            **filtered.parameters,
            "bucket_id": index.bucket_id,
            "index_id": index.id,
            "generation": index.generation,
            "suffix": suffix,
        }

    async def stretch(self, ranges: KeyRanges, start: str, *, limit: int, most: int) -> OrderedPage:
        """Return up to `limit` matches among the next `most` entries after `start`, which is "" for the first page."""
        value, key = json.loads(start) if start else ("", "")
        parameters = {
            **self._parameters,
            **range_parameters(ranges),
            "value": value,
            "after_key": key,
            "most": most,
            "limit": limit,
        }
        query = ordered_statement(self._order, self._condition, resume=bool(start))
        rows = await self._reads.read(query, parameters, timed_as=DATABASE_LIST)
        if not rows:
            return OrderedPage([], 0, None)
        position, value, key, *_ = rows[-1]
        found = [read_search_row(self._index.bucket_id, row[3:]) for row in rows if row[3] is not None]
        has_more = len(rows) == limit or position == most
        return OrderedPage(found, position, json.dumps([value, key]) if has_more else None)


def ordered_statement(order: FieldOrder, condition: str, *, resume: bool) -> Statement:
    """Build the query for one page in field order.

    As in `search_statement`, the result includes the last entry examined, with no object if it does not match.
    """
    field = f"sorted[{order.position}]"
    direction, operator = ("DESC", "<") if order.descending else ("ASC", ">")
    rest = f"AND ({field}, key) {operator} (%(value)s::text, %(after_key)s::text)" if resume else ""
    return statement(
        f"""
        SELECT place, value, entry_key, found.* FROM (
            SELECT row_number() OVER () AS place, lead(entry_key) OVER () IS NULL AS is_last, entry_key, written, value
            FROM (
                SELECT key AS entry_key, written, {field} AS value FROM {INDEX_ENTRY}
                WHERE index_id = %(index_id)s::bigint AND generation = %(generation)s::bigint
                    AND {field} IS NOT NULL {rest}
                    AND {IN_RANGES}
                    AND right(key, length(%(suffix)s::text)) = %(suffix)s::text
                ORDER BY {field} {direction}, key {direction}
                LIMIT %(most)s::bigint
            ) compared
        ) numbered
        LEFT JOIN LATERAL (
            SELECT {SELECTED} FROM {OBJECT_VERSION}
            WHERE bucket_id = %(bucket_id)s::bigint AND is_current AND NOT delete_marker
                AND key = entry_key AND created = written AND {condition}
            LIMIT 1
        ) found ON true
        WHERE found.key IS NOT NULL OR is_last
        LIMIT %(limit)s::bigint
        """
    )
