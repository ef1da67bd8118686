"""An IAM role: a set of permissions without credentials, assumed by the principals that its trust policy allows."""

from __future__ import annotations

from django.db import models
from django.db.models.functions import Now

from control.models.iam.links import IamRolePolicy
from control.models.iam.policy import IamPolicy
from control.models.tenant import Tenant


class IamRole(models.Model):
    tenant = models.ForeignKey(Tenant, on_delete=models.CASCADE, related_name="iam_roles")
    name = models.CharField(max_length=64, db_collation="C")
    path = models.CharField(max_length=512, default="/")
    description = models.CharField(max_length=1000, blank=True)
    trust_policy = models.TextField()
    max_session_seconds = models.PositiveIntegerField(default=3600)
    tags = models.JSONField(default=dict)
    """The role's tags, as a mapping from key to value."""
    policies = models.ManyToManyField(IamPolicy, through=IamRolePolicy, related_name="roles", blank=True)
    boundary = models.ForeignKey(
        IamPolicy, on_delete=models.RESTRICT, related_name="bounded_roles", null=True, blank=True
    )
    created_at = models.DateTimeField(db_default=Now(), editable=False)

    class Meta:
        ordering = ["tenant", "name"]
        verbose_name = "IAM role"
        constraints = [models.UniqueConstraint(fields=["tenant", "name"], name="iam_role_tenant_name_unique")]

    def __str__(self) -> str:
        return f"{self.tenant.name}/{self.name}"
