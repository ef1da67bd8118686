"""Database queries for documents whose words are stored in an external search engine."""

from __future__ import annotations

from datetime import datetime
from typing import Final

from dataplane.metadata.database.replica import DatabaseReader
from dataplane.metadata.database.tables import INDEX_DOCUMENT, JOURNAL_CURSOR, statement
from dataplane.metadata.listings.key_ranges import KeyRanges
from dataplane.metadata.listings.range_sql import range_parameters
from dataplane.search.postgres.changed_keys import NAME
from dataplane.search.postgres.document_labels import mark_query
from dataplane.search.postgres.document_search import NEWEST
from dataplane.search.postgres.index_rows import TextIndex

EXTERNAL: Final = "~"
"""The label mark of a document whose words are stored externally (see `document_labels`)."""

# All documents of a generation use the same backend, so checking one is enough.
FIRST = statement(
    f"""
    SELECT ts_match_vq(words, %(marked)s::text::tsquery) FROM {INDEX_DOCUMENT}
    WHERE index_id = %(index_id)s::bigint AND generation = %(generation)s::bigint ORDER BY key LIMIT 1
    """
)

NOW = statement("SELECT (extract(epoch FROM clock_timestamp()) * 1000)::bigint")

POSITION = statement(f"SELECT position_xid::text FROM {JOURNAL_CURSOR} WHERE name = '{NAME}'")

OLDER = statement(f"SELECT written FROM ({NEWEST} OFFSET %(judged)s::bigint LIMIT 1) older")


async def is_stored_externally(reads: DatabaseReader, index_id: int, generation: int) -> bool:
    """Return whether the generation's words are stored outside the database."""
    parameters = {"index_id": index_id, "generation": generation, "marked": mark_query(index_id, generation, EXTERNAL)}
    rows = await reads.read(FIRST, parameters)
    return bool(rows and rows[0][0])


async def database_time_ms(reads: DatabaseReader) -> int:
    """Return the database's current time in milliseconds since the epoch. All nodes share this clock."""
    [(now,)] = await reads.read(NOW, {})
    return int(now)


async def journal_position(reads: DatabaseReader) -> int:
    """Return how far the indexer has read the journal. Only a restore or a lossy failover lowers the value."""
    rows = await reads.read(POSITION, {})
    return int(rows[0][0]) if rows else 0


async def nth_newest_time(
    reads: DatabaseReader, index: TextIndex, ranges: KeyRanges, mark: str, count: int
) -> datetime | None:
    """Return the write time of the newest document after skipping `count`, or None if there is none.

    `mark` restricts the query to documents with one of the flags in `document_labels.py`, such as `WITH_ACL`.
    """
    parameters = {
        "index_id": index.id,
        "generation": index.generation,
        "marked": mark_query(index.id, index.generation, mark) if mark else "",
        "judged": count,
        **range_parameters(ranges),
    }
    rows = await reads.read(OLDER, parameters)
    return rows[0][0] if rows else None
