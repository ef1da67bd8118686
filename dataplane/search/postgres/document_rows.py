"""Writes and deletes the document rows of text indexes."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Any

from dataplane.metadata.database.arrays import BoolArray, Int8Array, TextArray, TimeArray
from dataplane.metadata.database.pool import Connection
from dataplane.metadata.database.tables import INDEX_DOCUMENT, OBJECT_VERSION, statement
from dataplane.search.model.lexemes import quoted
from dataplane.search.model.texts import MissingTextReason
from dataplane.search.postgres.document_labels import FOREIGN, WITH_ACL, labels_of
from dataplane.search.postgres.entry_rows import write_entries
from dataplane.search.postgres.index_rows import TextIndex
from dataplane.search.postgres.passage_rows import ASYNC_COMMIT, trim_passages
from dataplane.search.postgres.retry_rows import update_retries

REMOVE = statement(
    f"""
    DELETE FROM {INDEX_DOCUMENT} WHERE index_id = %(index_id)s::bigint AND generation = %(generation)s::bigint
        AND key = ANY (%(keys)s::text[])
    """
)

PUT = statement(
    f"""
    INSERT INTO {INDEX_DOCUMENT} (
        index_id, generation, key, written, words, body, failure, reason, detail, passages, has_overflow
    )
    SELECT %(index_id)s::bigint, %(generation)s::bigint, key, written, (labels || ' ' || words)::tsvector, body,
        failure, reason, detail, passages, has_overflow
    FROM unnest(
        %(keys)s::text[], %(written)s::timestamptz[], %(labels)s::text[], %(words)s::text[], %(bodies)s::text[],
        %(failures)s::text[], %(reasons)s::text[], %(details)s::text[], %(passages)s::bigint[], %(overflows)s::bool[]
    ) AS n (key, written, labels, words, body, failure, reason, detail, passages, has_overflow)
    ON CONFLICT (index_id, generation, key) DO UPDATE SET
        written = excluded.written, words = excluded.words, body = excluded.body, failure = excluded.failure,
        reason = excluded.reason, detail = excluded.detail, passages = excluded.passages,
        has_overflow = excluded.has_overflow
    """
)

MARKED = statement(
    f"""
    SELECT found.* FROM unnest(%(keys)s::text[]) AS wanted (wanted_key)
    JOIN LATERAL (
        SELECT key, owner <> %(owner)s::text AS is_foreign, acl IS NOT NULL AS has_acl FROM {OBJECT_VERSION}
        WHERE bucket_id = %(bucket_id)s::bigint AND is_current AND key = wanted_key
            AND (acl IS NOT NULL OR owner <> %(owner)s::text)
        LIMIT 1
    ) found ON true
    """
)
"""Selects the objects whose owner or ACL affects who may read them."""


@dataclass(frozen=True, slots=True)
class IndexedDocument:
    """The data that one index generation stores for an object, apart from its passages."""

    key: str
    written: datetime
    words: str = ""
    """The document's words as a tsvector."""
    body: str | None = None
    reason: MissingTextReason | None = None
    detail: str | None = None
    marks: str = ""
    """The marks from `document_labels` that cannot be derived from the object's row."""
    passages: int = 0
    has_overflow: bool = False
    sequence: str = ""
    """The document's words in order and then its stems, for a search engine outside the database."""

    @property
    def failure(self) -> str | None:
        """The reason why a search may miss some of the document's text, or None."""
        return self.detail if self.reason is not None and self.reason.is_failure else None


async def write_documents(
    connection: Connection, index: TextIndex, generation: int, documents: Sequence[IndexedDocument], gone: Sequence[str]
) -> None:
    """Insert or replace documents and their field values, and remove the documents of the keys in `gone`."""
    await add_documents(connection, index, generation, documents)
    await write_entries(connection, index, generation, [*(each.key for each in documents), *gone])
    if gone:
        if generation == index.generations[-1]:
            await update_retries(connection, index, {}, gone)
        await connection.execute(REMOVE, {"index_id": index.id, "generation": generation, "keys": TextArray(gone)})
        await trim_passages(connection, index.id, generation, dict.fromkeys(gone, 0))


async def add_documents(
    connection: Connection, index: TextIndex, generation: int, documents: Sequence[IndexedDocument]
) -> None:
    """Insert or replace documents, without updating their field values."""
    if not documents:
        return
    await connection.execute(ASYNC_COMMIT)
    if generation == index.generations[-1]:
        failed = {each.key: each.written for each in documents if each.reason is MissingTextReason.UNREADABLE}
        await update_retries(connection, index, failed, [each.key for each in documents if each.key not in failed])
    keys = TextArray([each.key for each in documents])
    found = await connection.execute(MARKED, {"bucket_id": index.bucket_id, "owner": index.owner, "keys": keys})
    marks = marks_of(index, await found.fetchall())
    labels = [
        " ".join(map(quoted, labels_of(index.id, generation, each.key, f"{marks.get(each.key, '')}{each.marks}")))
        for each in documents
    ]
    await connection.execute(
        PUT,
        {
            "index_id": index.id,
            "generation": generation,
            "keys": keys,
            "written": TimeArray([each.written for each in documents]),
            "labels": TextArray(labels),
            "words": TextArray([each.words for each in documents]),
            "bodies": TextArray([each.body for each in documents]),
            "failures": TextArray([each.failure for each in documents]),
            "reasons": TextArray([each.reason for each in documents]),
            "details": TextArray([each.detail for each in documents]),
            "passages": Int8Array([each.passages for each in documents]),
            "overflows": BoolArray([each.has_overflow for each in documents]),
        },
    )
    await trim_passages(connection, index.id, generation, {each.key: each.passages for each in documents})


def marks_of(index: TextIndex, rows: Sequence[Sequence[Any]]) -> dict[str, str]:
    """Map each key in the result of the `MARKED` query to its access flags, `FOREIGN` and `WITH_ACL`."""
    return {
        key: f"{FOREIGN if is_foreign and index.owner else ''}{WITH_ACL if has_acl else ''}"
        for key, is_foreign, has_acl in rows
    }
