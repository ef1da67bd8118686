"""The models of packs, which are blobs that hold the bodies of many small objects."""

from __future__ import annotations

from django.db import models
from django.db.models import F, Q

from dataplane.contracts.packs import MIN_LIVE_PERCENT, SMALL_PACK_BYTES
from dataplane.metadata.models.fields import ClockTimestamp, UuidArrayField


class PackRow(models.Model):
    """A pack. It holds one reference to the blob with the same ID.

    A transaction that points versions at a pack must first update this row, which excludes the pack's release.
    """

    id = models.UUIDField(primary_key=True)
    bucket_id = models.BigIntegerField()
    size = models.BigIntegerField()
    """The total `pack_weight` of the objects that were written into it."""
    live_bytes = models.BigIntegerField(db_default=0)
    """The size of those that remain. It schedules compaction, and never decides that a pack is unused."""
    idle_since = models.DateTimeField(db_default=ClockTimestamp())
    """When versions were last added. A failed compaction sets a later time to postpone the next."""
    storage_class = models.TextField()

    class Meta:
        db_table = "pack"
        indexes = [
            models.Index(
                fields=["idle_since"],
                condition=Q(live_bytes__lt=F("size") * MIN_LIVE_PERCENT / 100),
                name="pack_sparse",
            ),
            models.Index(fields=["idle_since"], condition=Q(live_bytes__lt=F("size")), name="pack_with_garbage"),
            models.Index(
                fields=["bucket_id", "storage_class"], condition=Q(size__lt=SMALL_PACK_BYTES), name="pack_small"
            ),
        ]


class PackGarbageRow(models.Model):
    """A body that has left its pack. A trigger appends these rows, so that deletes do not contend for a counter."""

    id = models.BigAutoField(primary_key=True)
    size = models.BigIntegerField()
    pack_id = models.UUIDField()

    class Meta:
        db_table = "pack_garbage"


class StagedVersionRow(models.Model):
    """A version that waits to be packed. A trigger maintains these rows while a `PackStateRow` exists."""

    version_row_id = models.BigIntegerField(primary_key=True)
    bucket_id = models.BigIntegerField()
    since = models.DateTimeField(db_default=ClockTimestamp())
    size = models.IntegerField()
    is_inline = models.BooleanField()
    storage_class = models.TextField()
    is_deferred = models.BooleanField(null=True)
    """True while the body waits for more data in its bucket, False if it must not wait, and null before a decision."""

    class Meta:
        db_table = "staged_version"
        indexes = [models.Index(fields=["is_inline", "since"], name="staged_version_by_age")]


class PackStateRow(models.Model):
    """The region's packing state. The only row has the ID 1, and exists while packing is on."""

    id = models.SmallIntegerField(primary_key=True)
    started = models.DateTimeField(db_default=ClockTimestamp())
    backfill_below = models.BigIntegerField(db_default=(1 << 63) - 1)
    """Versions with a lower row ID may predate packing, and have not been examined yet."""
    slowed_buckets = models.JSONField(null=True)
    """The IDs of the buckets whose small writes are refused until packing catches up."""

    class Meta:
        db_table = "pack_state"


class RetiredBlobsRow(models.Model):
    """References to blobs whose bodies have moved into a pack. A running copy or a metadata snapshot may need them."""

    id = models.BigAutoField(primary_key=True)
    retired = models.DateTimeField(db_default=ClockTimestamp())
    first_created = models.DateTimeField()
    """The creation time of the oldest blob."""
    size = models.BigIntegerField()
    """The size of the bodies that have moved, and are therefore stored twice."""
    blob_ids = UuidArrayField()

    class Meta:
        db_table = "retired_blobs"
        indexes = [
            models.Index(fields=["retired"], name="retired_blobs_by_time"),
            models.Index(fields=["first_created"], name="retired_blobs_by_creation"),
        ]
