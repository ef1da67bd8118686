"""Lists the credentials that a person holds, and ends all of them in one transaction."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta
from typing import Final

from django.contrib.auth import HASH_SESSION_KEY, SESSION_KEY
from django.contrib.sessions.models import Session
from django.db import transaction
from django.db.models import Q, QuerySet
from django.utils import timezone
from rest_framework.authtoken.models import Token

from control.models import AdminUser, AuditEntry, BucketDocument, Credential
from control.services import audit
from control.services.accounts import admin_users, apps, credentials, external_identities
from control.services.accounts.console_sessions import SessionStore
from control.services.accounts.root_key import disable_root_key, root_key_of
from control.services.origin import AuditOrigin
from dataplane.access.mandates import MandateKind, read_mandate
from dataplane.contracts.buckets import DocumentKind
from dataplane.errors import InvalidArgument
from dataplane.replication.rules import read_replication

_MAX_LINK_LIFETIME: Final = timedelta(days=7)


def end_access(user: AdminUser, *, origin: AuditOrigin, disable_created_keys: bool = False) -> AdminUser:
    """Deactivate a person and revoke their credentials. Activating the account again restores none of those."""
    if user.credential is not None:
        advice = f"this is the account of an access key. Disable or delete the key {user.credential} instead."
        raise InvalidArgument("user", user.username, advice)
    with transaction.atomic():
        row = admin_users.update(user, is_active=False, origin=origin)
        row.generation += 1
        row.save(update_fields=["generation"])
        Token.objects.filter(user=row).delete()
        if row.app is not None:
            apps.set_enabled(row.app, enabled=False, origin=origin)
            for key in row.app.credentials.all():
                credentials.delete(key, origin=origin)
        disable_root_key(row, origin=origin)
        for key in created_keys(row) if disable_created_keys else ():
            credentials.set_enabled(key, enabled=False, origin=origin)
        if row.is_external:
            external_identities.revoke_sessions(row.issuer, row.subject, keep_grant=False)
        audit.record(origin, "user.end_access", row.username, tenant=row.tenant_name)
    return row


def own_keys(user: AdminUser) -> list[Credential]:
    """Return the access keys and service accounts of the person's app, and the root user's key."""
    root_key = root_key_of(user)
    return [*(user.app.credentials.all() if user.app else ()), *([root_key] if root_key else ())]


def created_keys(user: AdminUser) -> list[Credential]:
    """Return the enabled keys of other apps whose current secret the person has seen.

    They include the keys of a locked root user, which work again when it is unlocked.
    """
    seen = Credential.objects.select_related("app__tenant").filter(_done_by(user, "secret_set_by", "rotated_at"))
    return [key for key in seen if key.app_id != user.app_id and (key.enabled or credentials.is_locked(key))]


def created_accounts(user: AdminUser) -> list[AdminUser]:
    """Return the other active local accounts whose password the person has set at some time."""
    names = _actions_of(user, "user.create", "user.set_password").values("target")
    return list(AdminUser.objects.filter(username__in=names, issuer="", is_active=True).exclude(pk=user.pk))


def console_sessions(user: AdminUser) -> list[datetime]:
    """Return the expiry times of the person's console sessions. Django does not index sessions by user."""
    expected = {SESSION_KEY: str(user.pk), HASH_SESSION_KEY: user.get_session_auth_hash()}
    rows = Session.objects.filter(expire_date__gt=timezone.now()).order_by("expire_date")
    return [row.expire_date for row in rows if expected.items() <= SessionStore().decode(row.session_data).items()]


def issued_credentials(user: AdminUser) -> list[tuple[AuditEntry, datetime]]:
    """Return the audit entries of unexpired share links and temporary credentials, each with its expiry time."""
    now = timezone.now()
    entries = _actions_of(user, "object.share", "object.presign", "user.issue_credentials")
    recent = entries.filter(created_at__gt=max(now - _MAX_LINK_LIFETIME, _revoked_at(user)))
    found = ((entry, entry.created_at + timedelta(seconds=(entry.after or {}).get("seconds", 0))) for entry in recent)
    return [(entry, expires) for entry, expires in found if expires > now]


def sts_sessions(user: AdminUser) -> QuerySet[AuditEntry]:
    """Return the audit entries of the unexpired sessions that the person got with their keys or from their provider."""
    entries = _actions_of(user, "auth.sts")
    if user.is_external:
        entries |= AuditEntry.objects.filter(action="auth.sts", after__issuer=user.issuer, after__subject=user.subject)
    return entries.filter(created_at__gt=_revoked_at(user), after__expires_at__gt=timezone.now().isoformat())


def replicated_buckets(user: AdminUser) -> list[str]:
    """Return the buckets whose replication the person configured: in the console, with their app or with a role."""
    identity, names = external_identities.find(user.issuer, user.subject), []
    for name, text in BucketDocument.objects.filter(kind=DocumentKind.REPLICATION).values_list("bucket__name", "text"):
        config = read_replication(text)
        if config is None or config.mandate is None:
            continue
        mandate = read_mandate(config.mandate)
        is_own = mandate.mandator is MandateKind.APP and mandate.identity_id == user.app_id
        if mandate.session is not None:
            source = mandate.session.source
            is_own |= source.app_id == user.app_id or bool(identity and source.person.startswith(identity.digest))
        if is_own or mandate.administrator_id == user.pk:
            names.append(name)
    return names


def _revoked_at(user: AdminUser) -> datetime:
    entry = AuditEntry.objects.filter(action__in=("user.end_access", "user.suspend"), target=user.username).first()
    return entry.created_at if entry else datetime.fromtimestamp(0, UTC)


def _actions_of(user: AdminUser, *actions: str) -> QuerySet[AuditEntry]:
    return AuditEntry.objects.filter(_done_by(user, "actor", "created_at"), action__in=actions)


def _done_by(user: AdminUser, actor: str, time: str) -> Q:
    """Select by these columns what the person or their app did, but not what an earlier owner of the name did."""
    found = Q((actor, f"user:{user.username}"), (f"{time}__gte", user.date_joined))
    if (app := user.app) is not None:
        by_app = Q((actor, f"app:{app}")) | Q((f"{actor}__startswith", f"app:{app}/"))
        found |= by_app & Q((f"{time}__gte", app.created_at))
    if (root_key := root_key_of(user)) is not None:
        found |= Q((actor, f"app:{root_key.app}"))
    return found
