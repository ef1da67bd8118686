"""Tenants' named keys for SSE-KMS. Objects are readable only while their key exists and is enabled."""

from __future__ import annotations

import uuid

from django.db import models
from django.db.models.functions import Now

from control.models.tenant import Tenant


class EncryptionKey(models.Model):
    id = models.UUIDField(primary_key=True, default=uuid.uuid4, editable=False)
    """The ID by which clients, ARNs and objects refer to the key. Unlike a name, it is never reused."""
    tenant = models.ForeignKey(Tenant, on_delete=models.CASCADE, related_name="encryption_keys")
    name = models.CharField(max_length=128, db_collation="C")
    enabled = models.BooleanField(default=True)
    vault_key = models.CharField(max_length=128, blank=True, default="", db_default="")
    """The transit key in Vault that wraps all versions, or "" if the server key does."""
    released_in = models.JSONField(null=True, editable=False)
    """The regions that have found no object under the key since it was disabled, or None if it never was."""
    created_at = models.DateTimeField(db_default=Now(), editable=False)

    class Meta:
        ordering = ["tenant", "name"]
        constraints = [models.UniqueConstraint(fields=["tenant", "name"], name="encryption_key_name_unique")]

    def __str__(self) -> str:
        return f"{self.tenant.name}/{self.name}"


class EncryptionKeyVersion(models.Model):
    """A key version: 32 random bytes, encrypted with the server key `server_key_id` or with the key's `vault_key`.

    The newest version wraps new data keys, and every version can unwrap.
    """

    key = models.ForeignKey(EncryptionKey, on_delete=models.CASCADE, related_name="versions")
    number = models.PositiveIntegerField()
    server_key_id = models.CharField(max_length=64, editable=False)
    sealed_key = models.BinaryField(editable=False)
    created_at = models.DateTimeField(db_default=Now(), editable=False)

    class Meta:
        ordering = ["key", "number"]
        constraints = [models.UniqueConstraint(fields=["key", "number"], name="encryption_key_version_unique")]

    def __str__(self) -> str:
        return f"{self.key_id}/{self.number}"
