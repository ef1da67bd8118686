"""Reads the notes of a text index in key order. A note says why an object's text is missing or incomplete."""

from __future__ import annotations

from datetime import datetime
from typing import Any, Final, NamedTuple

from dataplane.metadata.database.replica import DatabaseReader
from dataplane.metadata.database.tables import INDEX_DOCUMENT, statement
from dataplane.metadata.listings.key_ranges import KeyRanges
from dataplane.metadata.listings.range_sql import IN_RANGES, range_parameters
from dataplane.search.model.texts import MissingTextReason
from dataplane.search.postgres.index_rows import TextIndex
from dataplane.search.postgres.word_filter import OF_GENERATION

# A failure has no stored reason in format 1, or if only the embedding has failed.
_REASON: Final = f"""
    CASE WHEN reason IS NOT NULL OR failure IS NULL THEN reason
        WHEN body IS NOT NULL THEN '{MissingTextReason.INCOMPLETE}' ELSE '{MissingTextReason.UNSUPPORTED}' END
    """
_NOTES: Final = f"""
    SELECT key, written, {_REASON} AS reason, coalesce(failure, detail) FROM {INDEX_DOCUMENT} WHERE {OF_GENERATION}
    """
_PAGE: Final = "AND key > %(after)s::text ORDER BY key LIMIT %(limit)s::bigint"

FAILED = statement(f"{_NOTES} AND failure IS NOT NULL AND %(reason)s::text IN ('', {_REASON}) {_PAGE}")

FAILED_IN_RANGES = statement(
    f"{_NOTES} AND failure IS NOT NULL AND key >= %(first)s::text AND key < %(last)s::text AND {IN_RANGES} {_PAGE}"
)

EXPECTED = statement(f"{_NOTES} AND failure IS NULL AND reason = %(reason)s::text {_PAGE}")

AMONG_FIRST = statement(
    f"""
    SELECT * FROM (SELECT *, row_number() OVER () AS place FROM ({_NOTES} {_PAGE}) first) numbered
    WHERE reason IS NOT NULL OR place = %(limit)s::bigint
    """
)


class FileNote(NamedTuple):
    key: str
    written: datetime
    reason: MissingTextReason
    detail: str


async def read_notes(
    reads: DatabaseReader, index: TextIndex, reason: MissingTextReason | None, *, after: str, limit: int
) -> list[FileNote]:
    """Return a page of the notes with `reason`. If it is None, include all reasons that count as failures."""
    query = FAILED if reason is None or reason.is_failure else EXPECTED
    rows = await reads.read(query, {**_page(index, after, limit), "reason": str(reason or "")})
    return [FileNote(key, written, MissingTextReason(found), detail) for key, written, found, detail in rows]


async def read_failed_keys(
    reads: DatabaseReader, index: TextIndex, ranges: KeyRanges, *, after: str, limit: int
) -> dict[str, datetime]:
    """Return a page of the keys in `ranges` whose notes count as failures, with the write times of their objects."""
    if not ranges:
        return {}
    bounds = {"first": ranges[0].start, "last": ranges[-1].stop, **range_parameters(ranges)}
    return {row[0]: row[1] for row in await reads.read(FAILED_IN_RANGES, _page(index, after, limit) | bounds)}


async def read_first_notes(reads: DatabaseReader, index: TextIndex, *, documents: int) -> tuple[list[FileNote], bool]:
    """Return the notes among the first `documents` documents, and whether these are all documents of the index."""
    rows = await reads.read(AMONG_FIRST, _page(index, "", documents + 1))
    first = [row[:-1] for row in rows if row[-1] <= documents]
    notes = [FileNote(key, written, MissingTextReason(found), detail) for key, written, found, detail in first]
    return notes, len(first) == len(rows)


def _page(index: TextIndex, after: str, limit: int) -> dict[str, Any]:
    return {"index_id": index.id, "generation": index.generation or index.building, "after": after, "limit": limit}
