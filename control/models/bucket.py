"""The global record of a bucket: the tenant that owns its name and the region that stores its objects.

The versioning, object lock and deletion state that the data plane enforces is in the region's `bucket_state` row.
"""

from __future__ import annotations

import uuid
from typing import Any

from django.db import models, transaction
from django.db.models.functions import Now

from control.models.region import Region
from control.models.tenant import Tenant, admit_to_region
from dataplane.metadata.models import StandbyPairRow


class BucketPhase(models.TextChoices):
    CREATING = "creating", "Creating"
    """The name is reserved, but the regional state may not exist yet. The bucket is invisible to clients."""
    READY = "ready", "Ready"
    DELETING = "deleting", "Deleting"
    """Deletion was requested but may still be rejected.

    The bucket remains visible, because only its region can determine whether it is empty.
    """


class BucketCompression(models.TextChoices):
    DEFAULT = "default", "Server default"
    ON = "on", "On"
    OFF = "off", "Off"


class Bucket(models.Model):
    DEFAULT_PROFILE = "default"
    """The user-facing name for the erasure coding profile of a bucket that has no explicit one."""

    name = models.CharField(max_length=63, db_collation="C")
    tenant = models.ForeignKey(Tenant, on_delete=models.PROTECT, related_name="buckets")
    region = models.ForeignKey(Region, on_delete=models.PROTECT, related_name="buckets")
    public_read = models.BooleanField(default=False)
    object_lock = models.BooleanField(default=False, editable=False)
    quota_bytes = models.BigIntegerField(null=True, blank=True)
    """The maximum number of bytes in the bucket. If null, only the tenant's quota applies."""
    quota_objects = models.BigIntegerField(null=True, blank=True)
    profile = models.CharField(max_length=5, blank=True, default="")
    """The erasure coding profile, such as `4+2`. If empty, it is chosen by the number of stores."""
    compression = models.CharField(
        max_length=7, choices=BucketCompression.choices, default="default", db_default="default"
    )
    state = models.CharField(max_length=16, choices=BucketPhase.choices, default=BucketPhase.CREATING, editable=False)
    generation = models.BigIntegerField(default=1, editable=False)
    """A counter that is incremented by every change to the bucket's configuration."""
    term = models.BigIntegerField(default=0, db_default=0, editable=False)
    """A counter that is incremented whenever another region takes the bucket over."""
    assessed_generation = models.BigIntegerField(default=0, db_default=0, editable=False)
    assessed_public = models.BooleanField(default=False, db_default=False, editable=False)
    """Whether the bucket was public at `assessed_generation`. It serves reports, and never access decisions."""
    had_public_objects = models.BooleanField(default=False, db_default=False, editable=False)
    """Whether a version had a public ACL when the bucket's region last looked. It serves other regions' reports."""
    created_at = models.DateTimeField(db_default=Now(), editable=False)

    class Meta:
        ordering = ["name"]
        constraints = [
            models.UniqueConstraint(fields=["name"], name="bucket_name_unique"),
            models.CheckConstraint(condition=models.Q(state__in=BucketPhase.values), name="bucket_state_known"),
        ]
        indexes = [
            models.Index(fields=["tenant", "name"], name="bucket_tenant_name_index"),
            models.Index(fields=["region"], condition=~models.Q(profile=""), name="bucket_own_profile"),
        ]

    def __str__(self) -> str:
        return self.name

    def save(self, **options: Any) -> None:
        if not self._state.adding:
            return super().save(**options)
        with transaction.atomic():
            admit_to_region(self.tenant_id, self.region)
            return super().save(**options)


class StandbyPhase(models.TextChoices):
    FOLLOWING = "following", "Following"
    MOVING = "moving", "Moving"
    """The bucket is to move to the standby's region, and then to have no standby."""
    DROPPING = "dropping", "Dropping"
    """The region is to delete its copy, and then this row."""


class BucketStandby(models.Model):
    """The second region of a bucket. The two exchange their places in a switch or a failover."""

    id = models.UUIDField(primary_key=True, default=uuid.uuid4, editable=False)
    bucket = models.OneToOneField(Bucket, on_delete=models.CASCADE, related_name="standby")
    region = models.ForeignKey(Region, on_delete=models.CASCADE, related_name="standbys")
    phase = models.CharField(max_length=16, choices=StandbyPhase.choices)

    def __str__(self) -> str:
        return f"{self.bucket} in {self.region}"

    def save(self, **options: Any) -> None:
        """Save the row. One that a restored database has lost is not new: its copy exists already."""
        if not self._state.adding or StandbyPairRow.objects.filter(pk=self.bucket_id, pairing=self.pk).exists():
            return super().save(**options)
        with transaction.atomic():
            admit_to_region(self.bucket.tenant_id, self.region)
            return super().save(**options)
