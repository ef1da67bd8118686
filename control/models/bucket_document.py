"""A bucket configuration document, such as a policy or CORS rules, stored as the gateway provided it."""

from __future__ import annotations

from django.db import models
from django.db.models.functions import Now

from control.models.bucket import Bucket


class BucketDocument(models.Model):
    bucket = models.ForeignKey(Bucket, on_delete=models.CASCADE, related_name="documents")
    kind = models.CharField(max_length=64)
    """A `dataplane.contracts.buckets.DocumentKind` value.

    A newer release may have written a kind unknown to this one.
    """
    name = models.CharField(max_length=64, default="", blank=True)
    """The document's name if a bucket can have several of its kind (inventory, metrics), otherwise ""."""
    text = models.TextField()
    changed_at = models.DateTimeField(db_default=Now(), editable=False)

    class Meta:
        ordering = ["bucket", "kind", "name"]
        constraints = [models.UniqueConstraint(fields=["bucket", "kind", "name"], name="bucket_document_unique")]
        indexes = [models.Index(fields=["kind", "bucket"], name="bucket_document_kind")]

    def __str__(self) -> str:
        return f"{self.kind} of {self.bucket}"
