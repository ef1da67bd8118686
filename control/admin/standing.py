"""The column that says whether a person, an app or an access key works."""

from __future__ import annotations

from control.admin.base import label_column
from control.models import AdminUser, App, Credential
from control.services.accounts.standing import obstacle


class StandingColumn:
    """A mixin for the admins of these models."""

    @label_column("State", {"active": "success"})
    def standing(self, row: AdminUser | App | Credential) -> str:
        return obstacle(row) or "active"
