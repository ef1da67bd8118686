"""Writing the passages of long documents.

Passages are written in several transactions before the row of their document. Until then that row is missing or
describes a replaced object, so no search returns it.

A tsvector is limited to 1 MiB, 16,383 positions and 255 of them for each word. The index covers documents instead of
passages, so that the limits of a search never depend on the length of texts that the caller may not read.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from datetime import datetime
from typing import NamedTuple

from dataplane.metadata.database.arrays import Int8Array, TextArray, TimeArray
from dataplane.metadata.database.pool import Connection
from dataplane.metadata.database.tables import INDEX_PASSAGE, statement
from dataplane.search.model.lexemes import quoted
from dataplane.search.postgres.document_labels import labels_of

ASYNC_COMMIT = statement(
    """
    SELECT set_config('synchronous_commit', 'off', true)
    WHERE current_setting('synchronous_standby_names') = ''
        OR (inet_server_addr() IS NULL AND current_setting('cluster_name') = '')
    """
)
"""Disables synchronous commit for the transaction, unless the database can fail over to a synchronous standby.

A database crash may lose the newest documents, but only together with the position up to which they were indexed. They
are then indexed again. After a failover, however, the indexer could record its position on a server that lacks them.
The second condition identifies the embedded server of a single node, whose standbys are only WAL mirrors.
"""

PUT = statement(
    f"""
    INSERT INTO {INDEX_PASSAGE} (index_id, generation, key, number, written, words, overflow, body)
    SELECT %(index_id)s::bigint, %(generation)s::bigint, key, number, written, words::tsvector,
        (%(label)s::text || ' ' || nullif(overflow, ''))::tsvector, body
    FROM unnest(
        %(keys)s::text[], %(numbers)s::bigint[], %(written)s::timestamptz[], %(words)s::text[], %(overflows)s::text[],
        %(bodies)s::text[]
    ) AS n (key, number, written, words, overflow, body)
    ON CONFLICT (index_id, generation, key, number) DO UPDATE SET
        written = excluded.written, words = excluded.words, overflow = excluded.overflow, body = excluded.body
    """
)

TRIM = statement(
    f"""
    DELETE FROM {INDEX_PASSAGE} WHERE ctid = ANY (ARRAY(
        SELECT found.ctid FROM unnest(%(keys)s::text[], %(counts)s::bigint[]) AS n (trimmed_key, kept)
        JOIN LATERAL (
            SELECT ctid FROM {INDEX_PASSAGE}
            WHERE index_id = %(index_id)s::bigint AND generation = %(generation)s::bigint
                AND key = trimmed_key AND number >= kept
            OFFSET 0
        ) found ON true
    ))
    """
)


class StoredPassage(NamedTuple):
    key: str
    number: int
    written: datetime
    words: str
    """A tsvector with all positions."""
    overflow: str
    """A tsvector of the words that the vocabulary of the document has no room for."""
    body: str | None
    """The passage's text. It is None for the last passage, which holds the words of the key."""


async def put_passages(
    connection: Connection, index_id: int, generation: int, passages: Sequence[StoredPassage]
) -> None:
    keys, numbers, written, words, overflows, bodies = zip(*passages, strict=True)
    await connection.execute(ASYNC_COMMIT)
    await connection.execute(
        PUT,
        {
            "index_id": index_id,
            "generation": generation,
            "label": quoted(next(labels_of(index_id, generation, ""))),
            "keys": TextArray(keys),
            "numbers": Int8Array(numbers),
            "written": TimeArray(written),
            "words": TextArray(words),
            "overflows": TextArray(overflows),
            "bodies": TextArray(bodies),
        },
    )


async def trim_passages(connection: Connection, index_id: int, generation: int, counts: Mapping[str, int]) -> None:
    """Delete the passages of each key beyond the given count. They belong to an earlier object of that key."""
    columns = {"keys": TextArray([*counts]), "counts": Int8Array([*counts.values()])}
    await connection.execute(TRIM, {"index_id": index_id, "generation": generation, **columns})
