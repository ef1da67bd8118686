"""The models with which a region records usage until the global database has it. See `dataplane.metadata.usage`.

Backups and snapshots omit these rows, so that a restore never counts anything twice.
"""

from __future__ import annotations

from django.db import models

from dataplane.metadata.models.fields import ClockTimestamp


class UsageLedgerRow(models.Model):
    """The identity and progress of the region's ledger. The table has at most one row."""

    id = models.SmallIntegerField(primary_key=True)
    ledger_id = models.UUIDField()
    started = models.DateTimeField()
    measured = models.DateTimeField()
    """The time of the last change. The rows of its day hold what is stored now."""
    has_classes = models.BooleanField(db_default=False)
    """Whether `class_change` has been checked against the versions, which may be older than its triggers."""

    class Meta:
        db_table = "usage_ledger"


class DailyUsageColumns(models.Model):
    """The usage of one bucket and storage class on one day in UTC. Requests are in the row of the class STANDARD."""

    tenant_id = models.BigIntegerField()
    bucket_id = models.BigIntegerField()
    versions = models.BigIntegerField(db_default=0)
    bytes = models.BigIntegerField(db_default=0)
    """The amount stored after the day's last change."""
    read_requests = models.BigIntegerField(db_default=0)
    write_requests = models.BigIntegerField(db_default=0)
    list_requests = models.BigIntegerField(db_default=0)
    delete_requests = models.BigIntegerField(db_default=0)
    other_requests = models.BigIntegerField(db_default=0)
    failed_requests = models.BigIntegerField(db_default=0)
    received_bytes = models.BigIntegerField(db_default=0)
    sent_bytes = models.BigIntegerField(db_default=0)
    day = models.DateField()
    byte_seconds = models.DecimalField(max_digits=30, decimal_places=0, db_default=0)
    """The storage of the whole day, provided that `bytes` stays as it is. An idle bucket thus needs one write a day."""
    storage_class = models.TextField(db_collation="C")
    tenant = models.TextField(db_collation="C")
    bucket = models.TextField(db_collation="C")

    class Meta:
        abstract = True


class UsageDayRow(DailyUsageColumns):
    id = models.BigAutoField(primary_key=True)
    """The row's revision. Each change gives it the highest one."""

    class Meta:
        db_table = "usage_day"
        constraints = [
            models.UniqueConstraint(fields=["day", "tenant_id", "bucket_id", "storage_class"], name="usage_day_unique")
        ]


class UsageBatchRow(models.Model):
    """Counts of one process that are yet to be added to `usage_day`."""

    id = models.BigAutoField(primary_key=True)
    day = models.DateField()
    counts = models.JSONField()

    class Meta:
        db_table = "usage_batch"


class UsageWriterRow(models.Model):
    """The last batch of a process. One that is sent again, because its response was lost, is ignored."""

    id = models.UUIDField(primary_key=True)
    batch = models.BigIntegerField()
    updated = models.DateTimeField(db_default=ClockTimestamp())

    class Meta:
        db_table = "usage_writer"


class ClassChangeRow(models.Model):
    """A change of a bucket's bytes in a storage class other than STANDARD. Triggers append these rows."""

    id = models.BigAutoField(primary_key=True)
    bucket_id = models.BigIntegerField()
    bytes = models.BigIntegerField()
    storage_class = models.TextField()

    class Meta:
        db_table = "class_change"
