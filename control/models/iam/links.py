"""The join tables for IAM group membership and for policies attached to users, groups and roles.

They are explicit models so that their constraints can be named.
"""

from __future__ import annotations

from django.db import models


class IamGroupMember(models.Model):
    group = models.ForeignKey("control.IamGroup", on_delete=models.CASCADE)
    app = models.ForeignKey("control.App", on_delete=models.CASCADE)

    class Meta:
        constraints = [models.UniqueConstraint(fields=["group", "app"], name="iam_group_member_unique")]


class IamAppPolicy(models.Model):
    app = models.ForeignKey("control.App", on_delete=models.CASCADE)
    policy = models.ForeignKey("control.IamPolicy", on_delete=models.RESTRICT)

    class Meta:
        constraints = [models.UniqueConstraint(fields=["app", "policy"], name="iam_app_policy_unique")]


class IamGroupPolicy(models.Model):
    group = models.ForeignKey("control.IamGroup", on_delete=models.CASCADE)
    policy = models.ForeignKey("control.IamPolicy", on_delete=models.RESTRICT)

    class Meta:
        constraints = [models.UniqueConstraint(fields=["group", "policy"], name="iam_group_policy_unique")]


class IamRolePolicy(models.Model):
    role = models.ForeignKey("control.IamRole", on_delete=models.CASCADE)
    policy = models.ForeignKey("control.IamPolicy", on_delete=models.RESTRICT)

    class Meta:
        constraints = [models.UniqueConstraint(fields=["role", "policy"], name="iam_role_policy_unique")]
