"""An IAM policy embedded in a single user, group or role."""

from __future__ import annotations

from django.db import models

from control.models.iam.app import App
from control.models.iam.group import IamGroup
from control.models.iam.role import IamRole


class IamInlinePolicy(models.Model):
    """An inline policy. Exactly one of `app`, `group` and `role` is set."""

    app = models.ForeignKey(App, on_delete=models.CASCADE, related_name="inline_policies", null=True)
    group = models.ForeignKey(IamGroup, on_delete=models.CASCADE, related_name="inline_policies", null=True)
    role = models.ForeignKey(IamRole, on_delete=models.CASCADE, related_name="inline_policies", null=True)
    name = models.CharField(max_length=128, db_collation="C")
    text = models.TextField()

    class Meta:
        ordering = ["name"]
        verbose_name = "IAM inline policy"
        verbose_name_plural = "IAM inline policies"
        constraints = [
            models.UniqueConstraint(fields=["app", "name"], name="iam_inline_policy_app_name_unique"),
            models.UniqueConstraint(fields=["group", "name"], name="iam_inline_policy_group_name_unique"),
            models.UniqueConstraint(fields=["role", "name"], name="iam_inline_policy_role_name_unique"),
            models.CheckConstraint(
                condition=(
                    models.Q(app__isnull=False, group__isnull=True, role__isnull=True)
                    | models.Q(app__isnull=True, group__isnull=False, role__isnull=True)
                    | models.Q(app__isnull=True, group__isnull=True, role__isnull=False)
                ),
                name="iam_inline_policy_one_owner",
            ),
        ]

    def __str__(self) -> str:
        return self.name
