"""The documents of text indexes, as the builder writes them. Must not know: how they are searched, who may see them."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Any, Final

from dataplane.contracts import ObjectVersion
from dataplane.indexes.analysis_v1 import quoted
from dataplane.metadata.database.arrays import TextArray, TimeArray
from dataplane.metadata.database.pool import Connection, MetadataPool
from dataplane.metadata.database.tables import INDEX_DOCUMENT, OBJECT_VERSION, statement
from dataplane.metadata.indexes.document_labels import FOREIGN, WITH_ACL, labels_of
from dataplane.metadata.indexes.entry_rows import write_entries
from dataplane.metadata.indexes.index_rows import TextIndex
from dataplane.metadata.indexes.retry_rows import note_tries

UNREADABLE: Final = "it cannot be read: "
"""Failures that begin so are the store's, not the document's: another try may mend them."""

UNSYNCED = statement("SELECT set_config('synchronous_commit', 'off', true)")
"""A crash of the database may take the newest documents with it, and the place up to which they were built: they are
built again from there. So no document waits for the disk."""

REMOVE = statement(
    f"""
    DELETE FROM {INDEX_DOCUMENT} WHERE index_id = %(index_id)s::bigint AND generation = %(generation)s::bigint
        AND key = ANY (%(keys)s::text[])
    """
)

PUT = statement(
    f"""
    INSERT INTO {INDEX_DOCUMENT} (index_id, generation, key, written, words, body, failure)
    SELECT %(index_id)s::bigint, %(generation)s::bigint, key, written, (labels || ' ' || words)::tsvector, body, failure
    FROM unnest(
        %(keys)s::text[], %(written)s::timestamptz[], %(labels)s::text[], %(words)s::text[], %(bodies)s::text[],
        %(failures)s::text[]
    ) AS n (key, written, labels, words, body, failure)
    ON CONFLICT (index_id, generation, key) DO UPDATE SET
        written = excluded.written, words = excluded.words, body = excluded.body, failure = excluded.failure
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
"""Objects that have a say themselves in who may read them."""

BODIES = statement(
    f"""
    SELECT key, written, body FROM {INDEX_DOCUMENT}
    WHERE index_id = %(index_id)s::bigint AND generation = %(generation)s::bigint AND key = ANY (%(keys)s::text[])
    """
)

FAILED = statement(
    f"""
    SELECT key, written, failure FROM {INDEX_DOCUMENT}
    WHERE index_id = %(index_id)s::bigint AND generation = %(generation)s::bigint AND failure IS NOT NULL
        AND key > %(after)s::text
    ORDER BY key LIMIT %(limit)s::bigint
    """
)


@dataclass(frozen=True, slots=True)
class Document:
    """What an index keeps of an object: its words or why it has none."""

    key: str
    written: datetime
    words: str = ""
    body: str | None = None
    failure: str | None = None
    marks: str = ""
    """Of `document_labels`, which its object does not say."""


async def write_documents(
    connection: Connection, index: TextIndex, generation: int, documents: Sequence[Document], gone: Sequence[str]
) -> None:
    """Replaces these, and removes those whose keys have nothing to search any more."""
    await add_documents(connection, index, generation, documents)
    await write_entries(connection, index, generation, [*(each.key for each in documents), *gone])
    if gone:
        if generation == index.generations[-1]:
            await note_tries(connection, index, {}, gone)
        await connection.execute(REMOVE, {"index_id": index.id, "generation": generation, "keys": TextArray(gone)})


async def add_documents(
    connection: Connection, index: TextIndex, generation: int, documents: Sequence[Document]
) -> None:
    """Replaces these; not the fields of their objects."""
    if not documents:
        return
    await connection.execute(UNSYNCED)
    if generation == index.generations[-1]:
        failed = {each.key: each.written for each in documents if (each.failure or "").startswith(UNREADABLE)}
        await note_tries(connection, index, failed, [each.key for each in documents if each.key not in failed])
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
        },
    )


def marks_of(index: TextIndex, rows: Sequence[Sequence[Any]]) -> dict[str, str]:
    """By key, of what `MARKED` has found."""
    return {
        key: f"{FOREIGN if is_foreign and index.owner else ''}{WITH_ACL if has_acl else ''}"
        for key, is_foreign, has_acl in rows
    }


class DocumentRows:
    def __init__(self, pool: MetadataPool) -> None:
        self._pool = pool

    async def bodies(self, index: TextIndex, hits: Sequence[ObjectVersion]) -> dict[str, str]:
        parameters = {
            "index_id": index.id,
            "generation": index.generation,
            "keys": TextArray([hit.key for hit in hits]),
        }
        same = {(hit.key, hit.last_modified) for hit in hits}  # of another version nobody knows who may read it
        return {
            key: body or ""
            for key, written, body in await self._pool.read(BODIES, parameters)
            if (key, written) in same
        }

    async def failed(self, index: TextIndex, *, after: str, limit: int) -> list[Document]:
        """Those without words, by their keys."""
        generation = index.generation or index.building
        parameters = {"index_id": index.id, "generation": generation, "after": after, "limit": limit}
        rows = await self._pool.read(FAILED, parameters)
        return [Document(key, written, failure=failure) for key, written, failure in rows]
