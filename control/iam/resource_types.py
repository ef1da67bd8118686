"""The resource types that IAM operations target, as they appear in policy statements."""

from __future__ import annotations

import enum


class IamResourceType(enum.Enum):
    """The resource type in an IAM ARN."""

    USER = "user"
    GROUP = "group"
    ROLE = "role"
    POLICY = "policy"
    PROVIDER = "oidc-provider"
    ACCOUNT = ""
    """The account as a whole, for operations without a specific resource."""
