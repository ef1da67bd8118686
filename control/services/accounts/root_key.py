"""Finds and disables the access key whose secret is the root user's console password."""

from __future__ import annotations

from typing import Final

from control.models import AdminUser, AuditEntry, Credential
from control.services.accounts import credentials
from control.services.origin import AuditOrigin

ROOT_USER_ACTION: Final = "root_user.set"


def root_key_of(user: AdminUser) -> Credential | None:
    """Return the access key that has the user's name and password, if this is the root user."""
    entry = AuditEntry.objects.filter(action=ROOT_USER_ACTION).order_by("-id").first()
    if entry is None or not entry.after or entry.after.get("user_id") != user.pk:
        return None
    return Credential.objects.filter(pk=entry.after["credential_id"], access_key=user.username).first()


def is_root_key(key: Credential) -> bool:
    entry = AuditEntry.objects.filter(action=ROOT_USER_ACTION).order_by("-id").first()
    return entry is not None and (entry.after or {}).get("credential_id") == key.pk


def disable_root_key(user: AdminUser, *, origin: AuditOrigin) -> None:
    """Disable the key if this is the root user. A restart leaves it disabled."""
    if (key := root_key_of(user)) is not None:
        credentials.set_enabled(key, enabled=False, origin=origin)
