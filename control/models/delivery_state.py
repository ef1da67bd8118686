"""The columns in which a webhook or a remote keeps the outcome of its latest delivery or test."""

from __future__ import annotations

from django.db import models


class DeliveryState(models.Model):
    is_failing = models.BooleanField(null=True, editable=False)
    """Whether the latest attempt failed, or None if there was none with the current settings."""
    last_error = models.TextField(default="", db_default="", editable=False)
    """The reason for the latest failure, which is kept after a recovery. Tenants see it, so it has no secrets."""
    last_error_at = models.DateTimeField(null=True, editable=False)

    class Meta:
        abstract = True
