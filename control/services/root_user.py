"""Applies ROOT_USER and ROOT_PASSWORD to an access key of the app `default/root` and to a console super admin.

`DeploymentState` identifies both rows by ID and name. An account that merely reuses the name of
a deleted root user is therefore never changed.
"""

from __future__ import annotations

import logging

from django.contrib.auth.hashers import make_password
from django.db import transaction
from django.db.models import QuerySet

from control.models import AdminUser, App, Credential, DeploymentState, RevokedSecret, Role, Tenant
from control.services import audit
from control.services.accounts import admin_users, apps, credentials, grants, revoked_secrets, tenants
from control.services.origin import AuditOrigin
from control.services.provisioning import DEFAULT_APP, DEFAULT_TENANT
from control.services.provisioning_lock import lock_provisioning
from dataplane.crypto.keys import KeyRing
from dataplane.errors import InvalidArgument

logger = logging.getLogger("control.services.root_user")


def set_root_user(
    name: str,
    password: str,
    *,
    key_ring: KeyRing,
    origin: AuditOrigin,
    initial_password: str | None = None,
    password_hash: str | None = None,
) -> bool:
    """Create or update the root user and retire the previous one, atomically. Nodes may call this concurrently.

    An existing super admin of this name becomes the root user only if its password is `password` or the
    `initial_password` that the node generated for it. Raise `InvalidArgument` if the name belongs to someone else.
    Return False, and change no account, if an administrator has revoked the password. A password that was only
    replaced by this function can be set again, as a rollback or a rolling restart requires. `password_hash` is
    the hash of `password`, if the caller has computed it in advance.
    """
    with transaction.atomic():
        lock_provisioning()
        state = DeploymentState.load()
        previous_name = state.root_name
        previous_key = Credential.objects.filter(pk=state.root_credential_id, access_key=previous_name).first()
        previous_user = AdminUser.objects.filter(pk=state.root_user_id, username=previous_name).first()
        is_known = previous_user is not None and previous_user.check_password(password)
        if previous_key is not None and credentials.has_secret(previous_key, password, key_ring=key_ring):
            is_revoked = not is_known and not state.root_key_is_ahead
            is_revoked |= previous_name != name and _is_disabled(previous_key)
            if _revocations(password).filter(subject=_holder(previous_name).subject).exists():
                logger.warning("ROOT_PASSWORD was revoked, but has been set again. Change it on every node")
        else:
            _complete_revocations(previous_name, password)
            is_revoked = _revocations(password).exists()
        if is_revoked:
            logger.warning(
                "ROOT_PASSWORD is not applied, because it was revoked: the root user's key or console account was "
                "deleted, disabled or given another password. To get back in, set a new ROOT_PASSWORD (or "
                "MINIO_ROOT_PASSWORD) on every node and restart"
            )
            return False
        revokes = previous_key is not None and _is_withdrawn(previous_key, previous_user, password, key_ring)
        if previous_key is not None and previous_name != name:
            credentials.delete(previous_key, origin=origin, revokes=revokes)
        key = _set_key(name, password, key_ring, origin, revokes=revokes)
        if previous_user is not None and is_known and previous_name == name:
            user = previous_user
        else:
            user = _set_console_user(
                name, password, previous_user, initial_password, origin, password_hash=password_hash
            )
        _record_accounts(state, key, user, origin)
    if credentials.is_locked(key):
        logger.warning("The root user is locked out. To unlock it, start `anvil server` with MINIO_API_ROOT_ACCESS=on")
    elif not (key.enabled and key.app.enabled and key.app.tenant.enabled and user.is_active and user.is_superuser):
        logger.warning(
            "The root user is disabled or demoted, and a restart does not undo that. To get back in, set a new "
            "ROOT_PASSWORD, and run `anvil admin credentials enable`. Another super admin, such as one from "
            "`anvil admin users create`, can activate the console account"
        )
    return True


def _record_accounts(state: DeploymentState, key: Credential, user: AdminUser, origin: AuditOrigin) -> None:
    before = {"credential_id": state.root_credential_id, "user_id": state.root_user_id} if state.root_name else None
    if (after := {"credential_id": key.pk, "user_id": user.pk}) != before:
        audit.record(origin, "root_user.set", key.access_key, before=before, after=after)
    if user.pk != state.root_user_id:
        DeploymentState.store(root_user_id=user.pk, root_user_is_locked=False)
    DeploymentState.store(root_name=key.access_key, root_credential_id=key.pk, root_key_is_ahead=False)


def _holder(name: str) -> revoked_secrets.SecretHolder:
    return revoked_secrets.key_holder(name, f"{DEFAULT_TENANT}/{DEFAULT_APP}")


def _revocations(password: str) -> QuerySet[RevokedSecret]:
    return revoked_secrets.find(password).filter(owner=f"{DEFAULT_TENANT}/{DEFAULT_APP}")


def _is_disabled(key: Credential) -> bool:
    """Return whether an administrator has disabled the key."""
    return not (key.enabled or credentials.is_locked(key))


def _is_withdrawn(key: Credential, user: AdminUser | None, successor: str, key_ring: KeyRing) -> bool:
    """Return whether `successor` replaces a secret that an administrator has ended for the key or the console."""
    secret = credentials.decrypt_secret(key, key_ring=key_ring)
    if secret == successor:
        return False
    return _is_disabled(key) or not (DeploymentState.load().root_key_is_ahead or (user and user.check_password(secret)))


def _complete_revocations(name: str, password: str) -> None:
    """Record the password as revoked if a version up to 0.3.0, which kept no fingerprint, may have revoked it."""
    holder = _holder(name)
    if revocations := revoked_secrets.unidentified().filter(subject=holder.subject, was_root_password=True):
        revoked_secrets.attribute(holder, [each.audit_entry_id for each in revocations], password)


def _root_app(origin: AuditOrigin) -> App:
    tenant = Tenant.objects.filter(name=DEFAULT_TENANT).first() or tenants.create(
        DEFAULT_TENANT, origin=origin, inherits=True
    )
    app = tenant.apps.filter(name=DEFAULT_APP).first()
    if app is None:
        app = apps.insert(tenant, DEFAULT_APP, origin=origin)
        grants.grant(app, action="*", resource="*", origin=origin)
    return app


def _set_key(name: str, password: str, key_ring: KeyRing, origin: AuditOrigin, *, revokes: bool) -> Credential:
    app = _root_app(origin)
    key = Credential.objects.filter(access_key=name).first()
    if key is None:
        return credentials.issue(app, key_ring=key_ring, origin=origin, access_key=name, secret_key=password).credential
    if key.app_id != app.pk or key.service_account:
        owner = f"a service account of {key.app}" if key.service_account else f"the app {key.app}"
        reason = f"{owner} already has this access key. Choose another name, or delete that key."
        raise InvalidArgument("ROOT_USER", name, reason)
    if not credentials.has_secret(key, password, key_ring=key_ring):
        credentials.reset_secret(key, key_ring=key_ring, origin=origin, secret_key=password, revokes=revokes)
    return key


def _set_console_user(
    name: str,
    password: str,
    previous: AdminUser | None,
    initial_password: str | None,
    origin: AuditOrigin,
    *,
    password_hash: str | None,
) -> AdminUser:
    """Set the name and password without the console's password rules, which reject passwords that MinIO accepts."""
    user = AdminUser.objects.filter(username=name).first() or previous
    if user is None:
        user = AdminUser(username=name, role=Role.SUPER_ADMIN, password=password_hash or make_password(password))
        return admin_users.insert(user, origin=origin)
    is_current = user.username == name and user.check_password(password)
    if user != previous:
        is_proven = is_current or (initial_password is not None and user.check_password(initial_password))
        if not (is_proven and user.is_superuser and user.is_active):
            reason = (
                "another console user has this name. Choose another name. To make an active super admin the root "
                "user, start once with that account's current password."
            )
            raise InvalidArgument("ROOT_USER", name, reason)
        if previous is not None:
            admin_users.delete(previous, origin=origin)
    if not is_current:
        user = admin_users.lock(user)  # The stored hash depends on whether the user has a second factor by now.
        if user.username != name:  # Renaming the account keeps its second factor.
            audit.record(origin, "user.update", name, before={"username": user.username}, after={"username": name})
        user.username = name
        user.set_password(password)  # The new hash ends the account's sessions and revokes its REST token.
        user.save(update_fields=["username", "password"])
        audit.record(origin, "user.set_password", name)
    return user
