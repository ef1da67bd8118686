"""Remembers the secrets of keys and webhooks that were deleted or replaced, by salted fingerprints.

A fingerprint does not depend on the server key, so it outlasts a rotation of that key.
"""

from __future__ import annotations

import hashlib
import secrets
from collections.abc import Callable, Iterable
from contextlib import suppress
from typing import Final, NamedTuple

from django.db.models import Exists, OuterRef, QuerySet

from control.deployment import get_deployment_or_none
from control.models import AuditEntry, DeploymentState, RevokedSecret, Successor, UnidentifiedRevocation
from dataplane.crypto.keys import DecryptionError, KeyRing
from dataplane.errors import EncryptionKeyMissing

_FORMAT: Final = "1"
_PASSWORD_ITERATIONS: Final = 100_000
_RANDOM_CHARACTERS: Final = 32
"""A shorter secret may be somebody's password, and gets a slow hash. Generated secrets are longer."""


class SecretHolder(NamedTuple):
    """The `subject` and `owner` of a `RevokedSecret`."""

    subject: str
    owner: str


def key_holder(access_key: str, app_label: str) -> SecretHolder:
    return SecretHolder(f"key:{access_key}", app_label)


def webhook_holder(label: str) -> SecretHolder:
    return SecretHolder(f"webhook:{label}", label)


def record(holder: SecretHolder, entry: AuditEntry, decrypt: Callable[[KeyRing], str], *, successor: str = "") -> None:
    """Remember the secret that an audit entry revokes. One that cannot be decrypted must still be revocable.

    A secret that equals its `successor`, as after a repeated `mc admin user add`, is not revoked.
    """
    UnidentifiedRevocation.objects.filter(subject=holder.subject).update(successor=Successor.NOBODY)
    secret = None
    if (deployment := get_deployment_or_none()) is not None:
        with suppress(EncryptionKeyMissing, DecryptionError):
            secret = decrypt(deployment.key_ring)
    if secret is not None:
        attribute(holder, [entry.pk], None if secret == successor else secret)
        return
    state = DeploymentState.load()
    is_root = holder.subject == key_holder(state.root_name, "").subject and not state.root_key_is_ahead
    UnidentifiedRevocation.objects.create(subject=holder.subject, audit_entry_id=entry.pk, was_root_password=is_root)


def unidentified() -> QuerySet[UnidentifiedRevocation]:
    """Return the revocations whose secret is still unknown, oldest first."""
    settled = RevokedSecret.objects.filter(audit_entry_id=OuterRef("audit_entry_id"), subject=OuterRef("subject"))
    return UnidentifiedRevocation.objects.exclude(Exists(settled)).order_by("audit_entry_id")


def attribute(holder: SecretHolder, entry_ids: Iterable[int], secret: str | None) -> None:
    """Record that the audit entries revoked this secret or, with None, one that is no longer of interest."""
    fingerprint = "" if secret is None else _fingerprint(secret, next(iter(_salts()), secrets.token_hex(16)))
    RevokedSecret.objects.bulk_create(
        RevokedSecret(**holder._asdict(), audit_entry_id=each, fingerprint=fingerprint) for each in entry_ids
    )


def find(secret: str) -> QuerySet[RevokedSecret]:
    """Return the revocations of a secret, whatever had it."""
    return RevokedSecret.objects.filter(fingerprint__in=[_fingerprint(secret, salt) for salt in _salts()])


def _salts() -> set[str]:
    """Return the salts in use, with one index lookup each. Only concurrent first revocations create several."""
    rows = RevokedSecret.objects.order_by("fingerprint").values_list("fingerprint", flat=True)
    salts: set[str] = set()
    after = ""
    while fingerprint := rows.filter(fingerprint__gt=after).first():
        version, salt, _ = fingerprint.split("$")
        # In most collations, "g" follows every hexadecimal digest.
        after = fingerprint if salt in salts else f"{version}${salt}$g"
        salts.add(salt)
    return salts


def _fingerprint(secret: str, salt: str) -> str:
    iterations = 1 if len(secret) >= _RANDOM_CHARACTERS else _PASSWORD_ITERATIONS
    digest = hashlib.pbkdf2_hmac("sha256", secret.encode(errors="surrogatepass"), salt.encode(), iterations)
    return f"{_FORMAT}${salt}${digest.hex()}"
