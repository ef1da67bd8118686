"""The usage of all regions by day. The rows have names instead of foreign keys, so that they outlive their subjects."""

from __future__ import annotations

from django.db import models

from dataplane.metadata.models.usage import DailyUsageColumns


class UsageLedger(models.Model):
    """One unbroken record of a region's usage. The region starts another after a restore, and reports add them up."""

    id = models.UUIDField(primary_key=True)
    region = models.CharField(max_length=63, db_collation="C")
    revision = models.BigIntegerField(default=0)
    """The highest revision of the region's rows that has been copied."""
    started_at = models.DateTimeField()
    reported_at = models.DateTimeField(null=True)
    """The time as of which all rows have been copied. Those of its day hold what the region stores."""
    ended_at = models.DateTimeField(null=True)
    """The time after which its storage does not count, because the region was deleted or began another ledger."""

    class Meta:
        default_permissions = ()

    def __str__(self) -> str:
        return f"the usage of {self.region}"


class DailyUsage(DailyUsageColumns):
    pk = models.CompositePrimaryKey("day", "ledger_id", "tenant_id", "bucket_id", "storage_class")
    ledger_id = models.UUIDField()

    class Meta:
        default_permissions = ()
        indexes = [models.Index(fields=["tenant_id", "day"], name="daily_usage_by_tenant")]

    def __str__(self) -> str:
        return f"the usage of {self.bucket or self.tenant} on {self.day}"
