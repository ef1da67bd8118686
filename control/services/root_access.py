"""Locks out the root user and its service accounts, as MinIO's `root_access=off` does.

Unlocking does not undo an administrator's decision.
"""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from django.db import transaction
from django.db.models import Q

from control.models import AdminUser, App, Credential, DeploymentState, DisabledBy
from control.services import audit
from control.services.accounts import admin_users, credentials
from control.services.origin import AuditOrigin
from control.services.provisioning import DEFAULT_APP, DEFAULT_TENANT
from control.services.provisioning_lock import lock_provisioning

_LOCK_REASON: Final = "root_access=off"


@transaction.atomic
def adopt_setting(origin: AuditOrigin, *, is_requested: bool) -> bool:
    """Return whether the deployment obeys `root_access`, which a new one does from its first start.

    Versions up to 0.3.0 ignored the setting, so their clients may depend on the root key in spite of `off`.
    """
    lock_provisioning()
    if DeploymentState.load().obeys_root_access:
        return True
    if not is_requested and App.objects.filter(tenant__name=DEFAULT_TENANT, name=DEFAULT_APP).exists():
        return False
    DeploymentState.store(obeys_root_access=True)
    audit.record(origin, "root_access.adopt", f"{DEFAULT_TENANT}/{DEFAULT_APP}")
    return True


@transaction.atomic
def lock_root(origin: AuditOrigin) -> bool:
    """Disable the root user's accounts, and return whether there are any."""
    keys, user = _root_accounts()
    origin = replace(origin, reason=_LOCK_REASON)
    for key in keys:
        credentials.set_enabled(key, enabled=False, origin=origin, cause=DisabledBy.ROOT_LOCK)
    if user is not None and user.is_active:
        admin_users.update(user, is_active=False, origin=origin, protects_last_admin=False)
        DeploymentState.store(root_user_is_locked=True)
    return bool(keys or user)


@transaction.atomic
def unlock_root(origin: AuditOrigin) -> None:
    """Enable what `lock_root` has disabled, unless the user has since been deleted or has had all access ended."""
    keys, user = _root_accounts()
    if user is None:
        return
    if not user.is_active:
        if not DeploymentState.load().root_user_is_locked:
            return
        admin_users.update(user, is_active=True, origin=origin)
    for key in filter(credentials.is_locked, keys):
        credentials.set_enabled(key, enabled=True, origin=origin)


def _root_accounts() -> tuple[list[Credential], AdminUser | None]:
    lock_provisioning()
    state = DeploymentState.load()
    if not state.root_name:
        return [], None
    keys = Credential.objects.filter(app__tenant__name=DEFAULT_TENANT, app__name=DEFAULT_APP)
    keys = keys.filter(Q(access_key=state.root_name) | Q(service_account=True)).select_related("app__tenant")
    return list(keys), AdminUser.objects.filter(pk=state.root_user_id, username=state.root_name).first()
