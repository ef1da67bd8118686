"""The model of the named encryption keys that a region no longer accepts for new objects."""

from __future__ import annotations

from django.db import models

from dataplane.metadata.models.fields import ClockTimestamp


class ClosedKeyRow(models.Model):
    """A named key that no new `seal` may refer to. See `dataplane.metadata.buckets.closed_keys`."""

    id = models.TextField(primary_key=True)
    created = models.DateTimeField(db_default=ClockTimestamp())

    class Meta:
        db_table = "closed_key"
