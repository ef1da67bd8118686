"""A store: one data path of a node. Blob rows in its region refer to it by its permanent `number`."""

from __future__ import annotations

from django.db import models
from django.db.models.functions import Now

from control.models.node import Node
from control.models.region import Region
from dataplane.contracts.storage import DriveType, StoreState


class Store(models.Model):
    store_id = models.CharField(max_length=64, db_collation="C", editable=False)
    """The ID from `store.json` in the data path, which lets a drive move to another node."""
    region = models.ForeignKey(Region, on_delete=models.PROTECT, related_name="stores")
    number = models.PositiveSmallIntegerField(editable=False)
    node = models.ForeignKey(Node, on_delete=models.PROTECT, related_name="stores")
    weight = models.FloatField(default=1.0)
    """The store's share of new shards, relative to the weights of other stores."""
    fixed_weight = models.FloatField(null=True, blank=True)
    """The weight set by an operator. If null, the weight is the capacity in TiB."""
    capacity_bytes = models.BigIntegerField(default=0)
    """The size of the file system at the last registration, or 0 if the node did not report it."""
    read_only = models.BooleanField(default=False)
    """Whether the store rejects new shards. Existing shards stay in place."""
    state = models.CharField(
        max_length=16,
        choices=[(state.value, state.value) for state in StoreState],
        default=StoreState.ACTIVE.value,
        db_default=StoreState.ACTIVE.value,
    )
    left_with_node = models.BooleanField(default=False, db_default=False, editable=False)
    """Whether the store is leaving or removed because its node is drained. Cancelling the drain also reverses this."""
    last_seen_at = models.DateTimeField(null=True, editable=False)
    """The last time, to the minute, that its node found the store working, or null if that has never happened."""
    free_bytes = models.BigIntegerField(default=0, db_default=0, editable=False)
    """The free space for shards at the last report."""
    drive = models.CharField(max_length=64, default="", db_default="", editable=False)
    """An identifier shared by stores on the same file system, and thus the same free space.

    It is "" if not reported.
    """
    disk = models.TextField(default="", db_default="", editable=False)
    """The kernel's name of the physical disk below the file system, or "" if it is unknown."""
    detected_type = models.CharField(max_length=8, default="", db_default="", editable=False)
    """The `DriveType` that the kernel reports, or "" if the store is not on a block device."""
    fixed_type = models.CharField(
        max_length=8, default="", db_default="", blank=True, choices=[(each.value, each.name) for each in DriveType]
    )
    """The `DriveType` set by an operator, which takes precedence."""
    path = models.TextField(default="", db_default="", editable=False)
    """The storage path on the node, or an empty string until the node reports it."""
    fault = models.CharField(max_length=32, default="", db_default="", editable=False)
    """The `FaultReason` that its node reports; empty while the drive works."""
    fault_detail = models.TextField(default="", db_default="", editable=False)
    fault_reported_at = models.DateTimeField(null=True, editable=False)
    read_latency_seconds = models.FloatField(null=True, editable=False)
    """The typical duration of a read from the drive at the last report."""
    utilization = models.FloatField(null=True, editable=False)
    """The share of time in which the drive was busy at the last report, or null if it is not a block device."""
    io_errors = models.BigIntegerField(null=True, editable=False)
    """The number of operations that have failed or timed out since the node started."""
    is_slow = models.BooleanField(default=False, db_default=False, editable=False)
    """Whether the drive is much slower than the others."""
    created_at = models.DateTimeField(db_default=Now(), editable=False)

    class Meta:
        ordering = ["region", "number"]
        verbose_name = "drive"
        constraints = [
            models.UniqueConstraint(fields=["store_id"], name="store_store_id_unique"),
            models.UniqueConstraint(fields=["region", "number"], name="store_region_number_unique"),
            models.CheckConstraint(condition=models.Q(weight__gt=0), name="store_weight_positive"),
            models.CheckConstraint(condition=models.Q(fixed_weight__gt=0), name="store_fixed_weight_positive"),
            models.CheckConstraint(condition=models.Q(capacity_bytes__gte=0), name="store_capacity_not_negative"),
            models.CheckConstraint(
                condition=models.Q(state__in=[state.value for state in StoreState]), name="store_state_known"
            ),
        ]

    def __str__(self) -> str:
        return f"{self.number} ({self.store_id})"

    @property
    def drive_type(self) -> str:
        return self.fixed_type or self.detected_type
