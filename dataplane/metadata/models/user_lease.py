"""The model of the named leases that client applications acquire within a bucket."""

from __future__ import annotations

from django.db import models

from dataplane.metadata.models.fields import KeyField


class UserLeaseRow(models.Model):
    """A lease held by a client application.

    `token` increases from one holder to the next, even after the row was deleted, because it is at least the
    acquisition time in microseconds.
    """

    pk = models.CompositePrimaryKey("bucket_id", "name")
    bucket_id = models.BigIntegerField()
    token = models.BigIntegerField()
    acquired = models.DateTimeField()
    expires = models.DateTimeField()
    name = KeyField()
    owner = models.TextField()
    attempt = models.TextField()
    """The client-chosen id of an acquisition, which makes it safe to retry."""

    class Meta:
        db_table = "user_lease"
        indexes = [models.Index(fields=["expires"], name="user_lease_expires")]
