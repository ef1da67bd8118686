"""Manages the keys and checksums of sealed objects, which are those encrypted with SSE-C or SSE-KMS.

See `dataplane.crypto.object_keys` for what is encrypted, and how.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace

from dataplane.contracts.buckets import BucketRecord
from dataplane.contracts.checksums import SEALED_VALUE
from dataplane.contracts.guards import import_of
from dataplane.contracts.objects import NewVersion, ObjectVersion, PartRecord, WriteConditions
from dataplane.contracts.seals import CustomerKey, NamedKey, ObjectSeal, SealKind
from dataplane.crypto.keys import DecryptionError, KeyRing
from dataplane.crypto.object_keys import ObjectCipher, ObjectKeyRing, WrongWrappingKey, customer_ring
from dataplane.errors import CustomerKeyNeeded, NamedKeyMissing, ObjectDamaged, WrongCustomerKey
from dataplane.objects.checksums import multipart_checksum

WrappingKey = CustomerKey | NamedKey
"""The key that wraps an object's encryption key: a customer key (SSE-C) or a named key (SSE-KMS)."""


def require_object_key(seal: ObjectSeal, key: str) -> ObjectCipher:
    """Return the encryption key of the object `key`. Raises `CustomerKeyNeeded` if it is still wrapped."""
    if not seal.object_key:
        raise CustomerKeyNeeded(key)
    return ObjectCipher(seal.object_key)


def kept_etag(conditions: WriteConditions, seal: ObjectSeal | None) -> str:
    """Return the ETag that an import keeps, or "". Other ETags are digests that clients verify, and are never set."""
    imported = import_of(conditions)
    return imported.etag if imported is not None and seal is not None else ""


def shares_bytes(source: ObjectVersion, seal: ObjectSeal | None) -> bool:
    """Return whether a copy with this seal can share its source's data, which requires the same object key or none."""
    if source.seal is None or seal is None:
        return source.seal is seal
    return source.seal.object_key == seal.object_key


def is_unencrypted(source: ObjectVersion) -> bool:
    """Return whether any of the version's data was written without encryption at rest."""
    if (body := source.inline or source.packed) is not None:
        return body.encryption is None
    blobs = [source.blob] if source.blob is not None else [part.blob for part in source.parts]
    return any(blob.encryption is None for blob in blobs)


def encrypt_checksums(new: NewVersion) -> NewVersion:
    """Return an SSE-C or SSE-KMS version with its checksums encrypted for storage, so that they reveal nothing."""
    if new.attributes.seal is None:
        return new
    key = require_object_key(new.attributes.seal, new.key)
    parts = tuple(replace(part, checksum=key.hide(part.checksum)) for part in new.parts)
    return replace(new, checksum=key.hide(new.checksum), parts=parts)


def decrypt_part_checksums(parts: Iterable[PartRecord], seal: ObjectSeal | None) -> tuple[PartRecord, ...]:
    """Return the parts with their checksums decrypted by the opened `seal`, or unchanged if it is None."""
    if seal is None:
        return tuple(parts)
    key = ObjectCipher(seal.object_key)
    return tuple(replace(part, checksum=key.show(part.checksum)) for part in parts)


class SealService:
    """Creates and opens the seals that hold wrapped object keys. Each process has one instance."""

    def __init__(self, keys: ObjectKeyRing) -> None:
        self._keys = keys

    def make(
        self, holder: WrappingKey, bucket: BucketRecord, key: str, *, context: str = "", like: ObjectSeal | None = None
    ) -> ObjectSeal:
        """Create the seal (encryption metadata) of a new SSE-C or SSE-KMS object.

        To share another object's data and key, pass its opened seal as `like`. For SSE-KMS, the caller must set the
        remaining fields: `kind`, `holder_key` and `bucket_key`.
        """
        object_key = b"" if like is None else like.object_key
        kind = SealKind.CUSTOMER if isinstance(holder, CustomerKey) else SealKind.KMS
        seal = self._keys.seal(kind, _ring(holder), _object_path(bucket.id, key), context=context, key=object_key)
        return replace(seal, customer_key_md5=_md5(holder))

    def open(self, seal: ObjectSeal, holder: WrappingKey, bucket_id: int, key: str) -> ObjectSeal:
        """Return the seal with its object key unwrapped.

        Raises `WrongCustomerKey`, `ObjectDamaged` or `EncryptionKeyMissing`.
        """
        try:
            opened = self._keys.open(seal, _ring(holder, seal.holder_key_version), _object_path(bucket_id, key))
        except (WrongWrappingKey, DecryptionError) as error:
            if isinstance(error, WrongWrappingKey) and isinstance(holder, CustomerKey):
                raise WrongCustomerKey(key) from error
            raise ObjectDamaged(f"in the row of {key!r}", 0, 1) from error
        return replace(opened, customer_key_md5=_md5(holder))

    def unlock(self, version: ObjectVersion, holder: WrappingKey) -> ObjectVersion:
        """Return the version with its object key and checksums decrypted. Raises the same errors as `open`."""
        if version.seal is None:
            raise ValueError(f"the version of {version.key!r} is not sealed")
        seal = self.open(version.seal, holder, version.bucket_id, version.key)
        checksum, parts = version.checksum, decrypt_part_checksums(version.parts, seal)
        if checksum is not None and checksum.value == SEALED_VALUE:
            checksum = multipart_checksum(checksum.algorithm, checksum.type, parts) if parts else None
        else:
            checksum = ObjectCipher(seal.object_key).show(checksum)
        return replace(version, seal=seal, checksum=checksum, parts=parts)


def _ring(holder: WrappingKey, version: str = "") -> KeyRing:
    """Return a key ring with only the required key version, since years of rotation can produce many."""
    if isinstance(holder, CustomerKey):
        return customer_ring(holder.key)
    version = version or holder.current
    if version not in holder.versions:
        raise NamedKeyMissing(f"{holder.name}, version {version}")
    return KeyRing(version, {version: holder.versions[version]})


def _md5(holder: WrappingKey) -> str:
    return holder.md5 if isinstance(holder, CustomerKey) else ""


def _object_path(bucket_id: int, key: str) -> str:
    return f"{bucket_id}/{key}"
