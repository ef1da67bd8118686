"""Idempotency tokens of completed renames. A request that repeats a token succeeds without renaming again."""

from __future__ import annotations

from django.db import models

from dataplane.metadata.models.fields import ClockTimestamp


class RenameTokenRow(models.Model):
    """An idempotency token, written in the rename's transaction. Later renames delete old tokens."""

    pk = models.CompositePrimaryKey("bucket_id", "token")
    bucket_id = models.BigIntegerField()
    created = models.DateTimeField(db_default=ClockTimestamp())
    token = models.TextField()
    request = models.BinaryField()
    """A digest of the request that used the token."""

    class Meta:
        db_table = "rename_token"
        indexes = [models.Index(fields=["created"], name="rename_token_created")]
