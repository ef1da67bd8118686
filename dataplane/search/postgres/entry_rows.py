"""Writes the sortable field values of indexed objects, in the transactions that write their documents.

An entry is the row that holds these values for one object.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from datetime import datetime
from typing import NamedTuple

from dataplane.contracts.objects import ObjectVersion
from dataplane.metadata.database.arrays import TextArray, TimeArray
from dataplane.metadata.database.pool import Connection
from dataplane.metadata.database.tables import INDEX_ENTRY, OBJECT_VERSION, statement
from dataplane.search.model.field_values import field_sort_key
from dataplane.search.postgres.index_rows import TextIndex
from dataplane.search.postgres.object_search import SELECTED, read_search_row

OF_KEYS = statement(
    f"""
    SELECT {SELECTED} FROM {OBJECT_VERSION}
    WHERE bucket_id = %(bucket_id)s::bigint AND is_current AND NOT delete_marker AND key = ANY (%(keys)s::text[])
    """
)

PUT = statement(
    f"""
    INSERT INTO {INDEX_ENTRY} (index_id, generation, key, written, sorted)
    SELECT %(index_id)s::bigint, %(generation)s::bigint, key, written, texts::text[]
    FROM unnest(%(keys)s::text[], %(written)s::timestamptz[], %(texts)s::text[]) AS n (key, written, texts)
    ON CONFLICT (index_id, generation, key) DO UPDATE SET written = excluded.written, sorted = excluded.sorted
    """
)

REMOVE = statement(
    f"""
    DELETE FROM {INDEX_ENTRY} WHERE index_id = %(index_id)s::bigint AND generation = %(generation)s::bigint
        AND key = ANY (%(keys)s::text[])
    """
)


class IndexEntry(NamedTuple):
    key: str
    written: datetime
    texts: str
    """The sort keys of the object's fields, as a PostgreSQL array literal."""


async def write_entries(connection: Connection, index: TextIndex, generation: int, keys: Collection[str]) -> None:
    """Update or delete the entries of these keys to match their current objects."""
    if not index.definition.fields:
        return
    found = await connection.execute(OF_KEYS, {"bucket_id": index.bucket_id, "keys": TextArray([*keys])})
    versions = [read_search_row(index.bucket_id, row) for row in await found.fetchall()]
    entries = entries_of(index, versions)
    await add_entries(connection, index, generation, entries)
    present = {entry.key for entry in entries}
    if gone := [key for key in keys if key not in present]:
        await connection.execute(REMOVE, {"index_id": index.id, "generation": generation, "keys": TextArray(gone)})


def entries_of(index: TextIndex, versions: Sequence[ObjectVersion]) -> list[IndexEntry]:
    """Return an entry for each object that the index covers and that has a value for one of its fields."""
    fields, found = index.definition.fields.items(), []
    for version in versions if fields else ():
        if index.owner and version.owner not in ("", index.owner):
            continue  # Ordered searches authorize by key, so page boundaries would reveal other owners' objects.
        texts = [field_sort_key(version, name, kind) for name, kind in fields]
        if texts.count(None) < len(texts) and index.definition.holds(version.key):
            found.append(IndexEntry(version.key, version.last_modified, _array(texts)))
    return found


async def add_entries(connection: Connection, index: TextIndex, generation: int, entries: Sequence[IndexEntry]) -> None:
    if entries:
        keys, written, texts = zip(*entries, strict=True)
        columns = {"keys": TextArray(keys), "written": TimeArray(written), "texts": TextArray(texts)}
        await connection.execute(PUT, {"index_id": index.id, "generation": generation, **columns})


def _array(texts: Sequence[str | None]) -> str:
    """Format strings as a PostgreSQL array literal."""
    return f"{{{','.join(['NULL' if text is None else _quoted(text) for text in texts])}}}"


def _quoted(text: str) -> str:
    escaped = text.replace("\\", "\\\\").replace('"', '\\"')
    return f'"{escaped}"'
