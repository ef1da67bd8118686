"""Creates, updates and deletes console and REST API users. The last active super admin cannot be removed."""

from __future__ import annotations

from types import EllipsisType
from typing import Any, NoReturn

from django.contrib.auth.password_validation import validate_password
from django.core.exceptions import ValidationError
from django.db import IntegrityError, models, transaction

from control.models import AdminUser, Role, Tenant
from control.services import audit
from control.services.constraints import violated_constraint
from control.services.origin import AuditOrigin
from dataplane.errors import AlreadyExists, InvalidArgument, NoSuchResource

_AUDITED = ("username", "email", "role", "is_active")


def create(
    username: str, *, password: str, role: Role, origin: AuditOrigin, email: str = "", tenant: Tenant | None = None
) -> AdminUser:
    """Create a console user. `tenant` is required for a tenant admin and not allowed for other roles."""
    user = AdminUser(username=username, email=email, role=role, tenant=tenant)
    _validate_password(password, user)
    user.set_password(password)
    _validate_fields(user)
    try:
        with transaction.atomic():
            user.save()
            audit.record(origin, "user.create", username, after=_snapshot(user))
    except IntegrityError as error:
        if "username" in (violated_constraint(error) or ""):
            raise AlreadyExists("user", username) from error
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
) -> AdminUser:
    """Update the given fields of a user.

    For roles other than tenant admin, the tenant is cleared, and passing one is an error.
    """
    with transaction.atomic():
        row, is_last = _locked(user)
        before = _snapshot(row)
        if role is not None:
            row.role = role
        if tenant is not ...:
            row.tenant = tenant
        elif row.role != Role.TENANT_ADMIN:
            row.tenant = None
        if email is not None:
            row.email = email
        if is_active is not None:
            row.is_active = is_active
        if is_last and not _is_active_super_admin(row):
            _raise_last_admin(row)
        _validate_fields(row)
        after = _snapshot(row)
        if after != before:
            row.save()
            audit.record(origin, "user.update", row.username, before=before, after=after)
    return row


def set_password(user: AdminUser, *, password: str, origin: AuditOrigin) -> AdminUser:
    """Change a user's password, which invalidates their sessions and REST token."""
    with transaction.atomic():
        row, _ = _locked(user)
        _validate_password(password, row)
        row.set_password(password)
        row.save(update_fields=["password"])
        audit.record(origin, "user.set_password", row.username)
    return row


def delete(user: AdminUser, *, origin: AuditOrigin) -> None:
    with transaction.atomic():
        row, is_last = _locked(user)
        if is_last:
            _raise_last_admin(row)
        before = _snapshot(row)
        row.delete()
        audit.record(origin, "user.delete", user.username, before=before)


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
    return audit.snapshot(user, *_AUDITED) | ({"tenant": user.tenant.name} if user.tenant else {})


def _is_active_super_admin(user: AdminUser) -> bool:
    return user.role == Role.SUPER_ADMIN and user.is_active


def _raise_last_admin(user: AdminUser) -> NoReturn:
    raise InvalidArgument("user", user.username, "the only active super admin; make another one first.")


def _validate_fields(user: AdminUser) -> None:
    if user.role == Role.TENANT_ADMIN and user.tenant is None:
        raise InvalidArgument("tenant", "", f"the role {user.role} needs one: name the tenant to look after.")
    if user.role != Role.TENANT_ADMIN and user.tenant is not None:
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
