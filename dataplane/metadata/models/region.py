"""The models that tie a regional database to its region and stores, also if the global database has forgotten them.

Backups and snapshots omit these rows, because they may be restored onto other stores. Each starting node writes them.
The receipts of other regions' messages are omitted too, because they last only for minutes.
"""

from __future__ import annotations

from typing import Final
from uuid import UUID

from django.db import models

from dataplane.metadata.models.queue import LeaseRow

DEPLOYMENT_LEASE: Final = "deployment"
"""The name of a lease that is never acquired or backed up. Its cursor identifies the regional database."""


class RegionLabelRow(models.Model):
    """The region that uses this database. The table has at most one row."""

    id = models.SmallIntegerField(primary_key=True)
    name = models.TextField()
    first_name = models.TextField(db_default="")
    """The name with which this database began, if the region has been renamed since."""
    superseded = models.JSONField(db_default=[])
    """The generations of the global database that a promotion has replaced, to which the region must not go back."""

    class Meta:
        db_table = "region_label"


class StoreNumberRow(models.Model):
    """The store that a number in `blob.stores` stands for."""

    number = models.SmallIntegerField(primary_key=True)
    store_id = models.CharField(max_length=64)

    class Meta:
        db_table = "store_number"


class GlobalCopyRow(models.Model):
    """The state of the region's copy of the global database, if it has one. See `control.global_copy`."""

    id = models.SmallIntegerField(primary_key=True)
    token = models.UUIDField(null=True)
    migrations = models.TextField()
    table_oid = models.BigIntegerField(null=True)
    loaded_at = models.DateTimeField(null=True)
    confirmed_at = models.DateTimeField(null=True)
    """When the copy was last known to have all changes."""
    expires_at = models.DateTimeField(null=True)
    as_of = models.DateTimeField(null=True)
    """The instant that the rows show, by the clock of the global database. It orders the copies of all regions."""

    class Meta:
        db_table = "global_copy"


class GlobalCopyChangeRow(models.Model):
    """A change of the copy that the global database does not have yet."""

    id = models.BigAutoField(primary_key=True)
    table_name = models.TextField()
    row_id = models.BigIntegerField(null=True, db_index=True)
    """The ID of the changed row, or null for a new one."""
    fields = models.JSONField()

    class Meta:
        db_table = "global_copy_change"


def read_database_id() -> UUID | None:
    """Return the ID of the regional database, or None if no node has started on it."""
    found = LeaseRow.objects.filter(name=DEPLOYMENT_LEASE).values_list("cursor__id", flat=True).first()
    return None if found is None else UUID(found)


class ReplicaReceiptRow(models.Model):
    """The newest message that another region has sent about a replica. See `dataplane.replication.receipts`."""

    replica = models.BinaryField(primary_key=True)
    """A digest of the two buckets, the key and the version ID."""
    term = models.BigIntegerField()
    change = models.BigIntegerField()
    sent = models.FloatField()
    touched = models.DateTimeField()
    is_open = models.BooleanField()
    """Whether the message is being carried out."""

    class Meta:
        db_table = "replica_receipt"
        indexes = [models.Index(fields=["touched"], name="replica_receipt_touched")]
