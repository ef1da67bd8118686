"""The members and join tokens of the clusters that `anvil cluster init` has created. Each region can have one."""

from __future__ import annotations

from django.db import models
from django.db.models.functions import Now
from django.utils import timezone


class MemberRole(models.TextChoices):
    DATABASE = "database"
    STORAGE = "storage"


class ClusterMember(models.Model):
    """A machine that has joined the cluster. The row outlives a removal, so that its name and key are never reused."""

    cluster = models.CharField(max_length=32, blank=True, default="", db_default="")
    """The ID of the member's cluster, or "" for the cluster that has the global database."""
    name = models.CharField(max_length=63, db_collation="C")
    address = models.CharField(max_length=253)
    port = models.PositiveIntegerField()
    """The cluster port, which the member's other ports follow."""
    role = models.CharField(max_length=16, choices=MemberRole.choices)
    public_key = models.CharField(max_length=64, blank=True)
    """The SHA-256 fingerprint of the public key in the member's certificate."""
    node_id = models.CharField(max_length=64, db_collation="C", blank=True)
    """The ID of the member's node, which is empty until the node has started."""
    certificates = models.JSONField(default=dict, db_default={}, blank=True)
    """The Unix time at which each recent certificate of the member expires, by its hexadecimal serial number."""
    authority_revision = models.IntegerField(default=0, db_default=0)
    """The last step of a rotation of the certificate authority that the member has stored."""
    created_at = models.DateTimeField(db_default=Now(), editable=False)
    removed_at = models.DateTimeField(null=True, blank=True)
    secret_version = models.BigIntegerField(null=True, blank=True)
    """The version of the cluster secret that the node uses, or None if its release cannot rotate the secret."""

    class Meta:
        ordering = ["id"]
        default_permissions = ()
        constraints = [models.UniqueConstraint(fields=["cluster", "name"], name="cluster_member_name_unique")]

    def __str__(self) -> str:
        return self.name


class ClusterToken(models.Model):
    """A join token. Only the hash of its secret is stored."""

    digest = models.CharField(max_length=64, primary_key=True, db_collation="C")
    cluster = models.CharField(max_length=32, blank=True, default="", db_default="")
    """The cluster that has issued the token, as in `ClusterMember`."""
    region = models.CharField(max_length=63, blank=True, default="", db_default="")
    """The region that the token adds, or "" if it adds a machine."""
    replaces_site = models.BooleanField(default=False, db_default=False)
    """Whether new machines may take the region from those that it has."""
    expires_at = models.DateTimeField()
    used_by = models.ForeignKey(ClusterMember, on_delete=models.CASCADE, related_name="+", null=True, blank=True)

    class Meta:
        default_permissions = ()

    def __str__(self) -> str:
        return self.digest[:12]

    @property
    def state(self) -> str:
        """One of `valid`, `used` and `expired`."""
        if self.used_by_id is not None:
            return "used"
        return "expired" if self.expires_at <= timezone.now() else "valid"
