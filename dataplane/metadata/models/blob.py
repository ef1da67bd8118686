"""The model of blobs: immutable byte sequences that are stored in shards and shared by versions and parts."""

from __future__ import annotations

from django.db import models
from django.db.models import Q

from dataplane.metadata.models.fields import ClockTimestamp, SmallIntegerArrayField


class BlobRow(models.Model):
    """The location, erasure coding and reference count of a blob.

    `refs` counts the rows of object_version, version_part, upload_part, pack and retired_blobs that refer to it. Once
    it reaches 0, the blob cannot be referenced again, and a DeleteObject task removes its shards and then the row.
    `stores[i]` is the store number of shard i.
    """

    id = models.UUIDField(primary_key=True)
    size = models.BigIntegerField()
    created = models.DateTimeField(db_default=ClockTimestamp())
    segment_bytes = models.IntegerField()
    refs = models.IntegerField(db_default=1)
    k = models.SmallIntegerField()
    m = models.SmallIntegerField()
    stores = SmallIntegerArrayField()
    encryption_key_id = models.TextField(null=True)
    wrapped_key = models.BinaryField(null=True)
    content_hash = models.BinaryField(null=True)
    """The BLAKE3 hash of the plaintext."""
    coded_as = models.UUIDField(null=True)
    """The id in the shard file names, if it differs from the row's id.

    It is set on a re-encoded blob, and on the row that tracks its old shards until a DeleteObject task removes them. No
    two rows refer to the same files.
    """

    wanted_profile = models.TextField(null=True)
    """The erasure coding profile that the bucket requests, such as `4+2`.

    NULL selects the default from the profile ladder. If several buckets share the blob, the last one to set it wins.
    """
    original_size = models.BigIntegerField(null=True)
    """See `BlobRecord.original_size`."""
    storage_class = models.TextField(null=True)
    """The warmest class of the versions that use the blob. It is NULL if all of them have always been STANDARD."""
    tier_copy_id = models.UUIDField(null=True)
    """The verified copy on the tier `tier_id`. `stores` is empty unless the blob is also kept locally."""
    tier_id = models.BigIntegerField(null=True)
    chunk_bytes = models.IntegerField(null=True)
    """See `BlobRecord.chunk_bytes`. It is NULL in a blob without chunks."""

    class Meta:
        db_table = "blob"
        constraints = [
            models.CheckConstraint(condition=Q(refs__gte=0), name="blob_refs_not_negative"),
            models.UniqueConstraint(fields=["coded_as"], condition=~Q(coded_as=None), name="blob_coded_as"),
        ]
