"""Reads the texts of indexed documents for the embedding model."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from datetime import datetime
from typing import Any, Final, NamedTuple

from dataplane.crypto.content_keys import ContentKeys
from dataplane.metadata.database.arrays import TextArray
from dataplane.metadata.database.pool import MetadataPool
from dataplane.metadata.database.tables import INDEX_DOCUMENT, VECTOR_ITEM, statement
from dataplane.metadata.listings.keyspace import BEYOND_ANY_KEY
from dataplane.search.postgres.index_rows import TextIndex

_OF_INDEX: Final = "d.index_id = %(index_id)s::bigint AND d.generation = %(generation)s::bigint"

WRITTEN = statement(
    f"""
    SELECT key, written FROM {INDEX_DOCUMENT} d
    WHERE {_OF_INDEX} AND key = ANY (%(keys)s::text[]) AND body IS NOT NULL
    """
)

AFTER = statement(
    f"""
    SELECT key, written FROM {INDEX_DOCUMENT} d
    WHERE {_OF_INDEX} AND key > %(after)s::text AND body IS NOT NULL
    ORDER BY key LIMIT %(limit)s::bigint
    """
)

TEXTS = statement(
    f"""
    SELECT key, written, body, nullif(failure, detail) FROM {INDEX_DOCUMENT} d
    WHERE {_OF_INDEX} AND key = ANY (%(keys)s::text[]) AND body IS NOT NULL
    """
)

# The document remains searchable by its words. Its next change clears the failure.
SET_FAILURE = statement(
    f"""
    UPDATE {INDEX_DOCUMENT} d SET failure = nullif(concat_ws('; ', detail, %(failure)s::text), '')
    WHERE {_OF_INDEX} AND key = %(key)s::text AND written = %(written)s::timestamptz
    """
)

REMOVE_VECTORS = statement(
    f"""
    DELETE FROM {VECTOR_ITEM} v
    WHERE v.index_id = %(vectors)s::bigint AND v.key > %(after)s::text AND v.key <= %(last)s::text
        AND NOT EXISTS (SELECT FROM {INDEX_DOCUMENT} d WHERE {_OF_INDEX} AND d.key = v.key AND d.body IS NOT NULL)
    """
)


class DocumentText(NamedTuple):
    key: str
    written: datetime
    text: str
    failure: str | None


class EmbeddingRows:
    """Queries on the documents that have text, in the generation that serves searches."""

    def __init__(self, pool: MetadataPool, keys: ContentKeys) -> None:
        self._keys = keys
        self._pool = pool

    async def written(self, index: TextIndex, keys: Sequence[str]) -> dict[str, datetime]:
        return dict(await self._pool.read(WRITTEN, {**_index_parameters(index), "keys": TextArray(keys)}))

    async def after(self, index: TextIndex, key: str, limit: int) -> dict[str, datetime]:
        """Return the write times of up to `limit` documents after `key`, in key order."""
        return dict(await self._pool.read(AFTER, {**_index_parameters(index), "after": key, "limit": limit}))

    async def texts(self, index: TextIndex, keys: Sequence[str], characters: int) -> list[DocumentText]:
        """Return the first `characters` characters of each document's text."""
        parameters = {**_index_parameters(index), "keys": TextArray(keys)}
        cipher = index.cipher(self._keys, index.generation)
        return [
            DocumentText(key, written, (cipher.open(body) if cipher else body)[:characters], failure)
            for key, written, body, failure in await self._pool.read(TEXTS, parameters)
        ]

    async def record_failure(self, index: TextIndex, document: DocumentText, failure: str | None) -> None:
        """Record why a document has no vector, or clear the reason if `failure` is None."""
        parameters = {**_index_parameters(index), "key": document.key, "written": document.written, "failure": failure}
        await self._pool.execute(SET_FAILURE, parameters)

    async def remove_vectors(self, index: TextIndex, vectors_id: int, after: str, last: str | None) -> None:
        """Delete the vectors without a document in the key range (`after`, `last`]. None means no upper bound."""
        between = {"vectors": vectors_id, "after": after, "last": BEYOND_ANY_KEY if last is None else last}
        await self._pool.execute(REMOVE_VECTORS, {**_index_parameters(index), **between})


def _index_parameters(index: TextIndex) -> Mapping[str, Any]:
    return {"index_id": index.id, "generation": index.generation}
