"""Issues, enables, disables and deletes credentials, and resets their secrets.

A new secret is returned once in plaintext and is never written to the audit trail or the logs.
"""

from __future__ import annotations

import copy
import hmac
import secrets
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from django.contrib.auth.hashers import make_password
from django.db import IntegrityError, transaction
from django.db.models.functions import Now
from django.utils import timezone

from control.global_copy.link import LINK
from control.models import AdminUser, App, AuditEntry, Credential, DeploymentState, DisabledBy
from control.models.credential import SERVICE_ACCOUNT_MARKER
from control.services import audit
from control.services.accounts import revoked_secrets
from control.services.constraints import violated_constraint
from control.services.invalidations import InvalidationKind, publish_invalidation
from control.services.origin import AuditOrigin
from dataplane.access.key_rules import ACCESS_KEY, validate_access_key, validate_secret_key
from dataplane.crypto.keys import KeyRing
from dataplane.errors import AlreadyExists, InvalidArgument, NoSuchResource, QuotaExceeded

CREDENTIALS_PER_APP_LIMIT = 10
"""The maximum number of credentials per app. Rotation without downtime needs two, and more allow one per host."""
SERVICE_ACCOUNTS_PER_APP_LIMIT = 1_000

_TEXT_LIMITS = {"name": 64, "description": 1_000}


@dataclass(frozen=True, slots=True)
class IssuedCredential:
    """A credential with its plaintext secret, to be shown once. The access key is also the client ID."""

    credential: Credential
    access_key: str
    secret_key: str = field(repr=False)


def new_access_key() -> str:
    return "app_" + secrets.token_hex(16)


def new_secret_key() -> str:
    """Generate a secret key in hexadecimal, which needs no quoting in shells, URLs or configuration files."""
    return secrets.token_hex(32)


def issue(
    app: App,
    *,
    key_ring: KeyRing,
    origin: AuditOrigin,
    access_key: str | None = None,
    secret_key: str | None = None,
    service_account: Mapping[str, Any] | None = None,
) -> IssuedCredential:
    """Add a credential to an app. The keys are generated unless supplied.

    To create a service account, pass its settings by column name.
    Raises `AlreadyExists` if any tenant has the access key, and `InvalidArgument` for an invalid key.
    """
    access_key = new_access_key() if access_key is None else access_key
    secret_key = new_secret_key() if secret_key is None else secret_key
    validate_access_key(access_key)
    validate_secret_key(secret_key)
    credential = Credential(access_key=access_key, service_account=service_account is not None)
    _apply_settings(credential, service_account or {})
    _set_secret(credential, secret_key, key_ring, origin)
    with transaction.atomic():
        owner = App.objects.select_for_update(of=("self",)).select_related("tenant").filter(pk=app.pk).first()
        if owner is None:
            raise NoSuchResource("app", app.name)
        count = owner.credentials.filter(service_account=credential.service_account).count()
        if credential.service_account and count >= SERVICE_ACCOUNTS_PER_APP_LIMIT:
            raise QuotaExceeded("The number of service accounts of a user", SERVICE_ACCOUNTS_PER_APP_LIMIT)
        if not credential.service_account and count >= CREDENTIALS_PER_APP_LIMIT:
            raise QuotaExceeded("The number of credentials of an app", CREDENTIALS_PER_APP_LIMIT)
        credential.app = owner
        try:
            credential.save()
        except IntegrityError as error:
            if violated_constraint(error) == "credential_access_key_unique":
                raise AlreadyExists(ACCESS_KEY, access_key) from error
            raise
        _record(origin, "credential.create", credential, after=_snapshot(credential))
        publish_invalidation(InvalidationKind.CREDENTIAL, access_key)
    return IssuedCredential(credential, access_key, secret_key)


def reset_secret(
    credential: Credential,
    *,
    key_ring: KeyRing,
    origin: AuditOrigin,
    secret_key: str | None = None,
    revokes: bool = True,
) -> IssuedCredential:
    """Replace a credential's secret, keeping its access key. The old secret stops working within a second.

    If `revokes` is false, a configuration may set the old secret again.
    """
    secret_key = new_secret_key() if secret_key is None else secret_key
    validate_secret_key(secret_key)
    with transaction.atomic():
        row = _locked(credential)
        replaced = copy.copy(row)
        _set_secret(row, secret_key, key_ring, origin)
        row.rotated_at = Now()
        row.save(update_fields=["key_id", "service_key_id", "sealed_secret", "rotated_at", "secret_set_by"])
        row.refresh_from_db(fields=["rotated_at"])
        entry = _record(origin, "credential.reset_secret", row, before=_snapshot(replaced), after=_snapshot(row))
        record_revocation(replaced, entry, successor=secret_key, revokes=revokes)
        if not origin.is_node:
            DeploymentState.objects.filter(root_credential_id=row.pk).update(root_key_is_ahead=True)
        publish_invalidation(InvalidationKind.CREDENTIAL, row.access_key)
    return IssuedCredential(row, row.access_key, secret_key)


def set_enabled(
    credential: Credential, *, enabled: bool, origin: AuditOrigin, cause: DisabledBy = DisabledBy.ADMINISTRATOR
) -> Credential:
    with transaction.atomic():
        row = _locked(credential)
        if row.enabled != enabled:
            before = _snapshot(row)
            row.enabled, row.disabled_by = enabled, cause
            row.save(update_fields=["enabled", "disabled_by"])
            # Console sessions are bound to this random value, so enabling the key again does not revive them.
            AdminUser.objects.filter(credential=row).update(password=make_password(None))
            _record(origin, "credential.update", row, before=before, after=_snapshot(row))
            publish_invalidation(InvalidationKind.CREDENTIAL, row.access_key)
        elif (
            not enabled
            and not origin.is_node
            and (LINK.keep_disabled(row) or row.disabled_by in (DisabledBy.ROOT_LOCK, DisabledBy.PRUNING))
        ):
            # The key now stays disabled when the root user is unlocked, or when a file lists it again.
            row.disabled_by = cause
            row.save(update_fields=["disabled_by"])
            _record(origin, "credential.update", row, before=_snapshot(row), after=_snapshot(row))
    return row


def is_locked(key: Credential) -> bool:
    """Return whether the key is disabled only because the root user is locked out."""
    return not key.enabled and key.disabled_by == DisabledBy.ROOT_LOCK


def update_service_account(credential: Credential, settings: Mapping[str, Any], *, origin: AuditOrigin) -> Credential:
    """Change the settings of a service account, which are given by column name. This takes effect within a second."""
    with transaction.atomic():
        row = _locked(credential)
        if changes := {name: value for name, value in settings.items() if getattr(row, name) != value}:
            before = _snapshot(row)
            _apply_settings(row, changes)
            row.save(update_fields=list(changes))
            _record(origin, "credential.update", row, before=before, after=_snapshot(row))
            publish_invalidation(InvalidationKind.CREDENTIAL, row.access_key)
    return row


def delete(credential: Credential, *, origin: AuditOrigin, revokes: bool = True) -> None:
    """Delete a credential. If `revokes` is false, a configuration may set its secret again."""
    with transaction.atomic():
        row = _locked(credential)
        record_revocation(row, _record(origin, "credential.delete", row, before=_snapshot(row)), revokes=revokes)
        publish_invalidation(InvalidationKind.CREDENTIAL, row.access_key)
        for user in AdminUser.objects.filter(credential=row):  # The account of an access key goes with it.
            before = audit.snapshot(user, "username", "role")
            audit.record(origin, "user.delete", user.username, tenant=user.tenant_name, before=before)
        row.delete()


def record_revocation(credential: Credential, entry: AuditEntry, *, successor: str = "", revokes: bool = True) -> None:
    """Remember the secret that the audit entry revokes, so that no configuration file sets it again."""
    holder = revoked_secrets.key_holder(credential.access_key, str(credential.app))
    if not revokes:
        revoked_secrets.attribute(holder, [entry.pk], None)
    else:
        revoked_secrets.record(
            holder, entry, lambda key_ring: decrypt_secret(credential, key_ring=key_ring), successor=successor
        )


def decrypt_secret(credential: Credential, *, key_ring: KeyRing) -> str:
    """Decrypt a credential's secret for signature verification. Raises `EncryptionKeyMissing` or `DecryptionError`."""
    sealed = bytes(credential.sealed_secret)
    return key_ring.open(credential.server_key_id, sealed, secret_context(credential.access_key)).decode()


def has_secret(credential: Credential, secret_key: str, *, key_ring: KeyRing) -> bool:
    stored = decrypt_secret(credential, key_ring=key_ring)
    return hmac.compare_digest(stored.encode(), secret_key.encode(errors="surrogatepass"))


def _set_secret(row: Credential, secret_key: str, key_ring: KeyRing, origin: AuditOrigin) -> None:
    row.secret_set_by = origin.actor
    row.key_id, row.sealed_secret = key_ring.seal(secret_key.encode(), secret_context(row.access_key))
    if row.service_account:
        row.key_id, row.service_key_id = SERVICE_ACCOUNT_MARKER, row.key_id


def _apply_settings(row: Credential, settings: Mapping[str, Any]) -> None:
    for name, value in settings.items():
        if name in _TEXT_LIMITS and len(value) > _TEXT_LIMITS[name]:
            raise InvalidArgument(name, value[:64], f"use at most {_TEXT_LIMITS[name]} characters.")
        if name == "expires_at" and value is not None and value <= timezone.now():
            raise InvalidArgument("expiration", value.isoformat(), "choose a time in the future.")
        setattr(row, name, value)


def _snapshot(row: Credential) -> dict[str, Any]:
    state = {**audit.snapshot(row, "access_key", "enabled"), "key_id": row.server_key_id}
    if row.service_account:
        state |= audit.snapshot(row, "name", "description", "policy")
        state["expires_at"] = None if row.expires_at is None else row.expires_at.isoformat()
    return state


def secret_context(access_key: str) -> str:
    """Return the encryption context that binds a secret to its row, so that it cannot be decrypted in another."""
    return f"credential:{access_key}"


def _locked(credential: Credential) -> Credential:
    row = (
        Credential.objects.select_for_update(of=("self",))
        .select_related("app__tenant")
        .filter(pk=credential.pk)
        .first()
    )
    if row is None:
        raise NoSuchResource("credential", credential.access_key)
    return row


def _record(origin: AuditOrigin, action: str, credential: Credential, **states: dict[str, object]) -> AuditEntry:
    app = credential.app
    target = f"{app.tenant.name}/{app.name}/{credential.access_key}"
    return audit.record(origin, action, target, tenant=app.tenant.name, **states)
