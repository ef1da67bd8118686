"""The model of the time series behind the console's charts."""

from __future__ import annotations

from django.db import models

from dataplane.metadata.models.fields import RealArrayField


class StatisticsRow(models.Model):
    """A subject's requests that ended in the `minutes` after `starts`, and its storage use at the end of that time.

    A subject is `region`, `node/ID`, `tenant/ID` or `bucket/ID`. Old rows are merged into longer intervals, and each
    request is counted in only one row per subject. Values that were not measured in the interval are NULL.
    """

    pk = models.CompositePrimaryKey("subject", "starts", "minutes")
    starts = models.DateTimeField()
    requests = models.BigIntegerField(db_default=0)
    client_errors = models.BigIntegerField(db_default=0)
    server_errors = models.BigIntegerField(db_default=0)
    received_bytes = models.BigIntegerField(db_default=0)
    sent_bytes = models.BigIntegerField(db_default=0)
    stored_bytes = models.BigIntegerField(null=True)
    """The logical size of the objects, as users see it."""
    stored_versions = models.BigIntegerField(null=True)
    used_bytes = models.BigIntegerField(null=True)
    """The space used on the drives, by any kind of data."""
    capacity_bytes = models.BigIntegerField(null=True)
    minutes = models.SmallIntegerField()
    subject = models.TextField(db_collation="C")
    latencies = RealArrayField(null=True)
    """The request counts per bin of `dataplane.telemetry.traffic.LATENCY_SECONDS` without trailing zeros, or NULL if
    none.
    """

    class Meta:
        db_table = "statistics"
        indexes = [models.Index(fields=["minutes", "starts"], name="statistics_age")]
