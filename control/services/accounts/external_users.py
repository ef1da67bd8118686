"""Creates and updates the accounts of those who sign in through an identity provider or with an access key.

These accounts have an `issuer` and no password. Pass a returned user to `django.contrib.auth.login`; no other session
state is needed. Members are not `is_staff`, so a sign-in form must check `AdminUser.can_sign_in` instead.
"""

from __future__ import annotations

import re
import secrets
import unicodedata
from collections.abc import Collection
from dataclasses import dataclass
from typing import Final

from django.core.exceptions import ValidationError
from django.core.validators import validate_email
from django.db import connection, transaction

from control.models import AdminUser, Credential, DeploymentState, Role, Tenant
from control.services.accounts import admin_users, credentials
from control.services.origin import AuditOrigin
from dataplane.crypto.keys import KeyRing
from dataplane.errors import AccessDenied, InvalidArgument, QuotaExceeded

ACCESS_KEY_ISSUER: Final = "access-key"
MAX_GROUPS: Final = 2_000
_MAX_NAME: Final = 120
"""The maximum length of a user name before a suffix is added to make it unique."""
_MAX_EMAIL: Final = 254
_UNSTORABLE: Final = re.compile(r"[\x00\ud800-\udfff]")


@dataclass(frozen=True, slots=True)
class ExternalPerson:
    """A person whom a provider has authenticated. Only `issuer` and `subject` identify them."""

    issuer: str
    subject: str
    username: str
    email: str
    groups: Collection[str]


def latest_suspension() -> int:
    """Return the number of the latest suspension of any account, or 0.

    Read it before asking a provider, when the person may still be unknown. Unlike a time, it is free of clock skew.
    """
    return DeploymentState.load().last_suspension


def sync_account(
    person: ExternalPerson,
    *,
    role: Role,
    tenant: Tenant | None,
    origin: AuditOrigin,
    create: bool = True,
    known_suspension: int | None = None,
) -> AdminUser:
    """Create or update the person's account, including the groups through which a member has access to buckets.

    This lifts a suspension, unless it is later than `known_suspension` (see `latest_suspension`). A user name that is
    taken gets a suffix. Raises `AccessDenied` if the account stays disabled or may not be created, and another
    `DomainError` if the provider's values are invalid or the change would demote the last super admin.
    """
    for name, value in (("issuer", person.issuer), ("subject", person.subject)):
        if not value or _UNSTORABLE.search(value):
            raise InvalidArgument(name, value[:64], "the provider must send a non-empty value without NUL characters.")
    groups = sorted({group for group in person.groups if group and not _UNSTORABLE.search(group)})
    if len(groups) > MAX_GROUPS:
        raise QuotaExceeded("The number of a person's groups", MAX_GROUPS)
    email = _valid_email(person.email)
    with transaction.atomic():
        _serialize_sign_ins()
        user = AdminUser.objects.filter(issuer=person.issuer, subject=person.subject).first()
        if user is None:
            if not create:
                raise AccessDenied(f"{person.username} has no account.")
            user = AdminUser(issuer=person.issuer, subject=person.subject, role=role, tenant=tenant)
            user.email, user.provider_groups = email, groups
            _insert(user, person.username, origin)
        elif (user := admin_users.lock(user)).is_active or user.suspended:
            if user.suspended and known_suspension is not None and user.suspension_number > known_suspension:
                raise AccessDenied(f"The account {user.username!r} was suspended in the meantime. Sign in again.")
            user = admin_users.update(
                user, role=role, tenant=tenant, email=email, provider_groups=groups, is_active=True, origin=origin
            )
    if not user.can_sign_in:
        raise AccessDenied(f"The account {user.username!r} or its tenant is disabled. Ask an administrator.")
    return user


def end_access(person: ExternalPerson, *, origin: AuditOrigin) -> None:
    """Suspend the account of a person who no longer qualifies for any role, if they have one."""
    active = AdminUser.objects.exclude(issuer="").filter(is_active=True)
    if (user := active.filter(issuer=person.issuer, subject=person.subject).first()) is not None:
        admin_users.suspend(user, origin=origin)


def member_for_access_key(
    access_key: str, secret_key: str, *, key_ring: KeyRing, origin: AuditOrigin
) -> AdminUser | None:
    """Return the member that acts as the key's app, or None if the key is unknown, disabled or has another secret.

    Each key has an account of its own, whose sessions end when the key is disabled, reset or deleted.
    """
    if _UNSTORABLE.search(access_key + secret_key):
        return None
    usable = Credential.objects.filter(enabled=True, app__enabled=True, app__tenant__enabled=True)
    with transaction.atomic():
        credential = usable.select_for_update(of=("self",)).filter(access_key=access_key).first()
        if credential is None or not credential.is_usable:
            return None
        if not credentials.has_secret(credential, secret_key, key_ring=key_ring):
            return None
        local = AdminUser.objects.filter(username=access_key, issuer="").first()
        if local is not None:
            # The root user's name and password are also an access key and its secret. A mismatch must fail, or the
            # owner of a key with a chosen name and secret could guess passwords without the limit on failed sign-ins.
            return local if local.check_password(secret_key) else None
        user = AdminUser.objects.select_related("credential").filter(credential=credential).first()
        if user is None:
            _serialize_sign_ins()
            app = credential.app
            user = AdminUser(issuer=ACCESS_KEY_ISSUER, subject=access_key, role=Role.MEMBER, tenant=app.tenant)
            user.app, user.credential = app, credential
            _insert(user, f"{app.name}@{app.tenant.name}", origin)
    return user if user.can_sign_in else None


def _serialize_sign_ins() -> None:
    """Take a lock until the transaction ends, so that concurrent sign-ins cannot create the same account or name."""
    with connection.cursor() as cursor:
        cursor.execute("SELECT pg_advisory_xact_lock(hashtext('anvil external accounts'))")


def _insert(user: AdminUser, preferred_name: str, origin: AuditOrigin) -> None:
    name = re.sub(r"[^\w.@+-]+", "-", unicodedata.normalize("NFKC", preferred_name)).strip("-")[:_MAX_NAME] or "user"
    if AdminUser.objects.filter(username__iexact=name).exists():
        name += "-" + secrets.token_hex(4)  # A tenant could take a predictable name in advance.
    user.username = name
    user.set_unusable_password()
    admin_users.insert(user, origin=origin)


def _valid_email(email: str) -> str:
    """Return the address, or an empty string if it is invalid. It is only displayed, so it must not block a sign-in."""
    try:
        validate_email(email)
    except ValidationError:
        return ""
    return email if len(email) <= _MAX_EMAIL and not _UNSTORABLE.search(email) else ""
