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
    """The accepted audiences. If there are none, each trust policy must name its own."""
    thumbprints = models.JSONField(default=list)
    """The SHA-1 fingerprints of the provider's certificates, in hexadecimal."""
    tags = models.JSONField(default=dict)
    admitted_strangers = models.BooleanField(default=False, db_default=False, editable=False)
    """Whether a role trusted it too broadly under a release that allowed that. Sessions of such releases are void."""
    created_at = models.DateTimeField(db_default=Now(), editable=False)

    class Meta:
        ordering = ["tenant", "url"]
        verbose_name = "OpenID Connect provider"
        constraints = [models.UniqueConstraint(fields=["tenant", "url"], name="open_id_provider_tenant_url_unique")]

    def __str__(self) -> str:
        return self.url
