"""Stores, reads, deletes and lists vectors by key."""

from __future__ import annotations

import builtins
import json
from collections.abc import AsyncIterator, Collection, Sequence
from contextlib import asynccontextmanager
from typing import Any

from psycopg import errors as pg

from dataplane.crypto.content_keys import ContentCipher, ContentKeys, stored_key
from dataplane.errors import NoSuchResource, Unavailable
from dataplane.metadata.database.arrays import TextArray
from dataplane.metadata.database.pool import MetadataPool
from dataplane.metadata.database.tables import VECTOR_INDEX, VECTOR_ITEM, statement
from dataplane.search.vectors.hidden_metadata import open_hidden, stored_hidden
from dataplane.search.vectors.values import ListingSegment, NewVector, Vector, VectorFields, VectorIndex

PUT = statement(
    f"""
    WITH held AS MATERIALIZED (
        SELECT id FROM {VECTOR_INDEX} WHERE id = %(index_id)s::bigint AND bucket_id IS NOT NULL FOR KEY SHARE
    ), written AS (
        INSERT INTO {VECTOR_ITEM} (index_id, key, embedding, metadata, hidden)
        SELECT held.id, new.key, new.embedding::vector::real[], new.metadata::jsonb, new.hidden::jsonb
        FROM held, unnest(%(keys)s::text[], %(embeddings)s::text[], %(metadata)s::text[], %(hidden)s::text[])
            AS new (key, embedding, metadata, hidden)
        ON CONFLICT (index_id, key) DO UPDATE
        SET embedding = excluded.embedding, metadata = excluded.metadata, hidden = excluded.hidden
    )
    SELECT id FROM held
    """
)
GET = statement(
    f"""
    SELECT key, CASE WHEN %(embedding)s::bool THEN embedding END,
        CASE WHEN %(metadata)s::bool THEN metadata END, CASE WHEN %(metadata)s::bool THEN hidden END, NULL
    FROM {VECTOR_ITEM} WHERE index_id = %(index_id)s::bigint AND key = ANY (%(keys)s::text[])
    """
)
LIST = statement(
    f"""
    SELECT key, CASE WHEN %(embedding)s::bool THEN embedding END,
        CASE WHEN %(metadata)s::bool THEN metadata END, CASE WHEN %(metadata)s::bool THEN hidden END, NULL
    FROM {VECTOR_ITEM}
    WHERE index_id = %(index_id)s::bigint AND key > %(after)s::text
        AND (%(segments)s::int = 1 OR mod(hashtext(key) & 2147483647, %(segments)s::int) = %(segment)s::int)
    ORDER BY key LIMIT %(limit)s::bigint
    """
)
KEY = statement(f"SELECT encryption_key_id, wrapped_key FROM {VECTOR_INDEX} WHERE id = %(index_id)s::bigint")
DELETE = statement(f"DELETE FROM {VECTOR_ITEM} WHERE index_id = %(index_id)s::bigint AND key = ANY (%(keys)s::text[])")


class VectorsUnavailable(Unavailable):
    """The pgvector extension is not installed in the database."""

    def __init__(self) -> None:
        super().__init__(
            "Vectors need pgvector: install it on the server of the regional database, and run CREATE EXTENSION vector "
            "there."
        )


@asynccontextmanager
async def needs_pgvector() -> AsyncIterator[None]:
    try:
        yield
    except (pg.UndefinedObject, pg.UndefinedFunction) as error:
        raise VectorsUnavailable from error


class VectorItemRows:
    """Database operations on the vectors of an index.

    `put` raises `NoSuchResource` if the index was deleted concurrently, and `VectorsUnavailable` without pgvector.
    """

    def __init__(self, pool: MetadataPool, keys: ContentKeys) -> None:
        self._keys = keys
        self._pool = pool

    async def put(self, index: VectorIndex, vectors: Collection[NewVector]) -> None:
        """Insert or replace vectors atomically. Their keys must be distinct."""
        ordered = sorted(vectors, key=lambda vector: vector.key)  # A fixed order prevents deadlocks.
        cipher = self._keys.cipher(index.key) if index.key else None
        new = {
            "index_id": index.id,
            "keys": TextArray([vector.key for vector in ordered]),
            "embeddings": TextArray([vector.embedding for vector in ordered]),
            "metadata": TextArray([json.dumps(vector.metadata) for vector in ordered]),
            "hidden": TextArray(
                [stored_hidden(each.hidden, each.key, cipher) if each.hidden else None for each in ordered]
            ),
        }
        async with needs_pgvector():
            if not await self._pool.fetch(PUT, new):
                raise NoSuchResource("vector index", index.name)

    async def get(self, index: VectorIndex, keys: Collection[str], wanted: VectorFields) -> list[Vector]:
        """Return the vectors that exist, in the order of `keys`."""
        parameters = {"index_id": index.id, "keys": TextArray(list(keys)), **_parts(wanted)}
        found = {each.key: each for each in await self.from_rows(index, await self._pool.read(GET, parameters))}
        return [found[key] for key in dict.fromkeys(keys) if key in found]

    async def list(
        self, index: VectorIndex, wanted: VectorFields, *, after: str, limit: int, segment: ListingSegment
    ) -> list[Vector]:
        parameters = {"index_id": index.id, "after": after, "limit": limit, **_parts(wanted)}
        parameters |= {"segments": segment.count, "segment": segment.number}
        return await self.from_rows(index, await self._pool.read(LIST, parameters))

    async def delete(self, index: VectorIndex, keys: Collection[str]) -> None:
        await self._pool.execute(DELETE, {"index_id": index.id, "keys": TextArray(sorted(keys))})

    async def from_rows(self, index: VectorIndex, rows: Sequence[Sequence[Any]]) -> builtins.list[Vector]:
        """Build vectors from rows with the key, embedding, metadata, hidden metadata and distance."""
        cipher = await self._cipher(index) if any(isinstance(row[3], str) for row in rows) else None
        return [
            Vector(key, embedding, None if shown is None else {**open_hidden(hidden, key, cipher), **shown}, distance)
            for key, embedding, shown, hidden, distance in rows
        ]

    async def _cipher(self, index: VectorIndex) -> ContentCipher:
        if (key := index.key) is None:  # The index has received its key since it was looked up.
            rows = await self._pool.read(KEY, {"index_id": index.id})
            if not rows or (key := stored_key(*rows[0])) is None:
                raise NoSuchResource("vector index", index.name)
        return self._keys.cipher(key)


def _parts(fields: VectorFields) -> dict[str, Any]:
    return {"embedding": fields.embedding, "metadata": fields.metadata}
