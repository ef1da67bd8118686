"""Issues, enables, disables and deletes credentials, and resets their secrets.

A new secret is returned once in plaintext and is never written to the audit trail or the logs.
"""

from __future__ import annotations

import secrets
from dataclasses import dataclass, field

from django.contrib.auth.hashers import make_password
from django.db import IntegrityError, transaction
from django.db.models.functions import Now

from control.models import AdminUser, App, Credential
from control.services import audit
from control.services.constraints import violated_constraint
from control.services.invalidations import InvalidationKind, publish_invalidation
from control.services.origin import AuditOrigin
from dataplane.access.key_rules import ACCESS_KEY, validate_access_key, validate_secret_key
from dataplane.crypto.keys import KeyRing
from dataplane.errors import AlreadyExists, NoSuchResource, QuotaExceeded

CREDENTIALS_PER_APP_LIMIT = 10
"""The maximum number of credentials per app. Rotation without downtime needs two, and more allow one per host."""

_AUDITED = ("access_key", "enabled", "key_id")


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
) -> IssuedCredential:
    """Add a credential to an app. The keys are generated unless supplied.

    Raises `AlreadyExists` if any tenant has the access key, and `InvalidArgument` for an invalid key.
    """
    access_key = new_access_key() if access_key is None else access_key
    secret_key = new_secret_key() if secret_key is None else secret_key
    validate_access_key(access_key)
    validate_secret_key(secret_key)
    key_id, sealed = key_ring.seal(secret_key.encode(), _context(access_key))
    with transaction.atomic():
        owner = App.objects.select_for_update().select_related("tenant").filter(pk=app.pk).first()
        if owner is None:
            raise NoSuchResource("app", app.name)
        if owner.credentials.count() >= CREDENTIALS_PER_APP_LIMIT:
            raise QuotaExceeded("The number of credentials of an app", CREDENTIALS_PER_APP_LIMIT)
        credential = Credential(app=owner, access_key=access_key, key_id=key_id, sealed_secret=sealed)
        try:
            credential.save()
        except IntegrityError as error:
            if violated_constraint(error) == "credential_access_key_unique":
                raise AlreadyExists(ACCESS_KEY, access_key) from error
            raise
        _record(origin, "credential.create", credential, after=audit.snapshot(credential, *_AUDITED))
        publish_invalidation(InvalidationKind.CREDENTIAL, access_key)
    return IssuedCredential(credential, access_key, secret_key)


def reset_secret(
    credential: Credential, *, key_ring: KeyRing, origin: AuditOrigin, secret_key: str | None = None
) -> IssuedCredential:
    """Replace a credential's secret, keeping its access key. The old secret stops working within a second."""
    secret_key = new_secret_key() if secret_key is None else secret_key
    validate_secret_key(secret_key)
    with transaction.atomic():
        row = _locked(credential)
        before = audit.snapshot(row, *_AUDITED)
        row.key_id, row.sealed_secret = key_ring.seal(secret_key.encode(), _context(row.access_key))
        row.rotated_at = Now()
        row.save(update_fields=["key_id", "sealed_secret", "rotated_at"])
        row.refresh_from_db(fields=["rotated_at"])
        _record(origin, "credential.reset_secret", row, before=before, after=audit.snapshot(row, *_AUDITED))
        publish_invalidation(InvalidationKind.CREDENTIAL, row.access_key)
    return IssuedCredential(row, row.access_key, secret_key)


def set_enabled(credential: Credential, *, enabled: bool, origin: AuditOrigin) -> Credential:
    with transaction.atomic():
        row = _locked(credential)
        if row.enabled != enabled:
            before = audit.snapshot(row, *_AUDITED)
            row.enabled = enabled
            row.save(update_fields=["enabled"])
            # Console sessions are bound to this random value, so enabling the key again does not revive them.
            AdminUser.objects.filter(credential=row).update(password=make_password(None))
            _record(origin, "credential.update", row, before=before, after=audit.snapshot(row, *_AUDITED))
            publish_invalidation(InvalidationKind.CREDENTIAL, row.access_key)
    return row


def delete(credential: Credential, *, origin: AuditOrigin) -> None:
    with transaction.atomic():
        row = _locked(credential)
        _record(origin, "credential.delete", row, before=audit.snapshot(row, *_AUDITED))
        publish_invalidation(InvalidationKind.CREDENTIAL, row.access_key)
        row.delete()


def decrypt_secret(credential: Credential, *, key_ring: KeyRing) -> str:
    """Decrypt a credential's secret for signature verification. Raises `EncryptionKeyMissing` or `DecryptionError`."""
    sealed = bytes(credential.sealed_secret)
    return key_ring.open(credential.key_id, sealed, _context(credential.access_key)).decode()


def _context(access_key: str) -> str:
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


def _record(origin: AuditOrigin, action: str, credential: Credential, **states: dict[str, object]) -> None:
    app = credential.app
    target = f"{app.tenant.name}/{app.name}/{credential.access_key}"
    audit.record(origin, action, target, tenant=app.tenant.name, **states)
