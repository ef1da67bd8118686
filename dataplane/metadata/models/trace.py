"""The models that carry live request traces from workers to watchers, and the log lines of all nodes."""

from __future__ import annotations

from django.db import models

from dataplane.contracts.log_lines import FailureKind
from dataplane.metadata.models.fields import ClockTimestamp


class TraceWatcherRow(models.Model):
    """A client that is watching live requests. Each poll extends its expiry time, `until`."""

    id = models.BigAutoField(primary_key=True)
    until = models.DateTimeField(db_index=True)
    wanted = models.JSONField()
    """The watcher's filter, as the fields of `dataplane.telemetry.live_trace.TraceFilter`."""

    class Meta:
        db_table = "trace_watcher"


class TracedRow(models.Model):
    """The requests that a worker traced for one watcher in half a second. Rows are deleted after 30 seconds."""

    id = models.BigAutoField(primary_key=True)
    watcher_id = models.BigIntegerField()
    created = models.DateTimeField(db_default=ClockTimestamp(), db_index=True)
    node = models.TextField()
    left_out = models.IntegerField()
    """The number of additional requests that were dropped because there were too many."""
    lines = models.JSONField()

    class Meta:
        db_table = "traced"
        indexes = [models.Index(fields=["watcher_id", "id"], name="traced_watcher")]


class NodeLogManager(models.Manager["LogLineRow"]):
    def get_queryset(self) -> models.QuerySet[LogLineRow]:
        return super().get_queryset().exclude(node__in=FailureKind)


class LogLineRow(models.Model):
    """A log line from a node's process. The newest lines of each node are retained for several days."""

    id = models.BigAutoField(primary_key=True)
    at = models.DateTimeField(db_index=True)
    node = models.TextField()
    process = models.TextField()
    level = models.SmallIntegerField()
    """The Python logging level: 20 is info, 30 is warning and 40 is error."""
    message = models.TextField()
    fields = models.JSONField()

    with_denials = models.Manager["LogLineRow"]()
    """All lines, including those of failed requests."""
    objects = NodeLogManager()

    class Meta:
        db_table = "log_line"
        indexes = [models.Index(fields=["node", "id"], name="log_line_node")]
