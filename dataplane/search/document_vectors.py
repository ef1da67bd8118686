"""Stores the embedding vectors of indexed documents.

Each text index has a vector bucket with one vector index per model, keyed by the documents' keys. The bucket belongs to
a nonexistent tenant, so it cannot be reached through S3 Vectors.
"""

from __future__ import annotations

from contextlib import suppress
from datetime import UTC, datetime
from typing import Final

from dataplane.errors import AlreadyExists, NoSuchResource
from dataplane.metadata.database.pool import MetadataPool
from dataplane.metadata.models.vector import SYNTHETIC_TENANT_BASE
from dataplane.search.postgres.index_rows import IndexRows, TextIndex
from dataplane.search.vectors.store import VectorStore
from dataplane.search.vectors.values import DistanceMetric, Vector, VectorIndex, VectorIndexDefinition, VectorIndexMode

_WRITTEN: Final = "written"
_BUCKET: Final = "documents"
_DEFAULT_MODEL: Final = "default"
_MAX_MODELS: Final = 100


def vector_metadata(written: datetime) -> dict[str, str]:
    """Return the vector metadata that records the write time of the embedded object."""
    return {_WRITTEN: written.astimezone(UTC).isoformat()}


def object_write_time(vector: Vector) -> datetime:
    assert vector.metadata is not None, "it was asked for"
    return datetime.fromisoformat(vector.metadata[_WRITTEN])


class DocumentVectors:
    def __init__(self, pool: MetadataPool, model: str) -> None:
        self.store = VectorStore(pool)
        self._text_indexes = IndexRows(pool)
        self._name = model or _DEFAULT_MODEL

    async def of(self, index: TextIndex) -> VectorIndex | None:
        """Return the vector index for this model, or None if no document has been embedded with it yet."""
        try:
            return await self.store.buckets.index(SYNTHETIC_TENANT_BASE + index.id, _BUCKET, self._name)
        except NoSuchResource:
            return None

    async def make(self, index: TextIndex, dimension: int) -> VectorIndex:
        """Create the model's vector index with this dimension, replacing any existing one."""
        buckets, tenant = self.store.buckets, SYNTHETIC_TENANT_BASE + index.id
        with suppress(AlreadyExists):
            await buckets.add_bucket(tenant, _BUCKET, {})
        if (former := await self.of(index)) is not None:
            await buckets.delete_index(former)
        bucket = await buckets.bucket(tenant, _BUCKET)
        await buckets.add_index(
            bucket, VectorIndexDefinition(self._name, dimension, DistanceMetric.COSINE, VectorIndexMode.CLASSIC)
        )
        return await buckets.index(tenant, _BUCKET, self._name)

    async def remove_other_models(self, index: TextIndex) -> None:
        with suppress(NoSuchResource):
            bucket = await self.store.buckets.bucket(SYNTHETIC_TENANT_BASE + index.id, _BUCKET)
            for found in await self.store.buckets.indexes(bucket, limit=_MAX_MODELS):
                if found.name != self._name:
                    await self.store.buckets.delete_index(found)

    async def remove_obsolete(self) -> None:
        """Delete the vectors of deleted text indexes."""
        tenants = [tenant for tenant in await self.store.buckets.tenants() if tenant >= SYNTHETIC_TENANT_BASE]
        existing = {SYNTHETIC_TENANT_BASE + index.id for index in await self._text_indexes.all()} if tenants else set()
        for tenant in tenants:
            if tenant not in existing:
                await self.store.buckets.delete_for_tenant(tenant)
