"""The models of regional bucket state, which must never be read from a stale cache."""

from __future__ import annotations

from django.db import models

from dataplane.contracts.buckets import Versioning
from dataplane.metadata.models.fields import ClockTimestamp


class BucketStateRow(models.Model):
    """The versioning, Object Lock and deletion state of a bucket.

    Every object commit locks the row FOR KEY SHARE, and state changes lock it FOR UPDATE. A deleted bucket's row
    remains permanently with `deleted` set. Ids are not reused, and a late writer finds that the bucket is gone.
    """

    bucket_id = models.BigIntegerField(primary_key=True)
    epoch = models.BigIntegerField(db_default=0)
    created = models.DateTimeField(db_default=ClockTimestamp())
    versioning = models.SmallIntegerField(db_default=int(Versioning.UNVERSIONED))
    object_lock = models.BooleanField(db_default=False)
    default_lock_mode = models.TextField(null=True)
    """The mode of the default retention for new versions that specify none, or NULL if there is no default."""
    default_lock_days = models.IntegerField(null=True)
    default_lock_years = models.IntegerField(null=True)
    deleted = models.BooleanField(db_default=False)
    name = models.TextField(null=True)
    """The bucket's name. It and the owner are read only if the global database has lost the bucket."""
    tenant_id = models.BigIntegerField(null=True)
    tenant_name = models.TextField(null=True)

    class Meta:
        db_table = "bucket_state"


class ClosedTenantRow(models.Model):
    """A tenant that is being purged, and gets no new object locks. See `dataplane.metadata.purge.tenant_locks`."""

    tenant_id = models.BigIntegerField(primary_key=True)
    is_deleting = models.BooleanField(db_default=False)
    """Whether this region has begun to delete, and has yet to finish. A check closes the tenant too."""
    emptied_up_to = models.BigIntegerField(db_default=0)
    """The ID up to which the tenant's buckets have been emptied."""
    ended = models.DateTimeField(null=True)
    """When both databases were rid of the tenant. The row then asks for snapshots until none is older."""

    class Meta:
        db_table = "closed_tenant"


class BucketUsageRow(models.Model):
    """The version and byte counts of a bucket, as of the `usage` position in `journal_cursor`."""

    bucket_id = models.BigIntegerField(primary_key=True)
    versions = models.BigIntegerField(db_default=0)
    bytes = models.BigIntegerField(db_default=0)
    updated = models.DateTimeField(db_default=ClockTimestamp())

    class Meta:
        db_table = "bucket_usage"


class CompressionSavingRow(models.Model):
    """The bytes that compression saves in a bucket, apart from the changes that have not been added yet."""

    bucket_id = models.BigIntegerField(primary_key=True)
    saved_bytes = models.BigIntegerField()

    class Meta:
        db_table = "compression_saving"


class CompressionChangeRow(models.Model):
    """A change of a bucket's saving. A trigger appends these rows, so that writes do not contend for a counter."""

    id = models.BigAutoField(primary_key=True)
    bucket_id = models.BigIntegerField()
    saved_bytes = models.BigIntegerField()

    class Meta:
        db_table = "compression_change"
