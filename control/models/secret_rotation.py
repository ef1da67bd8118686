"""The state of the latest rotation of a self-managed cluster's secret."""

from __future__ import annotations

from django.db import models


class SecretRotation(models.Model):
    """A single row, which exists from the first rotation on and changes only under the membership lock."""

    id = models.SmallIntegerField(primary_key=True, default=1)
    version = models.BigIntegerField(default=0)
    """The version that the members should apply. It increases with each phase."""
    is_finished = models.BooleanField(default=True)
    removed_members = models.JSONField(default=list)
    """The names of the members that had been removed when the rotation started."""
    sealed_version = models.BigIntegerField(default=0)
    """The version of `sealed_secrets`. The first member that sees a new `version` updates both."""
    sealed_secrets = models.BinaryField()
    """The JSON list of accepted secrets, encrypted with the server key `key_id`."""
    key_id = models.TextField()

    class Meta:
        default_permissions = ()

    def __str__(self) -> str:
        return str(self.version)
