"""The schedule of a region's automatic backups: their destination, interval and retention."""

from __future__ import annotations

from django.db import models
from django.db.models.functions import Now

from control.models.region import Region

VERIFY_SECONDS = 7 * 24 * 3600


class BackupSchedule(models.Model):
    region = models.ForeignKey(Region, on_delete=models.CASCADE, related_name="backup_schedules")
    place = models.CharField(max_length=2000, db_collation="C")
    """The destination as the operator entered it: a folder on node `node_id`, or in `bucket` at `endpoint_url`."""
    node_id = models.CharField(max_length=64, blank=True)
    bucket = models.CharField(max_length=255, blank=True)
    folder = models.CharField(max_length=1024, blank=True)
    endpoint_url = models.CharField(max_length=2000, blank=True)
    endpoint_region = models.CharField(max_length=63, blank=True)
    access_key = models.CharField(max_length=256, blank=True)
    sealed_secret = models.BinaryField(null=True, editable=False)
    """The destination's secret key, encrypted with the server key `key_id`."""
    key_id = models.CharField(max_length=64, blank=True, editable=False)
    every_seconds = models.PositiveIntegerField()
    keep = models.PositiveIntegerField()
    verify_every_seconds = models.PositiveIntegerField(default=VERIFY_SECONDS, db_default=VERIFY_SECONDS)
    """The interval between full verifications of a backup, or 0 to disable them."""
    verified_at = models.DateTimeField(null=True)
    paused = models.BooleanField(default=False, db_default=False)
    """Whether the schedule is paused.

    A restore sets this, because the original deployment may still be using the destination.
    """
    due_at = models.DateTimeField(db_default=Now())
    last_backup = models.CharField(max_length=32, blank=True)
    """The ID of the most recent backup."""
    last_error = models.CharField(max_length=1000, blank=True)
    """The error from the last attempt, or an empty string if it succeeded."""
    failures = models.PositiveIntegerField(default=0, db_default=0)
    """The number of attempts since the last complete backup."""

    class Meta:
        ordering = ["id"]
        constraints = [models.UniqueConstraint(fields=["region", "place"], name="backup_schedule_place_unique")]

    def __str__(self) -> str:
        return self.place
