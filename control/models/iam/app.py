"""An app: the identity of a program or person in a tenant, with credentials and grants. IAM calls it a user."""

from __future__ import annotations

from django.db import models
from django.db.models.functions import Now

from control.models.iam.links import IamAppPolicy
from control.models.iam.policy import IamPolicy
from control.models.tenant import Tenant, disabled_by_field


class App(models.Model):
    tenant = models.ForeignKey(Tenant, on_delete=models.PROTECT, related_name="apps")
    name = models.CharField(max_length=64, db_collation="C")
    enabled = models.BooleanField(default=True)
    disabled_by = disabled_by_field()
    path = models.CharField(max_length=512, default="/", db_default="/", editable=False)
    """The IAM path in the user's ARN, such as `/` or `/division/team/`."""
    tags = models.JSONField(default=dict, db_default={}, editable=False)
    policies = models.ManyToManyField(IamPolicy, through=IamAppPolicy, related_name="apps", blank=True)
    boundary = models.ForeignKey(
        IamPolicy, on_delete=models.RESTRICT, related_name="bounded_apps", null=True, blank=True
    )
    """The permissions boundary. Grants and policies cannot allow anything that it does not allow."""
    created_at = models.DateTimeField(db_default=Now(), editable=False)

    class Meta:
        ordering = ["tenant", "name"]
        constraints = [models.UniqueConstraint(fields=["tenant", "name"], name="app_tenant_name_unique")]
        indexes = [models.Index(fields=["name"], name="app_name_index")]

    def __str__(self) -> str:
        return f"{self.tenant.name}/{self.name}"
