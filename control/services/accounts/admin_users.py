"""Creates, updates and deletes console and REST API users. The last active super admin cannot be removed."""

from __future__ import annotations

import re
import secrets
from types import EllipsisType
from typing import Any, NoReturn

from django.contrib.auth.password_validation import validate_password
from django.core.exceptions import ValidationError
from django.db import IntegrityError, models, transaction
from django.db.models.functions import Greatest

from control.models import AdminUser, App, DeploymentState, Role, Tenant
from control.models.admin_user import TENANT_ROLES
from control.services import audit
from control.services.accounts import apps, external_identities
from control.services.accounts.root_key import disable_root_key, record_password_change
from control.services.constraints import violated_constraint
from control.services.invalidations import InvalidationKind, publish_invalidation
from control.services.names import reuse
from control.services.origin import AuditOrigin
from dataplane.access.policy.former_names import HeldName, NameKind
from dataplane.access.policy.principals import ROOT_APP
from dataplane.errors import AlreadyExists, InvalidArgument, NoSuchResource

_AUDITED = ("username", "email", "role", "is_active")
_AUDITED_IF_SET = ("issuer", "subject", "provider_groups", "suspended")
_MAX_APP_NAME = 54
"""The maximum length of a member's app name before a suffix is added."""


def create(
    username: str, *, password: str, role: Role, origin: AuditOrigin, email: str = "", tenant: Tenant | None = None
) -> AdminUser:
    """Create a console user. `tenant` is required for a tenant admin or member, and not allowed for other roles."""
    user = AdminUser(username=username, email=email, role=role, tenant=tenant)
    _validate_fields(user)
    namesakes = list(AdminUser.objects.filter(username__iexact=user.username).values_list("username", flat=True))
    if namesakes and user.username not in namesakes:
        reason = f"it differs from the user {namesakes[0]} only in case. Choose another name."
        raise InvalidArgument("username", username, reason)
    _validate_password(password, user)
    user.set_password(password)
    return insert(user, origin=origin)


def insert(user: AdminUser, *, origin: AuditOrigin) -> AdminUser:
    """Validate and save a new account. A member also gets an app without permissions."""
    _validate_fields(user)
    try:
        with transaction.atomic():
            if AdminUser.objects.filter(username=user.username).exists():
                raise AlreadyExists("user", user.username)
            _ensure_app(user, origin)
            user.save()
            audit.record(origin, "user.create", user.username, tenant=user.tenant_name, after=_snapshot(user))
    except IntegrityError as error:
        if "username" in (violated_constraint(error) or ""):
            raise AlreadyExists("user", user.username) from error
        raise
    return user


def update(
    user: AdminUser,
    *,
    origin: AuditOrigin,
    role: Role | None = None,
    email: str | None = None,
    is_active: bool | None = None,
    tenant: Tenant | EllipsisType | None = ...,
    provider_groups: list[str] | None = None,
    protects_last_admin: bool = True,
) -> AdminUser:
    """Update the given fields of a user.

    For roles other than tenant admin and member, the tenant is cleared, and passing one is an error.
    """
    with transaction.atomic():
        row, is_last = _locked(user)
        before = _snapshot(row)
        if role is not None:
            row.role = role
        if tenant is not ...:
            row.tenant = tenant
        elif row.role not in TENANT_ROLES:
            row.tenant = None
        if email is not None:
            row.email = email
        if is_active is not None:
            row.is_active, row.suspended = is_active, False
        if provider_groups is not None:
            row.provider_groups = provider_groups
        if is_last and protects_last_admin and not _is_active_super_admin(row):
            _raise_last_admin(row)
        _validate_fields(row)
        after = _snapshot(row)
        if after != before:
            _ensure_app(row, origin)
            row.save()
            if (app := own_app(row)) is not None:
                if row.is_active != before["is_active"]:
                    row.app = apps.set_enabled(app, enabled=row.is_active, origin=origin)
                publish_invalidation(InvalidationKind.APP, app.pk)  # Its group access may have changed.
            if before["is_active"] and not row.is_active:
                disable_root_key(row, origin=origin)
            if is_active is False and row.is_external:
                external_identities.revoke_sessions(row.issuer, row.subject)
            audit.record(origin, "user.update", row.username, tenant=row.tenant_name, before=before, after=after)
    return row


def suspend(user: AdminUser, *, origin: AuditOrigin) -> None:
    """Deactivate a person whom the provider no longer admits, even the last super admin, and revoke their sessions."""
    with transaction.atomic():
        row, _ = _locked(user)
        if not row.is_active:
            return
        before, app = _snapshot(row), own_app(row)
        # Lifting a suspension enables the app, which must not undo an administrator's decision to disable it.
        row.is_active, row.suspended = False, app is None or app.enabled
        row.provider_groups, row.generation = [], row.generation + 1
        if row.role == Role.SUPER_ADMIN:
            row.role = Role.READ_ONLY_VIEWER
        if app is not None:
            apps.set_enabled(app, enabled=False, origin=origin)
        row.save()
        external_identities.revoke_sessions(row.issuer, row.subject)
        after = _snapshot(row)
        entry = audit.record(origin, "user.suspend", row.username, tenant=row.tenant_name, before=before, after=after)
        AdminUser.objects.filter(pk=row.pk).update(suspended_at=entry.created_at, suspension_number=entry.pk)
        DeploymentState.store(last_suspension=Greatest("last_suspension", entry.pk))


def lock(user: AdminUser) -> AdminUser:
    """Return the user's current row, locked until the transaction ends."""
    return _locked(user)[0]


def set_password(user: AdminUser, *, password: str, origin: AuditOrigin) -> AdminUser:
    """Change a user's password, which invalidates their sessions and REST token."""
    with transaction.atomic():
        row, _ = _locked(user)
        if row.issuer:
            raise InvalidArgument("user", row.username, f"it has no password, because it signs in with {row.issuer}.")
        _validate_password(password, row)
        row.set_password(password)
        row.save(update_fields=["password"])
        record_password_change(row)
        audit.record(origin, "user.set_password", row.username, tenant=row.tenant_name)
    return row


def delete(user: AdminUser, *, origin: AuditOrigin) -> None:
    """Delete a user. A person's app is deleted too, with its permissions and access keys."""
    with transaction.atomic():
        row, is_last = _locked(user)
        if is_last:
            _raise_last_admin(row)
        before = _snapshot(row)
        disable_root_key(row, origin=origin)
        record_password_change(row)
        row.delete()
        if row.is_external:
            external_identities.revoke_sessions(row.issuer, row.subject, keep_grant=False)
        audit.record(origin, "user.delete", user.username, tenant=user.tenant_name, before=before)
        if (app := own_app(row)) is not None:
            apps.delete(app, origin=origin)


def own_app(user: AdminUser) -> App | None:
    """Return the app that was created for the user. The account of an access key only borrows the key's app."""
    return None if user.credential_id else user.app


def _ensure_app(user: AdminUser, origin: AuditOrigin) -> None:
    """Give a member an app in their tenant, and disable the one that they had in another tenant."""
    if not user.is_member or (user.app is not None and user.app.tenant_id == user.tenant_id):
        return
    assert user.tenant is not None
    if user.app is not None:
        apps.set_enabled(user.app, enabled=False, origin=origin)
    name = re.sub(r"[^A-Za-z0-9_.@+-]+", "-", user.username)[:_MAX_APP_NAME]
    is_taken = name.lower() == ROOT_APP or user.tenant.apps.filter(name__iexact=name).exists()
    is_taken = is_taken or reuse.was_used(HeldName(NameKind.APP, user.tenant.name, name))
    # Policies and relationships match apps by name, so a name that a person chose at a provider is never used as it is.
    if user.issuer or is_taken or name != user.username:
        name = f"{name.strip('-') or 'member'}-{secrets.token_hex(4)}"
    user.app = apps.insert(user.tenant, name, origin=origin)


def _locked(user: AdminUser) -> tuple[AdminUser, bool]:
    """Lock the user's row, and return it and whether the user is the only active super admin.

    All active super admins are locked in a fixed order, so two of them cannot remove each other concurrently.
    """
    wanted = models.Q(pk=user.pk) | models.Q(role=Role.SUPER_ADMIN, is_active=True)
    rows = {row.pk: row for row in AdminUser.objects.select_for_update().filter(wanted).order_by("pk")}
    row = rows.get(user.pk)
    if row is None:
        raise NoSuchResource("user", user.username)
    return row, _is_active_super_admin(row) and len(rows) == 1


def _snapshot(user: AdminUser) -> dict[str, Any]:
    """Return the user's audited fields, including the tenant if there is one."""
    fields = [*_AUDITED, *(name for name in _AUDITED_IF_SET if getattr(user, name))]
    return audit.snapshot(user, *fields) | ({"tenant": user.tenant.name} if user.tenant else {})


def _is_active_super_admin(user: AdminUser) -> bool:
    return user.role == Role.SUPER_ADMIN and user.is_active


def _raise_last_admin(user: AdminUser) -> NoReturn:
    raise InvalidArgument("user", user.username, "the only active super admin; make another one first.")


def _validate_fields(user: AdminUser) -> None:
    if user.credential is not None and not (user.is_member and user.tenant_id == user.credential.app.tenant_id):
        raise InvalidArgument("user", user.username, "the account of an access key is always a Member of its tenant.")
    if user.role in TENANT_ROLES and user.tenant is None:
        raise InvalidArgument("tenant", "", f"the role {user.role} needs one: name the user's tenant.")
    if user.role not in TENANT_ROLES and user.tenant is not None:
        raise InvalidArgument("tenant", user.tenant.name, f"the role {user.role} is for all tenants: name none.")
    try:
        user.clean_fields(exclude=["password"])
    except ValidationError as error:
        field, messages = next(iter(error.message_dict.items()))
        raise InvalidArgument(field, getattr(user, field, ""), " ".join(messages)) from error


def _validate_password(password: str, user: AdminUser) -> None:
    try:
        validate_password(password, user)
    except ValidationError as error:
        raise InvalidArgument("password", "(hidden)", " ".join(error.messages)) from error
