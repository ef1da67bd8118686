"""Access to a bucket or one of its folders, given to an app, a member or a group of the identity provider."""

from __future__ import annotations

from django.db import models
from django.db.models.functions import Now

from control.models.bucket import Bucket
from control.models.iam.app import App


class AccessLevel(models.TextChoices):
    READ = "read", "Read"
    READ_WRITE = "read-write", "Read and write"


class BucketAccess(models.Model):
    """An entry that counts as a set of grants. Exactly one of `app`, `provider_group` and `invitee` is set.

    Unlike a grant, it refers to the bucket's row, so a later bucket of the same name does not inherit it.
    """

    # There is no database constraint, so that a node of an earlier version can still delete the bucket.
    bucket = models.ForeignKey(Bucket, on_delete=models.CASCADE, related_name="access_entries", db_constraint=False)
    folder = models.CharField(max_length=1024, blank=True, default="")
    """A key prefix that ends in a slash, or an empty string for the whole bucket."""
    level = models.CharField(max_length=16, choices=AccessLevel.choices)
    app = models.ForeignKey(App, on_delete=models.CASCADE, related_name="access_entries", null=True, blank=True)
    provider_group = models.CharField(max_length=512, blank=True, default="")
    invitee = models.CharField(max_length=150, blank=True, default="")
    """The label of an open invitation. It is never compared with a user's name or email address."""
    invitation_hash = models.CharField(max_length=64, blank=True, default="", editable=False)
    invitation_expires_at = models.DateTimeField(null=True, blank=True)
    created_at = models.DateTimeField(db_default=Now(), editable=False)

    class Meta:
        ordering = ["id"]
        verbose_name = "bucket access entry"
        verbose_name_plural = "bucket access entries"
        constraints = [
            models.CheckConstraint(
                condition=(
                    models.Q(app__isnull=False, invitee="", provider_group="")
                    | models.Q(app__isnull=True, invitee="", provider_group__gt="")
                    | models.Q(app__isnull=True, invitee__gt="", provider_group="")
                ),
                name="bucket_access_one_recipient",
            )
        ]
        indexes = [models.Index(fields=["provider_group"], name="bucket_access_group_index")]

    def __str__(self) -> str:
        return f"{self.level} access for {self.app or self.provider_group or self.invitee}"
