"""A store: one data path of a node. Its `number` is what blob rows of its region record, for ever."""

from __future__ import annotations

from django.db import models
from django.db.models.functions import Now

from control.models.node import Node
from control.models.region import Region
from dataplane.contracts import StoreState


class Store(models.Model):
    store_id = models.CharField(max_length=64, db_collation="C", editable=False)
    """From `store.json` in the data path, so that a drive may move to another node."""
    region = models.ForeignKey(Region, on_delete=models.PROTECT, related_name="stores")
    number = models.PositiveSmallIntegerField(editable=False)
    node = models.ForeignKey(Node, on_delete=models.PROTECT, related_name="stores")
    weight = models.FloatField(default=1.0)
    """Its part of new shards, beside the weights of the others."""
    fixed_weight = models.FloatField(null=True, blank=True)
    """The weight as an operator set it; null: its capacity in TiB."""
    capacity_bytes = models.BigIntegerField(default=0)
    """Size of the file system at the last registration; 0 where the node did not say."""
    read_only = models.BooleanField(default=False)
    """It takes no new shards; those it has stay."""
    state = models.CharField(
        max_length=16,
        choices=[(state.value, state.value) for state in StoreState],
        default=StoreState.ACTIVE.value,
        db_default=StoreState.ACTIVE.value,
    )
    left_with_node = models.BooleanField(default=False, db_default=False, editable=False)
    """It leaves, or was removed, because its node is drained: if that ends, so does this."""
    last_seen_at = models.DateTimeField(null=True, editable=False)
    """When its node last found that it works, to a minute; null where none has yet."""
    free_bytes = models.BigIntegerField(default=0, db_default=0, editable=False)
    """Room for shards when it was last seen."""
    drive = models.CharField(max_length=64, default="", db_default="", editable=False)
    """The same for stores that share a file system, and with it their room; "" where it was not told."""
    path = models.TextField(default="", db_default="", editable=False)
    """Its storage path on its node; empty until the node has reported it."""
    fault = models.CharField(max_length=32, default="", db_default="", editable=False)
    """The `FaultReason` that its node reports; empty while the drive works."""
    fault_detail = models.TextField(default="", db_default="", editable=False)
    fault_reported_at = models.DateTimeField(null=True, editable=False)
    created_at = models.DateTimeField(db_default=Now(), editable=False)

    class Meta:
        ordering = ["region", "number"]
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
