"""The models of a region's side of the buckets that have a standby. `dataplane.standby` describes how they work."""

from __future__ import annotations

from django.db import models

from dataplane.metadata.models.fields import ClockTimestamp, KeyField


class StandbyPairRow(models.Model):
    """This region's role for a bucket. The row stays when the standby is removed, because of its term and rounds.

    A change of `role` or `held_until` that concerns clients locks the bucket's state row FOR UPDATE first.
    """

    bucket_id = models.BigIntegerField(primary_key=True)
    bucket_created = models.DateTimeField()
    """Tells the bucket from another one to which a restored global database has given the same ID."""
    role = models.TextField()
    term = models.BigIntegerField()
    """See `Bucket.term`. The higher one is right if the two differ."""
    pairing = models.UUIDField(null=True)
    """The ID of the standby in the global database, or NULL if there is none."""
    partner = models.TextField(db_default="")
    """The name of the other region."""
    is_lasting = models.BooleanField(db_default=False)
    is_ending = models.BooleanField(db_default=False)
    is_cleared = models.BooleanField(db_default=False)
    """Whether the serving side has verified its copy since the other one was removed, which may then be deleted."""
    held_until = models.DateTimeField(null=True)
    """The end of a planned switch's pause of writes."""
    abandoned = models.DateTimeField(null=True)
    """When the other region was given up. Deletions of older versions are still queued, because it may return them."""
    round_begun = models.BigIntegerField(db_default=0)
    round_done = models.BigIntegerField(db_default=0)
    """The last rounds that were sent and applied. Their numbers are times, so a restored side has the lower ones."""
    comparison = models.BigIntegerField(db_default=0)
    """Identifies the serving side's latest scan. A standby with another value must send the names of its items."""
    compare_after = models.JSONField(null=True)
    """The last of those names that the standby has sent, or NULL once it has sent all."""
    is_outdated = models.BooleanField(db_default=False)
    """Whether what this side returns may be older than what the other one has."""
    was_complete = models.BooleanField(db_default=False)
    """Whether this side has had the whole bucket at some time."""
    has_gaps = models.BooleanField(db_default=False)
    """Whether this standby may lack changes of any age, because a scan is running or cannot copy an item."""
    problem = models.TextField(db_default="")
    """The reason why the last round failed."""

    class Meta:
        db_table = "standby_pair"


class StandbyChangeRow(models.Model):
    """An item whose state the other region may lack. It is deleted once that region has confirmed the revision."""

    id = models.BigAutoField(primary_key=True)
    bucket_id = models.BigIntegerField()
    revision = models.BigIntegerField(db_default=0)
    """The number of changes. It is 0 for an item that is only to be compared."""
    created = models.DateTimeField(db_default=ClockTimestamp())
    retry_at = models.DateTimeField(null=True)
    kind = models.TextField()
    key = KeyField()
    name = KeyField()
    problem = models.TextField(null=True)
    position = models.JSONField(null=True)
    """The last item that a scan has queued."""

    class Meta:
        db_table = "standby_change"
        constraints = [models.UniqueConstraint(fields=["bucket_id", "kind", "key", "name"], name="standby_change_item")]
        indexes = [models.Index(fields=["bucket_id", "created"], name="standby_change_by_age")]


class StandbyContactRow(models.Model):
    """The last answer of another region, which tells how far behind its standbys here were when it was lost."""

    region = models.TextField(primary_key=True)
    answered = models.DateTimeField()
    delays = models.JSONField()
    """The age in seconds of the oldest unconfirmed change, by the ID of each bucket that has one."""

    class Meta:
        db_table = "standby_contact"


class ReturnedVersionRow(models.Model):
    """Tells the operator what became of a change that only a returning region had."""

    id = models.BigAutoField(primary_key=True)
    bucket_id = models.BigIntegerField()
    created = models.DateTimeField(db_default=ClockTimestamp())
    key = KeyField()
    version_id = models.TextField()
    outcome = models.TextField()

    class Meta:
        db_table = "returned_version"
        indexes = [
            models.Index(fields=["bucket_id", "id"], name="returned_version_by_bucket"),
            models.Index(fields=["created"], name="returned_version_by_age"),
        ]
