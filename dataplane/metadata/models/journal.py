"""The journal: one row for every visible change, appended by the transaction that makes it."""

from __future__ import annotations

from django.db import models

from dataplane.metadata.models.fields import ClockTimestamp, CurrentTransaction, KeyField, TransactionIdField


class JournalRow(models.Model):
    """One change to an object.

    Rows are read in (xid, id) order and only below the horizon (see `horizon.py`), so that no late commit is skipped.
    `id` is allocated under the object row's lock, so a key's last event has the greatest id even if the transaction ids
    are in the opposite order. The table is partitioned by `created`. `id` is unique because it comes from a sequence,
    but no index enforces that.
    """

    id = models.BigIntegerField(primary_key=True)
    xid = TransactionIdField(db_default=CurrentTransaction())
    created = models.DateTimeField(db_default=ClockTimestamp())
    bucket_id = models.BigIntegerField()
    size = models.BigIntegerField()
    bytes_delta = models.BigIntegerField()
    """The change in the bucket's stored bytes."""
    versions_delta = models.SmallIntegerField()
    kind = models.SmallIntegerField()
    """The type of the change, as a `JournalKind` value."""
    key = KeyField()
    version_id = models.TextField()
    etag = models.TextField()
    details = models.JSONField(null=True)
    """The origin and the version's attributes, in buckets with notification rules. See `event_details.py`."""

    class Meta:
        db_table = "journal"
        indexes = [models.Index(fields=["xid", "id"], name="journal_order")]


class JournalCursorRow(models.Model):
    """The position of a named journal reader. All rows up to and including it have been processed."""

    name = models.TextField(primary_key=True)
    position_xid = TransactionIdField()
    position_id = models.BigIntegerField()
    position_created = models.DateTimeField(null=True)
    """The creation time of the row at the position. Later rows are not much older, so old partitions are skipped."""
    updated = models.DateTimeField(db_default=ClockTimestamp())

    class Meta:
        db_table = "journal_cursor"
