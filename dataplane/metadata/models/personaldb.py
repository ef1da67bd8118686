"""Models for PersonalDB: the groups that share a SQLite database, their entries, and the signing keys."""

from __future__ import annotations

from django.db import models

from dataplane.metadata.models.fields import ClockTimestamp, KeyField


class PersonalDbKeyRow(models.Model):
    """An Ed25519 key for signing entries. The newest unrevoked key signs, and public keys are never deleted."""

    id = models.BigAutoField(primary_key=True)
    created = models.DateTimeField(db_default=ClockTimestamp())
    revoked = models.DateTimeField(null=True)
    name = models.TextField(unique=True)
    """The beginning of the public key's SHA-256."""
    public_key = models.BinaryField()
    server_key_id = models.TextField()
    sealed_key = models.BinaryField()

    class Meta:
        db_table = "personaldb_key"


class PersonalDbGroupRow(models.Model):
    """A group of devices that share a SQLite file through a log of entries.

    Deleting a group sets `bucket_id` to NULL. The row is removed once its entries have been deleted.
    """

    id = models.BigAutoField(primary_key=True)
    bucket_id = models.BigIntegerField(null=True)
    created = models.DateTimeField(db_default=ClockTimestamp())
    head_index = models.BigIntegerField()
    snapshot_index = models.BigIntegerField(null=True)
    """The number of the newest snapshot entry, if there is one."""
    held_bytes = models.BigIntegerField(db_default=0)
    """The total size of the payloads stored in the database rather than as objects, for quotas."""
    uid = models.UUIDField()
    """The identifier by which entries refer to the group, because names can be reused."""
    name = KeyField()
    head_hash = models.TextField()
    tables = models.JSONField()
    """Columns and primary keys of the newest schema."""
    projections = models.JSONField(null=True)
    """The definitions of the files derived from the group, by object key, or None if there are none."""
    projected_index = models.BigIntegerField(db_default=0)
    """The last entry that the projection files include."""
    projected_readers = models.TextField(null=True)
    """A hash of the access that relationships gave the projections' readers when the files were written."""
    projection_fault = models.TextField(null=True)
    """The reason why the projection files could not be written."""
    projection_mandate = models.JSONField(null=True)
    """The author of the projections, as `dataplane.access.mandates` writes it.

    None if an earlier release stored them.
    """
    projection_retry_at = models.DateTimeField(null=True)
    """The time at which a rejected write of the projection files is retried."""
    encryption_key_id = models.TextField(null=True)
    wrapped_key = models.BinaryField(null=True)
    """The key of the entries' payloads."""

    class Meta:
        db_table = "personaldb_group"
        verbose_name = "shared SQLite file"
        constraints = [models.UniqueConstraint(fields=["bucket_id", "name"], name="personaldb_group_name")]

    def __str__(self) -> str:
        return str(self.name)


class PersonalDbEntryRow(models.Model):
    pk = models.CompositePrimaryKey("group_id", "index")
    group_id = models.BigIntegerField()
    index = models.BigIntegerField()
    statement = models.TextField()
    """The exact text that was signed."""
    signature = models.BinaryField()
    payload = models.BinaryField(null=True)
    """The payload, or None if it is stored as an object."""
    is_encrypted = models.BooleanField(db_default=False)

    class Meta:
        db_table = "personaldb_entry"
