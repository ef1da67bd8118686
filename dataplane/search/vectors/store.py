"""Provides all operations on vector buckets, indexes and vectors over one connection pool."""

from __future__ import annotations

from dataplane.crypto.content_keys import WITHOUT_KEYS, ContentKeys
from dataplane.metadata.database.pool import MetadataPool
from dataplane.search.vectors.bucket_rows import VectorBucketRows
from dataplane.search.vectors.item_rows import VectorItemRows
from dataplane.search.vectors.nearest import find_nearest
from dataplane.search.vectors.values import NearestQuery, Vector, VectorIndex


class VectorStore:
    def __init__(self, pool: MetadataPool, keys: ContentKeys = WITHOUT_KEYS) -> None:
        self.pool = pool
        self.buckets = VectorBucketRows(pool, keys)
        self.items = VectorItemRows(pool, keys)

    async def nearest(self, index: VectorIndex, question: NearestQuery) -> list[Vector]:
        return await self.items.from_rows(index, await find_nearest(self.pool, index, question))
