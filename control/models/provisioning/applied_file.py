"""The records that `anvil apply` keeps between runs. They have no foreign keys, so older nodes can delete any row."""

from __future__ import annotations

from django.db import models

from control.models.region import FormerRegion, Region


class AppliedFile(models.Model):
    region = models.TextField()
    name = models.TextField()
    """The `name` in the file, or else its absolute path."""
    access = models.JSONField(default=dict)
    """The identifiers of the access that the file has given, by tenant ID, and the digests of its `settings`."""

    class Meta:
        constraints = [models.UniqueConstraint(fields=["region", "name"], name="applied_file_name_unique")]

    def __str__(self) -> str:
        return self.name

    @classmethod
    def in_force(cls) -> models.QuerySet[AppliedFile]:
        """Return the files of all regions but the deleted ones, whose records are kept only for their return."""
        deleted = FormerRegion.objects.exclude(name__in=Region.objects.exclude(database_id=None).values("name"))
        return cls.objects.exclude(region__in=deleted.values("name"))


class AppliedDeactivation(models.Model):
    """Written only by version 0.4.0, and converted to `disabled_by` together with its audit entry."""

    audit_entry_id = models.BigIntegerField(primary_key=True)
    pruned = models.BooleanField(default=False)

    def __str__(self) -> str:
        return f"the deactivation in audit entry {self.audit_entry_id}"
