"""The models for relationship-based authorization: a tenant's schema, relationships and change log."""

from __future__ import annotations

from django.db import models
from django.db.models.functions import Now

from control.models.tenant import Tenant
from dataplane.relations import ELLIPSIS


class RelationSchema(models.Model):
    tenant = models.OneToOneField(Tenant, on_delete=models.CASCADE, primary_key=True, related_name="relation_schema")
    text = models.TextField()
    """The schema source as submitted, in the SpiceDB schema language."""
    changed_at = models.DateTimeField(db_default=Now(), editable=False)

    def __str__(self) -> str:
        return f"the schema of {self.tenant_id}"


class Relation(models.Model):
    """A relationship tuple. Its names and IDs are ASCII, and short enough to fit in one index entry together."""

    pk = models.CompositePrimaryKey(
        "tenant_id", "object_type", "object_id", "relation", "subject_type", "subject_id", "subject_relation"
    )
    tenant = models.ForeignKey(Tenant, on_delete=models.CASCADE, db_index=False, related_name="+")
    object_type = models.CharField(max_length=128, db_collation="C")
    object_id = models.CharField(max_length=1024, db_collation="C")
    relation = models.CharField(max_length=64, db_collation="C")
    subject_type = models.CharField(max_length=128, db_collation="C")
    subject_id = models.CharField(max_length=1024, db_collation="C")
    subject_relation = models.CharField(max_length=64, db_collation="C")
    caveat = models.CharField(max_length=128, blank=True, db_default="")
    context = models.JSONField(null=True)
    expires = models.DateTimeField(null=True)
    written = models.DateTimeField(null=True)
    """The time of the last write, or null if an earlier release made it. See `control.services.names.reuse`."""

    class Meta:
        indexes = [
            models.Index(
                fields=["tenant", "subject_type", "subject_id", "subject_relation", "object_type", "relation"],
                name="relation_by_subject",
            ),
            models.Index(
                fields=["tenant", "object_type", "object_id", "relation"],
                condition=~models.Q(subject_relation=ELLIPSIS),
                name="relation_sets",
            ),
        ]

    def __str__(self) -> str:
        return f"{self.object_type}:{self.object_id}#{self.relation}@{self.subject_type}:{self.subject_id}"


class RelationChange(models.Model):
    """The changes made by one transaction, recorded for watchers. Each tenant's rows commit in ID order."""

    tenant = models.ForeignKey(Tenant, on_delete=models.CASCADE, db_index=False, related_name="+")
    created = models.DateTimeField(db_default=Now(), editable=False)
    updates = models.TextField(db_default="")
    """The changed relationships, one per line, prefixed with `+` if written and `-` if deleted."""
    of_schema = models.BooleanField(db_default=False)

    class Meta:
        indexes = [models.Index(fields=["tenant", "id"], name="relation_change_by_tenant")]

    def __str__(self) -> str:
        return f"{self.tenant_id}/{self.pk}"
