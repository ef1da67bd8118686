"""Per-object encryption for SSE-C and SSE-KMS, applied before the server's own encryption.

Each protected object has a random key, stored with the object and wrapped by the holder's key: the customer's key or a
named key. The server's ring encrypts it again, so neither key alone is sufficient, and a wrong key can be distinguished
from a damaged row.

The object's key has two uses:

- It encrypts the plaintext with AES-256-CTR, using a key derived from each blob's ID. The result is then encrypted and
  erasure coded like any other body. The length is unchanged, ranges can be read, and shard maintenance does not need
  the object's key. The server's authenticated layer detects tampering.
- It encrypts checksums and derives ETags from MD5s, since either could confirm a guess of the content. These ETags are
  longer than an MD5, so clients and verification do not mistake them for one. They are deterministic, so it does not
  matter which of two uploads of the same part finishes last.
"""

from __future__ import annotations

import base64
import hmac
import os
from collections.abc import Callable
from dataclasses import replace
from uuid import UUID

from cryptography.hazmat.primitives.ciphers import Cipher
from cryptography.hazmat.primitives.ciphers.algorithms import AES256
from cryptography.hazmat.primitives.ciphers.modes import CTR
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.kdf.hkdf import HKDF

from dataplane.contracts.checksums import SEALED_VALUE, Checksum
from dataplane.contracts.seals import ObjectSeal, SealKind
from dataplane.contracts.storage import Encryption
from dataplane.crypto.keys import KEY_BYTES, DecryptionError, KeyRing

_BODY_PURPOSE = b"anvil/v1/object-body"
_ETAG_PURPOSE = b"anvil/v1/object-etag"
_WRAPPED_OBJECT_KEY = "object key"
_ONLY_KEY = "object"
_BLOCK_BYTES = 16

Transform = Callable[[bytes | memoryview], bytes]


class WrongWrappingKey(ValueError):
    """The customer's key or named key is not the one that wrapped the object's key."""


def customer_ring(key: bytes) -> KeyRing:
    """Return a key ring that contains only a customer's SSE-C key."""
    return KeyRing(_ONLY_KEY, {_ONLY_KEY: key})


class ObjectCipher:
    """A thread-safe cipher for one object's data, ETags and checksums."""

    __slots__ = ("_key", "_ring")

    def __init__(self, key: bytes) -> None:
        self._key = key
        self._ring = KeyRing(_ONLY_KEY, {_ONLY_KEY: key})

    def transform(self, blob_id: UUID | None, offset: int = 0) -> Transform:
        """Return a function that encrypts or decrypts consecutive chunks of a blob, starting at `offset`.

        A `blob_id` of None denotes the inline body, of which an object has at most one.
        """
        salt = None if blob_id is None else blob_id.bytes
        key = HKDF(algorithm=SHA256(), length=KEY_BYTES, salt=salt, info=_BODY_PURPOSE).derive(self._key)
        block, within = divmod(offset, _BLOCK_BYTES)
        context = Cipher(AES256(key), CTR(block.to_bytes(_BLOCK_BYTES, "big"))).encryptor()
        context.update(bytes(within))
        return context.update

    def etag(self, md5_hex: str) -> str:
        return hmac.digest(self._key, _ETAG_PURPOSE + md5_hex.encode(), "sha256").hex()

    def hide(self, checksum: Checksum | None) -> Checksum | None:
        if checksum is None or checksum.sealed:
            return checksum
        _, sealed = self._ring.seal(checksum.value.encode(), checksum.algorithm.value)
        return replace(checksum, value=SEALED_VALUE + base64.b64encode(sealed).decode())

    def show(self, checksum: Checksum | None) -> Checksum | None:
        """Decrypt a checksum if it is encrypted. Raises `DecryptionError`."""
        if checksum is None or not checksum.sealed:
            return checksum
        sealed = base64.b64decode(checksum.value.removeprefix(SEALED_VALUE))
        return replace(checksum, value=self._ring.open(_ONLY_KEY, sealed, checksum.algorithm.value).decode())


class ObjectKeyRing:
    """A helper that wraps and unwraps per-object keys. `ring` is the server's key ring."""

    def __init__(self, ring: KeyRing) -> None:
        self._ring = ring

    def seal(self, kind: SealKind, holder: KeyRing, place: str, *, context: str = "", key: bytes = b"") -> ObjectSeal:
        """Wrap a new object key with `holder` and the server key, and return both its wrapped and plaintext forms.

        Pass `key` to wrap an existing key instead, as for a copy that shares data. `place` identifies the object, and
        the key cannot be unwrapped for any other.
        """
        object_key = key or os.urandom(KEY_BYTES)
        inner = holder.wrap(object_key, _binding(place, context))
        server_key_id, wrapped = self._ring.seal(inner.wrapped_key, _WRAPPED_OBJECT_KEY)
        return ObjectSeal(
            kind, server_key_id, wrapped, holder_key_version=inner.key_id, context=context, object_key=object_key
        )

    def rewrap(self, seal: ObjectSeal) -> ObjectSeal:
        """Return the seal with its outer layer under the current server key. The holder's key is not needed.

        Raises `DecryptionError` or `EncryptionKeyMissing`.
        """
        if seal.server_key_id == self._ring.current_id:
            return seal
        inner = self._ring.open(seal.server_key_id, seal.wrapped_key, _WRAPPED_OBJECT_KEY)
        server_key_id, wrapped = self._ring.seal(inner, _WRAPPED_OBJECT_KEY)
        return replace(seal, server_key_id=server_key_id, wrapped_key=wrapped)

    def open(self, seal: ObjectSeal, holder: KeyRing, place: str) -> ObjectSeal:
        """Return the seal with its object key unwrapped.

        Raises `WrongWrappingKey`, `DecryptionError` or `EncryptionKeyMissing`.
        """
        wrapped = self._ring.open(seal.server_key_id, seal.wrapped_key, _WRAPPED_OBJECT_KEY)
        try:
            key = holder.unwrap(Encryption(seal.holder_key_version, wrapped), _binding(place, seal.context))
        except DecryptionError:
            raise WrongWrappingKey("the given key does not decrypt the object's key") from None
        return replace(seal, object_key=key)


def _binding(object_name: str, context: str) -> bytes:
    return f"{object_name}\0{context}".encode()
