"""Lines of server access logs that wait to be delivered as objects."""

from __future__ import annotations

from django.db import models

from dataplane.metadata.models.fields import ClockTimestamp


class AccessLogRow(models.Model):
    """The access log lines that one process collected for one bucket within a fraction of a second.

    Rows with the same target and key components are combined into one object and then deleted. `taken` is the time at
    which a process claimed the row. If that process dies, another one takes over.
    """

    id = models.BigAutoField(primary_key=True)
    created = models.DateTimeField(db_default=ClockTimestamp())
    due = models.DateTimeField()
    taken = models.DateTimeField(null=True)
    target_bucket = models.TextField()
    prefix = models.TextField()
    folders = models.TextField()
    day = models.TextField()
    """The date component of the log object's key. See `s3gateway.shapes.rules.logging_rule` for all components."""
    source_bucket = models.TextField()
    source_owner = models.TextField()
    lines = models.TextField()

    class Meta:
        db_table = "access_log"
        indexes = [
            models.Index(fields=["due"], name="access_log_due"),
            models.Index(fields=["target_bucket", "prefix", "id"], name="access_log_place"),
        ]
