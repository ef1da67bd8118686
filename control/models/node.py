"""A node that has registered at least once. Liveness is tracked by gossip and is not stored here."""

from __future__ import annotations

from django.db import models
from django.db.models.functions import Now

from control.models.cell import Cell
from control.models.region import Region


class NodeState(models.TextChoices):
    ACTIVE = "active"
    DRAINING = "draining"
    """The node's shards are moving to other nodes while it continues to serve requests."""
    REMOVED = "removed"
    """The node was removed after being drained, and refuses to start again."""


class Node(models.Model):
    node_id = models.CharField(max_length=64, db_collation="C", editable=False)
    """The permanent node ID: the Base32-encoded hash of the node's public key."""
    region = models.ForeignKey(Region, on_delete=models.PROTECT, related_name="nodes")
    cell = models.ForeignKey(Cell, on_delete=models.PROTECT, related_name="nodes", null=True, blank=True)
    hostname = models.CharField(max_length=255, blank=True)
    api_address = models.CharField(max_length=255, blank=True)
    """The address that the node advertises to clients."""
    cluster_addresses = models.JSONField(default=list, db_default=[], editable=False)
    """The multiaddrs advertised to peers, in order of preference. A standalone node has none."""
    version = models.CharField(max_length=64, blank=True)
    event_targets = models.JSONField(null=True, editable=False)
    """The `names` of the event targets in the node's environment, and the `version` that recorded them."""
    applied_access = models.JSONField(null=True, default=list, editable=False)
    """The identifiers of the access that the node's APPLY_FILE gives. It is null until a start has recorded them."""
    is_scaled_down = models.BooleanField(default=False, db_default=False, editable=False)
    """Whether the last drain began because the StatefulSet was scaled down, and not at an operator's request."""
    stop_allowed_at = models.DateTimeField(null=True, editable=False)
    """When the node's pod was last allowed to stop."""
    state = models.CharField(
        max_length=16,
        choices=NodeState.choices,
        default=NodeState.ACTIVE,
        db_default=NodeState.ACTIVE.value,
        editable=False,
    )
    started_at = models.DateTimeField(db_default=Now(), editable=False)
    created_at = models.DateTimeField(db_default=Now(), editable=False)

    class Meta:
        ordering = ["region", "node_id"]
        constraints = [
            models.UniqueConstraint(fields=["node_id"], name="node_node_id_unique"),
            models.CheckConstraint(condition=models.Q(state__in=NodeState.values), name="node_state_known"),
        ]

    def __str__(self) -> str:
        return self.node_id
