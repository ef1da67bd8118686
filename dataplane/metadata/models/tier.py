"""The models of remote tiers, their content, and the references that decide a blob's storage class."""

from __future__ import annotations

from django.db import models
from django.db.models import Q

from dataplane.metadata.models.fields import ClockTimestamp


class TierRow(models.Model):
    """A bucket in another S3 store that holds the data of the storage class `name`."""

    id = models.BigAutoField(primary_key=True)
    name = models.CharField(max_length=63)
    url = models.CharField(max_length=2048, verbose_name="URL")
    region = models.CharField(max_length=63)
    bucket = models.CharField(max_length=255)
    prefix = models.CharField(max_length=512, blank=True)
    remote_class = models.CharField(max_length=63, blank=True)
    access_key = models.CharField(max_length=256)
    sealed_secret = models.BinaryField(editable=False)
    """The tier's data key followed by its secret access key, encrypted with the server key `key_id`."""
    key_id = models.CharField(max_length=64, editable=False)
    minio_type = models.CharField(max_length=8, default="s3", editable=False)
    """The type that `mc ilm tier ls` shows. It has no other effect."""
    paused = models.BooleanField(default=False)
    """Nothing is written to or deleted from a paused tier. It is still read."""
    revision = models.BigIntegerField(default=1, editable=False)
    """A counter of changes. An upload counts only if the tier is unchanged when it ends."""
    problem = models.TextField(default="", editable=False)
    """The reason why the last check of the tier failed."""
    created_at = models.DateTimeField(db_default=ClockTimestamp(), editable=False)

    class Meta:
        db_table = "tier"
        verbose_name = "tier"
        ordering = ["name"]
        constraints = [models.UniqueConstraint(fields=["name"], name="tier_name_unique")]

    def __str__(self) -> str:
        return self.name


class TierCopyRow(models.Model):
    """Remote objects that may exist. The row is written before their upload, and removed after their deletion."""

    id = models.UUIDField(primary_key=True)
    blob_id = models.UUIDField()
    tier_id = models.BigIntegerField()
    size = models.BigIntegerField()
    versions = models.IntegerField(db_default=0)
    """The number of object versions that begin in the blob, for statistics."""
    is_released = models.BooleanField(db_default=False)
    """Whether the copy awaits deletion. No blob can adopt it any more."""
    is_missing = models.BooleanField(db_default=False)
    """Whether the last scrub found it absent or of the wrong length."""

    class Meta:
        db_table = "tier_copy"
        indexes = [
            models.Index(fields=["blob_id"], name="tier_copy_by_blob"),
            models.Index(fields=["tier_id"], condition=Q(is_missing=True), name="tier_copy_missing"),
        ]


class BlobUserRow(models.Model):
    """A hint that a version outside the STANDARD class uses a blob. It must be checked against the version's row.

    A trigger adds these rows. A pack has one with the version 0, and others only for its restored versions.
    """

    pk = models.CompositePrimaryKey("blob_id", "version_row_id", "part_number")
    blob_id = models.UUIDField()
    version_row_id = models.BigIntegerField()
    part_number = models.SmallIntegerField()
    """The number of the part, or 0 if the blob holds the whole version."""

    class Meta:
        db_table = "blob_user"
