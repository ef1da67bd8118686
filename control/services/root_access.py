"""Locks out the root user and its service accounts, as MinIO's `root_access=off` does.

The reason in the audit trail distinguishes this lock from an administrator's decision, which unlocking does not undo.
"""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from django.db import transaction
from django.db.models import Q

from control.models import AdminUser, App, AuditEntry, Credential
from control.services import audit
from control.services.accounts import admin_users, credentials
from control.services.accounts.root_key import ROOT_USER_ACTION
from control.services.origin import AuditOrigin
from control.services.provisioning import DEFAULT_APP, DEFAULT_TENANT, lock_provisioning

_ADOPTION: Final = "root_access.adopt"


@transaction.atomic
def adopt_setting(origin: AuditOrigin, *, is_requested: bool) -> bool:
    """Return whether the deployment obeys `root_access`, which a new one does from its first start.

    Versions up to 0.3.0 ignored the setting, so their clients may depend on the root key in spite of `off`.
    """
    lock_provisioning()
    if AuditEntry.objects.filter(action=_ADOPTION).exists():
        return True
    if not is_requested and App.objects.filter(tenant__name=DEFAULT_TENANT, name=DEFAULT_APP).exists():
        return False
    audit.record(origin, _ADOPTION, f"{DEFAULT_TENANT}/{DEFAULT_APP}")
    return True


@transaction.atomic
def lock_root(origin: AuditOrigin) -> bool:
    """Disable the root user's accounts, and return whether there are any."""
    keys, user = _root_accounts()
    origin = replace(origin, reason=credentials.ROOT_LOCK_REASON)
    for key in keys:
        credentials.set_enabled(key, enabled=False, origin=origin)
    if user is not None:
        admin_users.update(user, is_active=False, origin=origin, protects_last_admin=False)
    return bool(keys or user)


@transaction.atomic
def unlock_root(origin: AuditOrigin) -> None:
    """Enable what `lock_root` has disabled, unless the user has since been deleted or has had all access ended."""
    keys, user = _root_accounts()
    if user is None:
        return
    names = AuditEntry.objects.filter(action=ROOT_USER_ACTION, after__user_id=user.pk).values("target")
    entries = AuditEntry.objects.filter(target__in=names)
    deactivations = Q(action="user.update", before__is_active=True, after__is_active=False)
    if not user.is_active:
        if not credentials.is_root_lock(entries.filter(deactivations | Q(action="user.end_access")).first()):
            return
        admin_users.update(user, is_active=True, origin=origin)
    for key in filter(credentials.is_locked, keys):
        credentials.set_enabled(key, enabled=True, origin=origin)


def _root_accounts() -> tuple[list[Credential], AdminUser | None]:
    lock_provisioning()
    entry = AuditEntry.objects.filter(action=ROOT_USER_ACTION).first()
    if entry is None or not entry.after:
        return [], None
    keys = Credential.objects.filter(app__tenant__name=DEFAULT_TENANT, app__name=DEFAULT_APP)
    keys = keys.filter(Q(access_key=entry.target) | Q(service_account=True)).select_related("app__tenant")
    return list(keys), AdminUser.objects.filter(pk=entry.after["user_id"], username=entry.target).first()
