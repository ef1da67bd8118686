"""Idempotency tokens of completed puts. A request that repeats a token receives the original response."""

from __future__ import annotations

from django.db import models

from dataplane.metadata.models.fields import ClockTimestamp


class PutTokenRow(models.Model):
    """An idempotency token and its result, written in the put's transaction. Later puts delete old tokens."""

    pk = models.CompositePrimaryKey("bucket_id", "token")
    bucket_id = models.BigIntegerField()
    created = models.DateTimeField(db_default=ClockTimestamp())
    written = models.DateTimeField()
    """The creation time of the version that the put wrote."""
    size = models.BigIntegerField()
    token = models.TextField()
    version_id = models.TextField(null=True)
    etag = models.TextField()
    key = models.TextField(null=True)
    """The object key, or NULL if a node of an older release handled the put."""
    request = models.BinaryField()
    """A digest of the request that used the token."""

    class Meta:
        db_table = "put_token"
        indexes = [models.Index(fields=["created"], name="put_token_created")]
