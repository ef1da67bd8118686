"""IAM managed policies: versioned documents that can be attached to users, groups and roles.

An AWS managed policy such as `AmazonS3FullAccess` gets a row without a tenant when it is first attached. Its text is in
`control/services/iam/aws_policies.py`.
"""

from __future__ import annotations

from django.db import models
from django.db.models.functions import Now

from control.models.tenant import Tenant


class IamPolicy(models.Model):
    tenant = models.ForeignKey(Tenant, on_delete=models.CASCADE, related_name="iam_policies", null=True)
    name = models.CharField(max_length=128, db_collation="C")
    path = models.CharField(max_length=512, default="/")
    description = models.CharField(max_length=1000, blank=True)
    tags = models.JSONField(default=dict)
    default_version = models.PositiveIntegerField(default=1)
    last_version = models.PositiveIntegerField(default=1)
    """The highest version number assigned so far. Numbers of deleted versions are not reused."""
    created_at = models.DateTimeField(db_default=Now(), editable=False)
    updated_at = models.DateTimeField(db_default=Now(), editable=False)

    class Meta:
        ordering = ["tenant", "name"]
        verbose_name = "IAM policy"
        verbose_name_plural = "IAM policies"
        constraints = [
            models.UniqueConstraint(fields=["tenant", "name"], name="iam_policy_tenant_name_unique"),
            models.UniqueConstraint(
                fields=["name"], condition=models.Q(tenant__isnull=True), name="iam_policy_aws_name_unique"
            ),
        ]

    def __str__(self) -> str:
        return self.name


class IamPolicyVersion(models.Model):
    policy = models.ForeignKey(IamPolicy, on_delete=models.CASCADE, related_name="versions")
    number = models.PositiveIntegerField()
    text = models.TextField()
    minio_text = models.TextField(blank=True, default="", db_default="", editable=False)
    """The document from which `text` was translated, if it arrived through MinIO's admin API."""
    created_at = models.DateTimeField(db_default=Now(), editable=False)

    class Meta:
        ordering = ["policy", "number"]
        constraints = [models.UniqueConstraint(fields=["policy", "number"], name="iam_policy_version_unique")]

    def __str__(self) -> str:
        return f"{self.policy} v{self.number}"
