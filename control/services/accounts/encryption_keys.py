"""Manages tenants' named encryption keys and decrypts them for the data plane.

Plaintext keys exist only in the memory of nodes.
"""

from __future__ import annotations

import contextlib
import os
import time
from collections.abc import Iterator, Mapping

from django.db import IntegrityError, transaction

from control.models import EncryptionKey, EncryptionKeyVersion, Promotion, Tenant
from control.naming import is_key_id, validate_key_name
from control.services import audit
from control.services.constraints import violated_constraint
from control.services.invalidations import InvalidationKind, publish_invalidation
from control.services.origin import AuditOrigin
from dataplane.contracts.seals import NamedKey
from dataplane.crypto.keys import KEY_BYTES, KeyRing
from dataplane.crypto.vault import VaultTransit, require_vault
from dataplane.errors import AlreadyExists, InvalidArgument, NoSuchResource, QuotaExceeded, VaultUnavailable

VERSIONS_LIMIT = 1_000
"""The maximum number of versions per key, all of which are held in memory.

Daily rotation reaches it in about three years.
"""
KEYS_PER_TENANT_LIMIT = 10_000

_AUDITED = ("name", "enabled", "vault_key")
IN_VAULT = "(none: the named key is in Vault; upgrade this node)"
"""The `server_key_id` of a version that Vault wraps. Older versions of Anvil quote it when they refuse the key."""
_NUMBERING_EPOCH = 1_600_000_000
_OFFSETS = 500_000


def create(
    tenant: Tenant,
    name: str,
    *,
    key_ring: KeyRing,
    origin: AuditOrigin,
    vault: VaultTransit | None = None,
    vault_key: str | None = None,
) -> EncryptionKey:
    """Create a key with its first version.

    Only operators may choose `vault_key`, because all tenants share the node's access to Vault. Raises `AlreadyExists`,
    `InvalidArgument`, `QuotaExceeded` or `VaultUnavailable`.
    """
    validate_key_name(name)
    _check_vault_key(vault_key, vault)
    key = EncryptionKey(name=name, vault_key=vault_key or "")
    [version] = wrap(key, {"1": os.urandom(KEY_BYTES)}, key_ring, vault)  # The tenant is not locked meanwhile.
    try:
        with transaction.atomic():
            owner = Tenant.objects.select_for_update(no_key=True).filter(pk=tenant.pk).first()
            if owner is None:
                raise NoSuchResource("tenant", tenant.name)
            if EncryptionKey.objects.filter(tenant=owner).count() >= KEYS_PER_TENANT_LIMIT:
                raise QuotaExceeded("The number of encryption keys of a tenant", KEYS_PER_TENANT_LIMIT)
            key.tenant = owner
            key.save()
            version.save()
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


def rotate(
    key: EncryptionKey, *, key_ring: KeyRing, origin: AuditOrigin, vault: VaultTransit | None = None
) -> EncryptionKey:
    """Add a key version for new objects. Objects encrypted with older versions remain readable."""
    with transaction.atomic():
        row = lock(key)
        numbers = [version.number for version in row.versions.all()]
        if len(numbers) >= VERSIONS_LIMIT:
            raise QuotaExceeded("The number of versions of an encryption key", VERSIONS_LIMIT)
        newest = max(numbers)
        [version] = wrap(row, {str(_number_after(newest)): os.urandom(KEY_BYTES)}, key_ring, vault)
        version.save()
        _record(origin, "encryption_key.rotate", row, before={"version": newest}, after={"version": version.number})
    return row


def _number_after(newest: int) -> int:
    """Objects name a version by its number, so skip those that a superseded global database may still issue.

    That may stem from a promotion too, and rotate the key on the same schedule, so each promotion has its own offset.
    """
    if (promotion := Promotion.objects.filter(rejoined_at=None).last()) is None:
        return newest + 1
    return max(newest, int(time.time()) - _NUMBERING_EPOCH) + VERSIONS_LIMIT + promotion.generation % _OFFSETS


def rewrap(
    key: EncryptionKey,
    *,
    key_ring: KeyRing,
    vault: VaultTransit | None,
    origin: AuditOrigin,
    vault_key: str | None = None,
    without_vault: bool = False,
) -> EncryptionKey:
    """Wrap all versions again: with `vault_key`, with the server key if `without_vault` is set, or else as before.

    This is for operators only. It decrypts and then encrypts, because Vault's own rewrap takes no associated data.
    """
    _check_vault_key(vault_key, vault)
    if vault_key and without_vault:
        raise InvalidArgument("Vault key", vault_key, "it cannot be combined with without_vault.")
    with transaction.atomic():
        row = lock(key)
        before = audit.snapshot(row, *_AUDITED)
        stored = find(row.tenant_id, str(row.pk), key_ring=key_ring)
        assert stored is not None
        row.vault_key = "" if without_vault else vault_key or row.vault_key
        for new in wrap(row, plaintext_versions(stored, vault), key_ring, vault):
            row.versions.filter(number=new.number).update(server_key_id=new.server_key_id, sealed_key=new.sealed_key)
        row.save(update_fields=["vault_key"])
        _record(origin, "encryption_key.rewrap", row, before=before, after=audit.snapshot(row, *_AUDITED))
    return row


def set_enabled(key: EncryptionKey, *, enabled: bool, origin: AuditOrigin) -> EncryptionKey:
    """Enable or disable a key on all nodes within a second. Objects cannot be read or written with a disabled key."""
    with transaction.atomic():
        row = lock(key)
        if row.enabled != enabled:
            before = audit.snapshot(row, *_AUDITED)
            row.enabled, row.released_in = enabled, []
            row.save(update_fields=["enabled", "released_in"])
            _record(origin, "encryption_key.update", row, before=before, after=audit.snapshot(row, *_AUDITED))
    return row


def remove(row: EncryptionKey, *, origin: AuditOrigin) -> None:
    """Remove a locked key. This is the last step of `key_deletion.delete`, which checks that nothing needs it."""
    _record(origin, "encryption_key.delete", row, before=audit.snapshot(row, *_AUDITED))
    row.delete()


def find(tenant_id: int, reference: str, *, key_ring: KeyRing) -> NamedKey | None:
    """Return the key with the given ID or name, or None. It is decrypted unless it is kept in Vault.

    Raises `EncryptionKeyMissing` or `DecryptionError`.
    """
    # A single statement reads the key and its versions, so that a concurrent `rewrap` cannot make them disagree.
    found = EncryptionKeyVersion.objects.select_related("key").filter(key__tenant_id=tenant_id).order_by("number")
    rows = list(found.filter(key__id=reference) if is_key_id(reference) else found.filter(key__name=reference))
    if not rows:
        return None
    key = rows[0].key
    if key.vault_key:
        return _wrapped_key(key, rows)
    versions = {
        str(row.number): key_ring.open(row.server_key_id, bytes(row.sealed_key), secret_context(key.pk, row.number))
        for row in rows
    }
    return NamedKey(str(key.pk), key.name, tenant_id, key.enabled, list(versions)[-1], versions)


def find_row(tenant_id: int, reference: str) -> EncryptionKey | None:
    """Return the row of the key with the given ID or name, or None."""
    rows = EncryptionKey.objects.filter(tenant_id=tenant_id)
    return (rows.filter(pk=reference) if is_key_id(reference) else rows.filter(name=reference)).first()


def plaintext_versions(key: NamedKey, vault: VaultTransit | None) -> Mapping[str, bytes]:
    """Return the versions of a key from `find`, unwrapping them in Vault if necessary. Raises `VaultUnavailable`."""
    if not key.vault_key:
        return key.versions
    wrapped = [(ciphertext, secret_context(key.id, number)) for number, ciphertext in key.wrapped_versions.items()]
    return dict(zip(key.wrapped_versions, require_vault(vault).unwrap(key.vault_key, wrapped), strict=True))


def find_vault_problems(vault: VaultTransit | None, *, bucket: str | None = None) -> Iterator[str]:
    """Yield a message for each key that Vault cannot unwrap, or a single message if Vault is unavailable.

    With `bucket`, only the keys of its tenant are tried.
    """
    keys = EncryptionKey.objects.exclude(vault_key="").select_related("tenant")
    for key in keys if bucket is None else keys.filter(tenant__buckets__name=bucket):
        try:
            plaintext_versions(_wrapped_key(key, list(key.versions.order_by("number"))), vault)
        except VaultUnavailable as error:
            if vault is None or error.is_transient:
                yield f"Objects under {key} and any other encryption key in Vault cannot be read yet. {error}"
                return
            yield f"Objects under the encryption key {key} cannot be read yet. {error}"


def _wrapped_key(key: EncryptionKey, rows: list[EncryptionKeyVersion]) -> NamedKey:
    wrapped = {str(row.number): bytes(row.sealed_key).decode("ascii", "replace") for row in rows}
    return NamedKey(str(key.pk), key.name, key.tenant_id, key.enabled, list(wrapped)[-1], {}, key.vault_key, wrapped)


def _check_vault_key(vault_key: str | None, vault: VaultTransit | None) -> None:
    if vault_key == "":  # An unset shell variable must not produce a key that Vault does not protect.
        raise InvalidArgument("Vault key", vault_key, "name a transit key, or omit the argument.")
    if vault_key is not None and vault is None:
        raise InvalidArgument("Vault key", vault_key, "Vault is not configured. Set ANVIL_VAULT_AUTH and VAULT_ADDR.")


def wrap(
    key: EncryptionKey, versions: Mapping[str, bytes], key_ring: KeyRing, vault: VaultTransit | None
) -> list[EncryptionKeyVersion]:
    """Return an unsaved row for each plaintext version."""
    plain = [(secret, secret_context(key.pk, number)) for number, secret in versions.items()]
    if key.vault_key:
        sealed = [(IN_VAULT, text.encode()) for text in require_vault(vault).wrap(key.vault_key, plain)]
    else:
        sealed = [key_ring.seal(secret, context) for secret, context in plain]
    return [
        EncryptionKeyVersion(key=key, number=int(number), server_key_id=server_key_id, sealed_key=sealed_key)
        for number, (server_key_id, sealed_key) in zip(versions, sealed, strict=True)
    ]


def secret_context(key_id: object, number: int | str) -> str:
    """Return the encryption context that binds a key version to its row, so that it cannot be decrypted in another."""
    return f"encryption key:{key_id}/{number}"


def lock(key: EncryptionKey) -> EncryptionKey:
    """Lock and return the key's current row. Raises `NoSuchResource`."""
    row = EncryptionKey.objects.select_for_update(of=("self",)).select_related("tenant").filter(pk=key.pk).first()
    if row is None:
        raise NoSuchResource("encryption key", key.name)
    return row


def _record(origin: AuditOrigin, action: str, key: EncryptionKey, **states: dict[str, object]) -> None:
    audit.record(origin, action, str(key), tenant=key.tenant.name, **states)
    publish_invalidation(InvalidationKind.ENCRYPTION_KEY, key.tenant_id)
