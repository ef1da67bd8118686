"""The models of object versions and of the parts of multipart objects.

Do not index a column that an overwrite changes, such as `created`. It would prevent PostgreSQL's heap-only updates,
which serve nine in ten overwrites and save 30 % of their WAL.
"""

from __future__ import annotations

from django.db import models
from django.db.models import Q

from dataplane.metadata.models.attributes import AttributeColumns, ChecksumColumns
from dataplane.metadata.models.fields import ClockTimestamp, KeyField

PUBLIC_ACL_PATTERN = "@(AllUsers|AuthenticatedUsers)"
"""Matches a stored ACL that is public. Queries use the index `object_version_public` only with exactly this text."""


class ObjectVersionRow(AttributeColumns, ChecksumColumns):
    """One version of a key. Its data is in at most one of `body`, `pack_id`, `blob_id` and rows of `version_part`.

    Exactly one row of each key has `is_current` set, and it is the newest. Both `id` and the function
    `version_position` order the versions of a key. So does `created`, except after a date from a clock that was ahead.
    `version_id` is "" for the null version, of which a key has at most one.

    In a bucket that never had versioning, every row is a current null version and is overwritten in place. An overwrite
    must not change an indexed column, or it would have to update the indexes. Only that of a packed body does.

    The `released_*` columns are scratch space. An upsert copies the replaced values there, because RETURNING cannot
    return old values before PostgreSQL 18.
    """

    id = models.BigAutoField(primary_key=True)
    bucket_id = models.BigIntegerField()
    size = models.BigIntegerField(db_default=0)
    created = models.DateTimeField(db_default=ClockTimestamp())
    change = models.BigIntegerField()
    """The journal id of the last change. It is allocated under the row's lock, so it only increases within a key."""
    released_size = models.BigIntegerField(null=True)
    blob_id = models.UUIDField(null=True)
    released_blob_id = models.UUIDField(null=True)
    part_count = models.SmallIntegerField(db_default=0)
    is_current = models.BooleanField(db_default=True)
    delete_marker = models.BooleanField(db_default=False)
    key = KeyField()
    version_id = KeyField(db_default="")
    etag = models.TextField(db_default="")
    encryption_key_id = models.TextField(null=True)
    """The id of the encryption key for the inline or packed body. A blob stores its own."""
    wrapped_key = models.BinaryField(null=True)
    body = models.BinaryField(null=True)
    restored_until = models.DateTimeField(null=True)
    replication = models.TextField(null=True)
    """The `ReplicationStatus`, or NULL if no rule applied to the version or it awaits its first replication."""
    replication_state = models.JSONField(null=True)
    """The version's replicas and the reason for a replication failure. See `dataplane.replication.replica_state`."""
    pack_id = models.UUIDField(null=True)
    """The pack that holds the body. A migration creates the index `object_version_by_pack` for it."""
    pack_offset = models.IntegerField(null=True)
    pack_checksum = models.BigIntegerField(null=True)
    original_blob_id = models.UUIDField(null=True)
    """See `PackedBody.original_blob_id`."""
    compressed_size = models.BigIntegerField(null=True)
    """See `ObjectVersion.compressed_size`."""
    arrived = models.DateTimeField(null=True)
    """See `ObjectVersion.arrived`."""

    class Meta:
        db_table = "object_version"
        indexes = [
            # The versions listing reads these and the current rows as two ordered streams.
            models.Index(
                "bucket_id",
                "key",
                models.F("id").desc(),
                condition=Q(is_current=False),
                name="object_version_noncurrent",
            ),
        ]
        constraints = [
            models.UniqueConstraint(
                fields=["bucket_id", "key"], condition=Q(is_current=True), name="object_version_current"
            ),
            # A current null version needs no entry here, because the constraint above indexes it and makes it unique.
            models.UniqueConstraint(
                fields=["bucket_id", "key", "version_id"],
                condition=~Q(version_id="") | Q(is_current=False),
                name="object_version_by_id",
            ),
        ]


class VersionPartRow(ChecksumColumns):
    """One part of a finished multipart object, in the order of `number`."""

    pk = models.CompositePrimaryKey("version_row_id", "number")
    version_row_id = models.BigIntegerField()
    size = models.BigIntegerField()
    created = models.DateTimeField(db_default=ClockTimestamp())
    blob_id = models.UUIDField()
    number = models.SmallIntegerField()
    etag = models.TextField()
    start = models.BigIntegerField(null=True)
    """The part's offset in the object. It is NULL in all parts of a version that was written before Anvil 0.4.0."""

    class Meta:
        db_table = "version_part"
