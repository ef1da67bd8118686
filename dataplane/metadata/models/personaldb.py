"""PersonalDB: groups that share a SQLite database, what each agreed on, and the keys that certify it."""

from __future__ import annotations

from django.db import models

from dataplane.metadata.models.fields import ClockTimestamp, KeyField


class PersonalDbKeyRow(models.Model):
    """Ed25519. The newest that is not revoked signs; the public ones are kept for ever."""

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
    """One that was deleted has no bucket any more, and goes when its entries are gone."""

    id = models.BigAutoField(primary_key=True)
    bucket_id = models.BigIntegerField(null=True)
    created = models.DateTimeField(db_default=ClockTimestamp())
    head_index = models.BigIntegerField()
    snapshot_index = models.BigIntegerField(null=True)
    """The newest entry with all rows, if there is one."""
    held_bytes = models.BigIntegerField(db_default=0)
    """Of its entries' payloads that are no objects, for quotas."""
    uid = models.UUIDField()
    """What its entries call it: names may be given again."""
    name = KeyField()
    head_hash = models.TextField()
    tables = models.JSONField()
    """Columns and primary keys of the newest schema."""
    projections = models.JSONField(null=True)
    """Files that are derived from it, by their keys. None: it never had any."""
    projected_index = models.BigIntegerField(db_default=0)
    """The entry that these files are at."""
    projected_readers = models.TextField(null=True)
    """A hash of what relationships allowed their readers then."""
    projection_fault = models.TextField(null=True)
    """Why they could not be written."""
    projection_mandate = models.JSONField(null=True)
    """Who defined them, as `dataplane.access.mandates` writes it. None for a definition of an earlier release."""
    projection_retry_at = models.DateTimeField(null=True)
    """When files that were refused are tried again."""

    class Meta:
        db_table = "personaldb_group"
        verbose_name = "shared SQLite file"
        constraints = [models.UniqueConstraint(fields=["bucket_id", "name"], name="personaldb_group_name")]


class PersonalDbEntryRow(models.Model):
    pk = models.CompositePrimaryKey("group_id", "index")
    group_id = models.BigIntegerField()
    index = models.BigIntegerField()
    statement = models.TextField()
    """What was signed, word for word."""
    signature = models.BinaryField()
    payload = models.BinaryField(null=True)
    """None: it is an object."""

    class Meta:
        db_table = "personaldb_entry"
