"""Finds and disables the access key whose secret is the root user's console password."""

from __future__ import annotations

from control.models import AdminUser, Credential, DeploymentState
from control.services.accounts import credentials
from control.services.origin import AuditOrigin


def root_key_of(user: AdminUser) -> Credential | None:
    """Return the access key that has the user's name and password, if this is the root user."""
    state = DeploymentState.load()
    if state.root_user_id != user.pk:
        return None
    return Credential.objects.filter(pk=state.root_credential_id, access_key=user.username).first()


def is_root_key(key: Credential) -> bool:
    return DeploymentState.objects.filter(root_credential_id=key.pk).exists()


def record_password_change(user: AdminUser) -> None:
    """Note that the user's password was set or deleted. An earlier reset of the root key then does not replace it."""
    DeploymentState.objects.filter(root_name=user.username).update(root_key_is_ahead=False)


def disable_root_key(user: AdminUser, *, origin: AuditOrigin) -> None:
    """Disable the key if this is the root user. Neither a restart nor `root_access=on` enables the accounts again."""
    if (key := root_key_of(user)) is not None:
        credentials.set_enabled(key, enabled=False, origin=origin)
    DeploymentState.objects.filter(root_user_id=user.pk).update(root_user_is_locked=False)
