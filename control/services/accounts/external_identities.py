"""Tracks the people of identity providers, so that their role sessions can be revoked."""

from __future__ import annotations

import hashlib
import json

from django.db import transaction
from django.db.models import F

from control.models import AdminUser, ExternalIdentity
from control.services import audit
from control.services.origin import AuditOrigin
from control.sign_in_config import LDAP_ISSUER, RoleRule
from dataplane.errors import AccessDenied


def ensure(issuer: str, subject: str) -> ExternalIdentity:
    defaults = {"issuer": issuer, "subject": subject}
    return ExternalIdentity.objects.get_or_create(digest=_digest(issuer, subject), defaults=defaults)[0]


def find(issuer: str, subject: str) -> ExternalIdentity | None:
    return ExternalIdentity.objects.filter(digest=_digest(issuer, subject)).first()


def session_stamp(issuer: str, subject: str, *, token_issued_at: int | None = None) -> str:
    """Return the stamp for a new role session.

    Raises `AccessDenied` if an administrator has deactivated the person, or if they are suspended and present a token
    from before the suspension. A later token shows that the provider still knows them, and has their current groups.
    """
    stamp = _stamp(_digest(issuer, subject))  # Read it first, so that a concurrent deactivation invalidates it.
    if subject.isprintable():
        user = AdminUser.objects.filter(issuer=issuer, subject=subject, is_active=False).first()
        if user is not None and not user.suspended:
            raise AccessDenied(f"The account of {user.username} is disabled. Ask an administrator.")
        if (
            user
            and user.suspended_at
            and token_issued_at is not None
            and token_issued_at < user.suspended_at.timestamp()
        ):
            raise AccessDenied(f"The token was issued before {user.username} was suspended. Get a new token.")
    return stamp


def is_current(stamp: str) -> bool:
    return _stamp(stamp.partition(":")[0]) == stamp


def revoke_sessions(issuer: str, subject: str, *, keep_grant: bool = True) -> None:
    """Revoke the person's role sessions, and optionally discard their refresh token."""
    discarded = {} if keep_grant else {"key_id": "", "sealed_grant": None}
    rows = ExternalIdentity.objects.filter(pk=ensure(issuer, subject).pk)
    rows.update(generation=F("generation") + 1, **discarded)


def record_ending(identity: ExternalIdentity, attributes: list[str]) -> None:
    """Add to the LDAP attributes that have ended the person's account."""
    if not set(attributes) <= set(known := identity.ended_by or ()):
        ExternalIdentity.objects.filter(pk=identity.pk).update(ended_by=sorted({*known, *attributes}))


def clear_ending(identity: ExternalIdentity) -> None:
    """Forget these attributes, unless a check has added one since `identity` was read."""
    ExternalIdentity.objects.filter(pk=identity.pk, ended_by=identity.ended_by).update(ended_by=None)


def set_ldap_role(subject: str, rule: RoleRule | None, *, origin: AuditOrigin) -> None:
    """Record the role that LDAP_STS_ROLES gives to a person, and revoke their sessions if they had another.

    The identity stays locked until the caller's transaction ends, even if the role is the same.
    """
    role = f"{rule.tenant}/{rule.role.lower()}" if rule else ""
    row = ensure(LDAP_ISSUER, subject) if role else find(LDAP_ISSUER, subject)
    if row is None:
        return
    with transaction.atomic():
        previous = ExternalIdentity.objects.select_for_update().get(pk=row.pk).ldap_role
        if previous == role:
            return
        ExternalIdentity.objects.filter(pk=row.pk).update(ldap_role=role)
        if previous:
            revoke_sessions(LDAP_ISSUER, subject)
            tenant = previous.partition("/")[0]
            audit.record(origin, "role.revoke_sessions", previous, tenant=tenant, before={"subject": subject})


def ldap_session_stamp(subject: str, rule: RoleRule | None, *, origin: AuditOrigin) -> str:
    """Record the person's role and return the stamp for a session, without letting a revocation come in between."""
    with transaction.atomic():
        set_ldap_role(subject, rule, origin=origin)
        return session_stamp(LDAP_ISSUER, subject)


def _digest(issuer: str, subject: str) -> str:
    return hashlib.sha256(json.dumps([issuer, subject]).encode()).hexdigest()[:32]


def _stamp(digest: str) -> str:
    generation = ExternalIdentity.objects.filter(digest=digest).values_list("generation", flat=True).first()
    return f"{digest}:{generation or 0}"
