"""A webhook: an HTTP endpoint or message broker that receives the event notifications of a tenant's buckets.

Messages are signed with its secret, which is stored encrypted with the server key `key_id`.
"""

from __future__ import annotations

import re

from django.db import models
from django.db.models.functions import Now

from control.models.delivery_state import DeliveryState
from control.models.tenant import Tenant, disabled_by_field
from dataplane.notifications.brokers.address import (
    HTTP_KIND,
    destination_kind,
)

URL_LIMIT_CHARACTERS = 2000


class Webhook(DeliveryState):
    tenant = models.ForeignKey(Tenant, on_delete=models.CASCADE, related_name="webhooks")
    name = models.CharField(max_length=63, db_collation="C")
    url = models.CharField(max_length=URL_LIMIT_CHARACTERS)
    """The URL, or its redacted form if `sealed_url` holds it. Use `webhooks.decrypt_url` for the complete one."""
    sealed_url = models.BinaryField(null=True, editable=False)
    url_key_id = models.CharField(max_length=64, default="", db_default="", editable=False)
    sealed_secret = models.BinaryField(editable=False)
    key_id = models.CharField(max_length=64, editable=False)
    sealed_credential = models.BinaryField(null=True, editable=False)
    """The encrypted token or password that nodes present to the destination."""
    credential_key_id = models.CharField(max_length=64, default="", db_default="", editable=False)
    enabled = models.BooleanField(default=True)
    disabled_by = disabled_by_field()
    paused = models.BooleanField(default=False, db_default=False)
    """Messages for a paused webhook wait until it is resumed, whereas those for a disabled one are discarded."""
    lacks_variables = models.BooleanField(default=False, db_default=False, editable=False)
    """Whether this target was disabled because no node defines it. Its messages then wait until it is enabled."""
    created_at = models.DateTimeField(db_default=Now(), editable=False)

    class Meta:
        ordering = ["tenant", "name"]
        constraints = [models.UniqueConstraint(fields=["tenant", "name"], name="webhook_tenant_name_unique")]

    def __str__(self) -> str:
        return f"{self.tenant.name}/{self.name}"

    @property
    def has_credential(self) -> bool:
        return self.sealed_credential is not None

    @property
    def redacted_url(self) -> str:
        """The URL without the parts that may hold a token: an HTTP endpoint's path and query, and a broker's user."""
        without_user = re.sub(r"^([^:]+://)[^/?]*@", r"\1***@", self.url)
        return re.sub(r"(?i)^(https?://[^/?]*)[/?].+", r"\1/***", without_user)[:URL_LIMIT_CHARACTERS]

    @property
    def minio_arn(self) -> str:
        return f"arn:minio:sqs::{self._qualified_name}"

    @property
    def lookup_name(self) -> str:
        """The name under which `NotificationDestination.among` finds the webhook."""
        return self.name if destination_kind(self.url) == HTTP_KIND else self._qualified_name

    @property
    def _qualified_name(self) -> str:
        """`<name>:<kind>`. The name of a target from the environment already has this form."""
        return f"{self.name.partition(':')[0]}:{destination_kind(self.url)}"
