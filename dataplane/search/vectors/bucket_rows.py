"""Reads and writes the rows of vector buckets and their indexes.

A deleted index keeps its row, without a bucket, until `upkeep.py` has removed its vectors. Its name is free
immediately. A bucket's row cannot be deleted while an index refers to it.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Mapping, Sequence
from typing import Any, Final

from psycopg import errors as pg

from dataplane.crypto.content_keys import ContentKeys, key_parameters, stored_key
from dataplane.errors import AlreadyExists, InUse, NoSuchResource, QuotaExceeded
from dataplane.metadata.database.pool import Connection, MetadataPool
from dataplane.metadata.database.tables import VECTOR_BUCKET, VECTOR_INDEX, statement
from dataplane.metadata.listings.keyspace import BEYOND_ANY_KEY, prefix_end
from dataplane.search.vectors.values import (
    DistanceMetric,
    VectorBucket,
    VectorIndex,
    VectorIndexDefinition,
    VectorIndexMode,
)

MAX_BUCKETS: Final = 10_000
"""The maximum number of vector buckets per tenant, as in S3 Vectors."""
MAX_INDEXES: Final = 10_000
"""The maximum number of indexes per vector bucket."""

_BUCKET: Final = "id, tenant_id, name, created, index_mode, tags, policy"
_INDEX: Final = (
    "i.id, b.name, i.name, i.created, i.dimension, i.metric, i.mode, i.hidden_keys, i.tags, i.has_graph, b.policy, "
    "i.encryption_key_id, i.wrapped_key"
)

ADD_BUCKET = statement(
    f"""
    INSERT INTO {VECTOR_BUCKET} (tenant_id, name, tags)
    SELECT %(tenant_id)s::bigint, %(name)s::text, %(tags)s::text::jsonb
    WHERE (SELECT count(*) FROM {VECTOR_BUCKET} WHERE tenant_id = %(tenant_id)s::bigint) < %(most)s::bigint
    ON CONFLICT (tenant_id, name) DO NOTHING
    RETURNING {_BUCKET}
    """
)
FIND_BUCKET = statement(
    f"SELECT {_BUCKET} FROM {VECTOR_BUCKET} WHERE tenant_id = %(tenant_id)s::bigint AND name = %(name)s::text"
)
LIST_BUCKETS = statement(
    f"""
    SELECT {_BUCKET} FROM {VECTOR_BUCKET}
    WHERE tenant_id = %(tenant_id)s::bigint AND name > %(after)s::text AND name >= %(start)s::text
        AND name < %(stop)s::text
    ORDER BY name LIMIT %(limit)s::bigint
    """
)
LOCK_BUCKET = statement(f"SELECT {_BUCKET} FROM {VECTOR_BUCKET} WHERE id = %(id)s::bigint FOR NO KEY UPDATE")
CHANGE_BUCKET = statement(
    f"""
    UPDATE {VECTOR_BUCKET}
    SET policy = %(policy)s::text, tags = %(tags)s::text::jsonb, index_mode = %(index_mode)s::text
    WHERE id = %(id)s::bigint
    """
)
TENANTS = statement(
    f"""
    WITH RECURSIVE found AS (
        (SELECT tenant_id FROM {VECTOR_BUCKET} ORDER BY tenant_id LIMIT 1)
        UNION ALL
        SELECT (SELECT b.tenant_id FROM {VECTOR_BUCKET} b WHERE b.tenant_id > found.tenant_id ORDER BY 1 LIMIT 1)
        FROM found WHERE found.tenant_id IS NOT NULL
    )
    SELECT tenant_id FROM found WHERE tenant_id IS NOT NULL
    """
)
DELETE_OF_TENANT = statement(
    f"""
    WITH bucket AS MATERIALIZED (SELECT id FROM {VECTOR_BUCKET} WHERE tenant_id = %(tenant_id)s::bigint FOR UPDATE)
    , release AS (UPDATE {VECTOR_INDEX} SET bucket_id = NULL WHERE bucket_id IN (SELECT id FROM bucket))
    DELETE FROM {VECTOR_BUCKET} WHERE id IN (SELECT id FROM bucket)
    """
)
DELETE_BUCKET = statement(f"DELETE FROM {VECTOR_BUCKET} WHERE id = %(id)s::bigint")

ADD_INDEX = statement(
    f"""
    INSERT INTO {VECTOR_INDEX} (
        bucket_id, name, dimension, metric, mode, hidden_keys, tags, encryption_key_id, wrapped_key
    )
    SELECT b.id, %(name)s::text, %(dimension)s::int, %(metric)s::text, %(mode)s::text, %(hidden_keys)s::text::jsonb,
        %(tags)s::text::jsonb, %(key_id)s::text, %(wrapped_key)s::bytea
    FROM {VECTOR_BUCKET} b
    WHERE b.id = %(bucket_id)s::bigint
        AND (SELECT count(*) FROM {VECTOR_INDEX} WHERE bucket_id = %(bucket_id)s::bigint) < %(most)s::bigint
    ON CONFLICT (bucket_id, name) DO NOTHING
    """
)
FIND_INDEX = statement(
    f"""
    SELECT {_INDEX} FROM {VECTOR_BUCKET} b JOIN {VECTOR_INDEX} i ON i.bucket_id = b.id
    WHERE b.tenant_id = %(tenant_id)s::bigint AND b.name = %(bucket)s::text AND i.name = %(name)s::text
    """
)
LIST_INDEXES = statement(
    f"""
    SELECT {_INDEX} FROM {VECTOR_BUCKET} b JOIN {VECTOR_INDEX} i ON i.bucket_id = b.id
    WHERE b.id = %(bucket_id)s::bigint AND i.name > %(after)s::text AND i.name >= %(start)s::text
        AND i.name < %(stop)s::text
    ORDER BY i.name LIMIT %(limit)s::bigint
    """
)
LOCK_INDEX = statement(
    f"""
    SELECT {_INDEX} FROM {VECTOR_BUCKET} b JOIN {VECTOR_INDEX} i ON i.bucket_id = b.id
    WHERE i.id = %(id)s::bigint FOR NO KEY UPDATE OF i
    """
)
CHANGE_INDEX = statement(
    f"UPDATE {VECTOR_INDEX} SET tags = %(tags)s::text::jsonb, mode = %(mode)s::text WHERE id = %(id)s::bigint"
)
MARK_INDEX_DELETED = statement(f"UPDATE {VECTOR_INDEX} SET bucket_id = NULL WHERE id = %(id)s::bigint")


class VectorBucketRows:
    """Database operations on vector buckets and indexes.

    Methods raise `NoSuchResource` for an unknown name, and `AlreadyExists`, `InUse` or `QuotaExceeded` as applicable.
    """

    def __init__(self, pool: MetadataPool, keys: ContentKeys) -> None:
        self._keys = keys
        self._pool = pool

    async def add_bucket(self, tenant_id: int, name: str, tags: Mapping[str, str]) -> VectorBucket:
        new = {"tenant_id": tenant_id, "name": name, "tags": json.dumps(tags), "most": MAX_BUCKETS}
        if rows := await self._pool.fetch(ADD_BUCKET, new):
            return _bucket(rows[0])
        if await self._pool.read(FIND_BUCKET, {"tenant_id": tenant_id, "name": name}):
            raise AlreadyExists("vector bucket", name)
        raise QuotaExceeded("The number of vector buckets", MAX_BUCKETS)

    async def bucket(self, tenant_id: int, name: str) -> VectorBucket:
        rows = await self._pool.read(FIND_BUCKET, {"tenant_id": tenant_id, "name": name})
        if not rows:
            raise NoSuchResource("vector bucket", name)
        return _bucket(rows[0])

    async def buckets(self, tenant_id: int, *, prefix: str = "", after: str = "", limit: int) -> list[VectorBucket]:
        named = _page_parameters(prefix, after, limit)
        return [_bucket(row) for row in await self._pool.read(LIST_BUCKETS, {"tenant_id": tenant_id, **named})]

    async def change_bucket(self, bucket: VectorBucket, change: Callable[[VectorBucket], VectorBucket]) -> None:
        """Save the policy, tags and index mode that `change` returns for the current, locked row."""

        async def work(connection: Connection) -> None:
            row = await (await connection.execute(LOCK_BUCKET, {"id": bucket.id})).fetchone()
            if row is None:
                raise NoSuchResource("vector bucket", bucket.name)
            new = change(_bucket(row))
            values = {"policy": new.policy, "tags": json.dumps(new.tags), "index_mode": new.index_mode.value}
            await connection.execute(CHANGE_BUCKET, {"id": bucket.id, **values})

        await self._pool.transaction(work, what="a vector bucket")

    async def delete_bucket(self, bucket: VectorBucket) -> None:
        try:
            await self._pool.execute(DELETE_BUCKET, {"id": bucket.id})
        except pg.ForeignKeyViolation:
            raise InUse("vector bucket", bucket.name, "indexes") from None

    async def tenants(self) -> list[int]:
        """Return the IDs of the tenants that have vector buckets."""
        return [tenant_id for (tenant_id,) in await self._pool.read(TENANTS, {})]

    async def delete_for_tenant(self, tenant_id: int) -> None:
        """Delete all vector buckets of a tenant, with their indexes."""
        await self._pool.execute(DELETE_OF_TENANT, {"tenant_id": tenant_id})

    async def add_index(self, bucket: VectorBucket, new: VectorIndexDefinition) -> None:
        values = {
            "bucket_id": bucket.id,
            "name": new.name,
            "dimension": new.dimension,
            "metric": new.metric.value,
            "mode": new.mode.value,
            "hidden_keys": json.dumps(list(new.hidden_keys)),
            "tags": json.dumps(new.tags or {}),
            "most": MAX_INDEXES,
            **key_parameters(await self._keys.create() if new.hidden_keys else None),
        }
        try:
            if await self._pool.execute(ADD_INDEX, values):
                return
        except pg.ForeignKeyViolation:
            raise NoSuchResource("vector bucket", bucket.name) from None
        if await self._find_index(bucket.tenant_id, bucket.name, new.name) is not None:
            raise AlreadyExists("vector index", new.name)
        await self.bucket(bucket.tenant_id, bucket.name)
        raise QuotaExceeded("The number of indexes in a vector bucket", MAX_INDEXES)

    async def index(self, tenant_id: int, bucket: str, name: str) -> VectorIndex:
        found = await self._find_index(tenant_id, bucket, name)
        if found is None:
            await self.bucket(tenant_id, bucket)
            raise NoSuchResource("vector index", name)
        return found

    async def _find_index(self, tenant_id: int, bucket: str, name: str) -> VectorIndex | None:
        rows = await self._pool.read(FIND_INDEX, {"tenant_id": tenant_id, "bucket": bucket, "name": name})
        return _index(rows[0]) if rows else None

    async def indexes(
        self, bucket: VectorBucket, *, prefix: str = "", after: str = "", limit: int
    ) -> list[VectorIndex]:
        named = _page_parameters(prefix, after, limit)
        return [_index(row) for row in await self._pool.read(LIST_INDEXES, {"bucket_id": bucket.id, **named})]

    async def change_index(self, index: VectorIndex, change: Callable[[VectorIndex], VectorIndex]) -> None:
        """Save the tags and mode that `change` returns for the current, locked row."""

        async def work(connection: Connection) -> None:
            row = await (await connection.execute(LOCK_INDEX, {"id": index.id})).fetchone()
            if row is None:
                raise NoSuchResource("vector index", index.name)
            new = change(_index(row))
            values = {"id": index.id, "tags": json.dumps(new.tags), "mode": new.mode.value}
            await connection.execute(CHANGE_INDEX, values)

        await self._pool.transaction(work, what="a vector index")

    async def delete_index(self, index: VectorIndex) -> None:
        await self._pool.execute(MARK_INDEX_DELETED, {"id": index.id})


def _page_parameters(prefix: str, after: str, limit: int) -> dict[str, Any]:
    return {"after": after, "start": prefix, "stop": prefix_end(prefix) or BEYOND_ANY_KEY, "limit": limit}


def _bucket(row: Sequence[Any]) -> VectorBucket:
    number, tenant_id, name, created, index_mode, tags, policy = row
    return VectorBucket(number, tenant_id, name, created, VectorIndexMode(index_mode), tags, policy)


def _index(row: Sequence[Any]) -> VectorIndex:
    number, bucket, name, created, dimension, metric, mode, *rest, key_id, wrapped_key = row
    rest.append(stored_key(key_id, wrapped_key))
    return VectorIndex(number, bucket, name, created, dimension, DistanceMetric(metric), VectorIndexMode(mode), *rest)
