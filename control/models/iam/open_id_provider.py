"""An OpenID Connect provider whose users may assume roles of a tenant."""

from __future__ import annotations

from django.db import models
from django.db.models.functions import Now

from control.models.tenant import Tenant


class OpenIdProvider(models.Model):
    tenant = models.ForeignKey(Tenant, on_delete=models.CASCADE, related_name="open_id_providers")
    url = models.CharField(max_length=255, db_collation="C")
    """The issuer URL, including the scheme."""
    client_ids = models.JSONField(default=list)
    """The accepted audiences. An empty list accepts any audience."""
    thumbprints = models.JSONField(default=list)
    """The SHA-1 fingerprints of the provider's certificates, in hexadecimal."""
    tags = models.JSONField(default=dict)
    created_at = models.DateTimeField(db_default=Now(), editable=False)

    class Meta:
        ordering = ["tenant", "url"]
        verbose_name = "OpenID Connect provider"
        constraints = [models.UniqueConstraint(fields=["tenant", "url"], name="open_id_provider_tenant_url_unique")]

    def __str__(self) -> str:
        return self.url
