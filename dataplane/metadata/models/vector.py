"""Models for similarity search: a tenant's vector buckets, their indexes, and the vectors in them."""

from __future__ import annotations

from typing import Final

from django.db import models

from dataplane.metadata.models.fields import ClockTimestamp, KeyField, RealArrayField

SYNTHETIC_TENANT_BASE: Final = 1 << 62
"""Added to the ID of a text index, it gives the `tenant_id` of the bucket with that index's embeddings."""


class VectorBucketRow(models.Model):
    id = models.BigAutoField(primary_key=True)
    tenant_id = models.BigIntegerField()
    created = models.DateTimeField(db_default=ClockTimestamp())
    name = KeyField()
    index_mode = models.TextField(db_default="CLASSIC")
    """The default mode of new indexes."""
    tags = models.JSONField(db_default={})
    policy = models.TextField(null=True)

    class Meta:
        db_table = "vector_bucket"
        constraints = [models.UniqueConstraint(fields=["tenant_id", "name"], name="vector_bucket_name")]


class VectorIndexRow(models.Model):
    """A vector index. Deleting it sets `bucket` to NULL, and the row is removed once its vectors have been deleted."""

    id = models.BigAutoField(primary_key=True)
    bucket = models.ForeignKey(VectorBucketRow, models.DO_NOTHING, null=True, db_index=False)
    created = models.DateTimeField(db_default=ClockTimestamp())
    dimension = models.IntegerField()
    has_graph = models.BooleanField(db_default=False)
    """Whether an HNSW graph has been built for the index's vectors."""
    name = KeyField()
    metric = models.TextField()
    mode = models.TextField()
    hidden_keys = models.JSONField()
    """The non-filterable metadata keys."""
    tags = models.JSONField(db_default={})
    stored_bytes = models.BigIntegerField(db_default=0)
    """The size of the vectors for the tenant's quota. Triggers maintain it until the index is deleted."""
    encryption_key_id = models.TextField(null=True)
    wrapped_key = models.BinaryField(null=True)
    """The key of the non-filterable metadata."""

    class Meta:
        db_table = "vector_index"
        constraints = [models.UniqueConstraint(fields=["bucket", "name"], name="vector_index_name")]


class VectorItemRow(models.Model):
    pk = models.CompositePrimaryKey("index_id", "key")
    index_id = models.BigIntegerField()
    key = KeyField()
    embedding = RealArrayField()
    metadata = models.JSONField()
    """The filterable metadata."""
    hidden = models.JSONField(null=True)
    """The non-filterable metadata, usually encrypted (see `search/vectors/hidden_metadata.py`)."""

    class Meta:
        db_table = "vector_item"
