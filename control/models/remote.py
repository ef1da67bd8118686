"""A remote S3 endpoint that an operator has registered as a replication destination for a tenant.

Like a credential's secret, its secret key is encrypted with the server key `key_id`.
"""

from __future__ import annotations

from django.db import models
from django.db.models.functions import Now

from control.models.delivery_state import DeliveryState
from control.models.tenant import Tenant
from control.models.webhook import URL_LIMIT_CHARACTERS


class Remote(DeliveryState):
    tenant = models.ForeignKey(Tenant, on_delete=models.CASCADE, related_name="remotes")
    name = models.CharField(max_length=63, db_collation="C")
    url = models.CharField(max_length=URL_LIMIT_CHARACTERS)
    region = models.CharField(max_length=63)
    access_key = models.CharField(max_length=256)
    sealed_secret = models.BinaryField(editable=False)
    key_id = models.CharField(max_length=64, editable=False)
    paused = models.BooleanField(default=False, db_default=False)
    """Nothing is sent to a paused remote. Its replication tasks wait until it is resumed."""
    failing_bucket = models.TextField(default="", db_default="", editable=False)
    """The destination of the latest failure, as `REMOTE:BUCKET`, or "" if that was a test."""
    created_at = models.DateTimeField(db_default=Now(), editable=False)

    class Meta:
        ordering = ["tenant", "name"]
        constraints = [models.UniqueConstraint(fields=["tenant", "name"], name="remote_tenant_name_unique")]

    def __str__(self) -> str:
        return f"{self.tenant.name}/{self.name}"
