"""A region: one regional database and the nodes that serve it."""

from __future__ import annotations

from django.db import models
from django.db.models.functions import Now


class Region(models.Model):
    name = models.CharField(max_length=63, db_collation="C")
    next_store_number = models.PositiveIntegerField(default=1, editable=False)
    """The number to assign to the next store that registers.

    Numbers are never reused, because blob rows refer to them. The column is wider than `Store.number` so that it can
    hold the value after the largest one.
    """
    former_names = models.JSONField(default=list, db_default=[], editable=False)
    """The names that the region has had, oldest first. They still stand for it, and no other region can take them."""
    renaming_until = models.DateTimeField(null=True, editable=False)
    """The time until which a command may rename the region. Its nodes pause meanwhile."""
    paused_nodes = models.JSONField(default=list, db_default=[], editable=False)
    """The IDs of the nodes that have paused for that."""
    cluster = models.CharField(max_length=32, default="", db_default="", editable=False)
    """The ID of the self-managed cluster that a token has added as this region, or ""."""
    database_id = models.UUIDField(null=True, editable=False)
    """The ID of the regional database on which the last node started."""
    database_since = models.DateTimeField(null=True, editable=False)
    """When the region began to use that database, or null if it has had no other. It lacks what happened before."""
    has_unclaimed_buckets = models.BooleanField(default=False, db_default=False, editable=False)
    """Whether the region holds buckets that this database lacks. They may belong to any tenant, and need its keys."""
    vector_tenants = models.JSONField(default=list, db_default=[], editable=False)
    """The IDs of the tenants that have vector buckets in the region's own database, some seconds ago."""
    healing_paused_at = models.DateTimeField(null=True, editable=False)
    """The time at which shard repairs and moves were paused, or null if they are not paused."""
    healing_paused_by = models.CharField(max_length=255, default="", db_default="", editable=False)
    healing_pause_reason = models.TextField(default="", db_default="", editable=False)
    tolerated_nodes = models.SmallIntegerField(null=True, editable=False)
    """The number of nodes whose loss objects should survive, or null for the default."""
    tolerated_drives = models.SmallIntegerField(default=0, db_default=0, editable=False)
    """The number of drives that may fail in addition to those nodes."""
    refuses_old_nodes = models.BooleanField(default=False, db_default=False, editable=False)
    has_chunked_blobs = models.BooleanField(default=False, db_default=False, editable=False)
    """Only nodes of 0.4.0 and backups use these two columns."""
    has_encrypted_content = models.BooleanField(default=False, db_default=False, editable=False)
    """Whether the region may hold encrypted indexes or PersonalDB entries, which versions before 0.5 cannot read."""
    backed_up_at = models.DateTimeField(null=True, editable=False)
    """The instant of the last complete backup, whether it was scheduled or made by a command."""
    created_at = models.DateTimeField(db_default=Now(), editable=False)

    class Meta:
        ordering = ["name"]
        constraints = [models.UniqueConstraint(fields=["name"], name="region_name_unique")]

    def __str__(self) -> str:
        return self.name


class FormerRegion(models.Model):
    """A region that was in use when it was deleted. Its nodes, drives and database may still exist."""

    name = models.CharField(max_length=63, db_collation="C")
    database_id = models.UUIDField(null=True)
    node_ids = models.JSONField()
    rows = models.JSONField(null=True)
    """The rows of the region and of its cells, nodes and stores by model, or null if it cannot come back."""
    deleted_at = models.DateTimeField(db_default=Now())

    class Meta:
        default_permissions = ()

    def __str__(self) -> str:
        return self.name


class RegionCopy(models.Model):
    """A regional database that keeps a copy of this one. See `control.global_copy`."""

    database_id = models.UUIDField(primary_key=True)
    region = models.CharField(max_length=63, db_collation="C")
    token = models.UUIDField()
    next_token = models.UUIDField()
    """The token of a round that the copy may or may not have completed."""
    confirmed_at = models.DateTimeField()
    expires_at = models.DateTimeField()
    """The time after which the region is certain not to serve from its copy."""

    class Meta:
        default_permissions = ()

    def __str__(self) -> str:
        return self.region


class QueuedChange(models.Model):
    """A changed row that a copy has yet to fetch."""

    database_id = models.UUIDField(db_index=True)
    table_name = models.TextField()
    key = models.JSONField(null=True)
    """The columns of the row's primary key, or null if the table was truncated."""

    class Meta:
        default_permissions = ()

    def __str__(self) -> str:
        return self.table_name
