"""A credential of an app: the client id is the S3 access key, the client secret the S3 secret key.

The secret is AES-256-GCM encrypted under the server key `key_id` and bound to its access key. It cannot be a
one-way hash: verifying a SigV4 signature needs the clear secret.
"""

from __future__ import annotations

from django.db import models
from django.db.models.functions import Now
from django.utils import timezone

from control.models.iam.app import App
from control.models.tenant import disabled_by_field

SERVICE_ACCOUNT_MARKER = "(upgrade this node)"
"""The `key_id` of service accounts. It stops older versions, which would ignore the limits, from reading the secret."""


class Credential(models.Model):
    app = models.ForeignKey(App, on_delete=models.CASCADE, related_name="credentials")
    access_key = models.CharField(max_length=128, db_collation="C", editable=False)
    sealed_secret = models.BinaryField(editable=False)
    key_id = models.CharField(max_length=64, editable=False)
    enabled = models.BooleanField(default=True)
    disabled_by = disabled_by_field()
    created_at = models.DateTimeField(db_default=Now(), editable=False)
    rotated_at = models.DateTimeField(db_default=Now(), editable=False)
    """When the secret was last set."""
    secret_set_by = models.TextField(blank=True, default="", db_default="", editable=False)
    """The `AuditOrigin.actor` that has set the secret, and therefore knows it."""
    service_account = models.BooleanField(default=False, db_default=False, editable=False)
    """Whether this is a service account of MinIO's admin API. Only those use the following fields."""
    service_key_id = models.TextField(blank=True, default="", db_default="", editable=False)
    name = models.TextField(blank=True, default="", db_default="", editable=False)
    description = models.TextField(blank=True, default="", db_default="", editable=False)
    policy = models.TextField(blank=True, default="", db_default="", editable=False)
    """The IAM policy that limits the key as a session policy would, or an empty string for all rights of the app."""
    minio_policy = models.TextField(blank=True, default="", db_default="", editable=False)
    """The document from which `policy` was translated."""
    expires_at = models.DateTimeField(null=True, blank=True, editable=False)

    class Meta:
        ordering = ["app", "id"]
        constraints = [
            models.UniqueConstraint(fields=["access_key"], name="credential_access_key_unique"),
            models.CheckConstraint(
                condition=(
                    models.Q(service_account=True, key_id=SERVICE_ACCOUNT_MARKER)
                    | models.Q(service_account=False, policy="", expires_at__isnull=True)
                ),
                name="credential_service_account_marks_key_id",
            ),
        ]
        indexes = [models.Index(fields=["key_id"], name="credential_key_id_index")]

    def __str__(self) -> str:
        return self.access_key

    @property
    def server_key_id(self) -> str:
        """The ID of the server key that encrypts the secret."""
        return self.service_key_id if self.service_account else self.key_id

    @property
    def is_usable(self) -> bool:
        return self.enabled and (self.expires_at is None or timezone.now() < self.expires_at)
