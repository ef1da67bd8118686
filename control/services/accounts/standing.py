"""Says what keeps a person, an app, a role or an access key from working, which need not be its own switch."""

from __future__ import annotations

from control.models import AdminUser, App, Credential, IamRole


def obstacle(caller: AdminUser | App | IamRole | Credential) -> str:
    """Return a phrase such as "tenant disabled", or "" if the caller works."""
    if isinstance(caller, AdminUser):
        return _obstacle_of_person(caller)
    if isinstance(caller, Credential):
        if not caller.is_usable:
            return "key expired" if caller.enabled else "key disabled"
        return obstacle(caller.app)
    if isinstance(caller, App) and not caller.enabled:
        return "app disabled"
    return "" if caller.tenant.enabled else "tenant disabled"


def _obstacle_of_person(user: AdminUser) -> str:
    if user.can_sign_in:
        return ""
    if not user.is_active:
        return "deactivated"
    if not user.is_member:
        return "tenant disabled"
    identity = user.credential or user.app
    return "app deleted" if identity is None else obstacle(identity)
