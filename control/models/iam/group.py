"""An IAM group, whose policies apply to all of its member apps."""

from __future__ import annotations

from django.db import models
from django.db.models.functions import Now

from control.models.iam.app import App
from control.models.iam.links import IamGroupMember, IamGroupPolicy
from control.models.iam.policy import IamPolicy
from control.models.tenant import Tenant


class IamGroup(models.Model):
    tenant = models.ForeignKey(Tenant, on_delete=models.CASCADE, related_name="iam_groups")
    name = models.CharField(max_length=128, db_collation="C")
    path = models.CharField(max_length=512, default="/")
    apps = models.ManyToManyField(App, through=IamGroupMember, related_name="iam_groups", blank=True)
    policies = models.ManyToManyField(IamPolicy, through=IamGroupPolicy, related_name="groups", blank=True)
    created_at = models.DateTimeField(db_default=Now(), editable=False)

    class Meta:
        ordering = ["tenant", "name"]
        verbose_name = "IAM group"
        constraints = [models.UniqueConstraint(fields=["tenant", "name"], name="iam_group_tenant_name_unique")]

    def __str__(self) -> str:
        return f"{self.tenant.name}/{self.name}"
