"""Console pages for IAM groups, roles, policies and identity providers. They use the same services as the IAM API."""

from __future__ import annotations

from control.admin.identity import owners, policies

__all__ = ["owners", "policies"]
