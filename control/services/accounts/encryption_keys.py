"""Manages tenants' named encryption keys and decrypts them for the data plane.

Plaintext keys exist only in the memory of nodes. Deleting a key makes its objects permanently unreadable.
"""

from __future__ import annotations

import contextlib
import os

from django.db import IntegrityError, transaction

from control.models import EncryptionKey, EncryptionKeyVersion, Tenant
from control.naming import is_key_id, validate_key_name
from control.services import audit
from control.services.constraints import violated_constraint
from control.services.invalidations import InvalidationKind, publish_invalidation
from control.services.origin import AuditOrigin
from dataplane.contracts.seals import NamedKey
from dataplane.crypto.keys import KEY_BYTES, KeyRing
from dataplane.errors import AlreadyExists, InUse, NoSuchResource, QuotaExceeded

VERSIONS_LIMIT = 1_000
"""The maximum number of versions per key, all of which are held in memory.

Daily rotation reaches it in about three years.
"""
KEYS_PER_TENANT_LIMIT = 10_000

_AUDITED = ("name", "enabled")


def create(tenant: Tenant, name: str, *, key_ring: KeyRing, origin: AuditOrigin) -> EncryptionKey:
    """Create a key with its first version. Raises `AlreadyExists`, `InvalidArgument` or `QuotaExceeded`."""
    validate_key_name(name)
    try:
        with transaction.atomic():
            owner = Tenant.objects.select_for_update(no_key=True).filter(pk=tenant.pk).first()
            if owner is None:
                raise NoSuchResource("tenant", tenant.name)
            if EncryptionKey.objects.filter(tenant=owner).count() >= KEYS_PER_TENANT_LIMIT:
                raise QuotaExceeded("The number of encryption keys of a tenant", KEYS_PER_TENANT_LIMIT)
            key = EncryptionKey.objects.create(tenant=owner, name=name)
            _add_version(key, 1, key_ring)
            _record(origin, "encryption_key.create", key, after=audit.snapshot(key, *_AUDITED))
    except IntegrityError as error:
        if violated_constraint(error) == "encryption_key_name_unique":
            raise AlreadyExists("encryption key", f"{tenant.name}/{name}") from error
        raise
    return key


def ensure(tenant_id: int, name: str, *, key_ring: KeyRing, origin: AuditOrigin) -> None:
    """Create the key if it does not exist. Raises `InvalidArgument` or `QuotaExceeded`."""
    tenant = Tenant.objects.filter(pk=tenant_id).first()
    if tenant is not None and not EncryptionKey.objects.filter(tenant=tenant, name=name).exists():
        with contextlib.suppress(AlreadyExists):  # A concurrent request may have created the key.
            create(tenant, name, key_ring=key_ring, origin=origin)


def rotate(key: EncryptionKey, *, key_ring: KeyRing, origin: AuditOrigin) -> EncryptionKey:
    """Add a key version for new objects. Objects encrypted with older versions remain readable."""
    with transaction.atomic():
        row = _locked(key)
        numbers = [version.number for version in row.versions.all()]
        if len(numbers) >= VERSIONS_LIMIT:
            raise QuotaExceeded("The number of versions of an encryption key", VERSIONS_LIMIT)
        newest = max(numbers)
        _add_version(row, newest + 1, key_ring)
        _record(origin, "encryption_key.rotate", row, before={"version": newest}, after={"version": newest + 1})
    return row


def set_enabled(key: EncryptionKey, *, enabled: bool, origin: AuditOrigin) -> EncryptionKey:
    """Enable or disable a key on all nodes within a second. Objects cannot be read or written with a disabled key."""
    with transaction.atomic():
        row = _locked(key)
        if row.enabled != enabled:
            before = audit.snapshot(row, *_AUDITED)
            row.enabled = enabled
            row.save(update_fields=["enabled"])
            _record(origin, "encryption_key.update", row, before=before, after=audit.snapshot(row, *_AUDITED))
    return row


def delete(key: EncryptionKey, *, origin: AuditOrigin) -> None:
    """Delete a key, making its objects permanently unreadable. Raises `InUse` unless the key is disabled."""
    with transaction.atomic():
        row = _locked(key)
        if row.enabled:
            raise InUse(
                "encryption key", str(row), "readable objects; disable it first and check that no client needs it"
            )
        _record(origin, "encryption_key.delete", row, before=audit.snapshot(row, *_AUDITED))
        row.delete()


def find(tenant_id: int, reference: str, *, key_ring: KeyRing) -> NamedKey | None:
    """Return the decrypted key with the given ID or name, or None.

    Raises `EncryptionKeyMissing` or `DecryptionError`.
    """
    rows = EncryptionKey.objects.filter(tenant_id=tenant_id)
    key = rows.filter(pk=reference).first() if is_key_id(reference) else rows.filter(name=reference).first()
    if key is None:
        return None
    versions = {
        str(version.number): key_ring.open(version.server_key_id, bytes(version.sealed_key), _context(version))
        for version in key.versions.order_by("number")
    }
    return NamedKey(str(key.pk), key.name, tenant_id, key.enabled, list(versions)[-1], versions)


def _add_version(key: EncryptionKey, number: int, key_ring: KeyRing) -> None:
    version = EncryptionKeyVersion(key=key, number=number)
    version.server_key_id, version.sealed_key = key_ring.seal(os.urandom(KEY_BYTES), _context(version))
    version.save()


def _context(version: EncryptionKeyVersion) -> str:
    """Return the encryption context that binds a key version to its row, so that it cannot be decrypted in another."""
    return f"encryption key:{version.key_id}/{version.number}"


def _locked(key: EncryptionKey) -> EncryptionKey:
    row = EncryptionKey.objects.select_for_update(of=("self",)).select_related("tenant").filter(pk=key.pk).first()
    if row is None:
        raise NoSuchResource("encryption key", key.name)
    return row


def _record(origin: AuditOrigin, action: str, key: EncryptionKey, **states: dict[str, object]) -> None:
    audit.record(origin, action, str(key), tenant=key.tenant.name, **states)
    publish_invalidation(InvalidationKind.ENCRYPTION_KEY, key.tenant_id)
