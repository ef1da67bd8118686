"""Encrypts the content that features store in the database: indexed texts, PersonalDB entries and vector metadata.

Each index or group has a random data key in its row, wrapped by the server key. A rotation rewraps only that key.
"""

from __future__ import annotations

import hmac
import os
from collections.abc import Awaitable, Callable
from typing import Final

from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from dataplane.contracts.storage import Encryption
from dataplane.crypto.keys import KEY_BYTES, DecryptionError, KeyRing, open_with_nonce, seal_with_nonce
from dataplane.errors import EncryptionKeyMissing

CONTENT_BINDING: Final = b"anvil/v1/content"
"""The associated data of the wrapped keys. It contains no row ID, because a restore may change those."""


class ContentCipher:
    """AES-256-GCM under one data key. `context` names a value's place, so that it cannot be decrypted in another."""

    def __init__(self, data_key: bytes) -> None:
        self._data_key = data_key
        self._cipher = AESGCM(self.subkey(b"values"))

    def subkey(self, purpose: bytes) -> bytes:
        return hmac.digest(self._data_key, purpose, "sha256")

    def seal(self, plain: bytes, context: str) -> bytes:
        return seal_with_nonce(self._cipher, plain, context.encode())

    def open(self, sealed: bytes, context: str) -> bytes:
        """Raises `DecryptionError`."""
        return open_with_nonce(self._cipher, sealed, context.encode(), f"the stored content of {context!r}")


class ContentKeys:
    """Creates and opens data keys. Without `may_encrypt`, it creates none."""

    def __init__(self, ring: KeyRing | None, may_encrypt: Callable[[], Awaitable[bool]] | None = None) -> None:
        self._ring = ring
        self._may_encrypt = may_encrypt

    async def create(self) -> Encryption | None:
        """Return a new key, or None if encryption is off or some node could not read its results."""
        if self._ring is None or self._may_encrypt is None or not await self._may_encrypt():
            return None
        return self._ring.wrap(os.urandom(KEY_BYTES), CONTENT_BINDING)

    def cipher(self, key: Encryption) -> ContentCipher:
        """Raises `EncryptionKeyMissing` or `DecryptionError`."""
        if self._ring is None:
            raise EncryptionKeyMissing(key.key_id)
        return ContentCipher(self._ring.unwrap(key, CONTENT_BINDING))

    def can_open(self, key: Encryption) -> bool:
        try:
            self.cipher(key)
        except EncryptionKeyMissing, DecryptionError:
            return False
        return True


WITHOUT_KEYS: Final = ContentKeys(None)
"""For callers that neither read nor write encrypted content."""


def stored_key(key_id: str | None, wrapped_key: bytes | memoryview | None) -> Encryption | None:
    """Return the key that the columns `encryption_key_id` and `wrapped_key` hold."""
    return None if key_id is None or wrapped_key is None else Encryption(key_id, bytes(wrapped_key))


def key_parameters(key: Encryption | None) -> dict[str, str | bytes | None]:
    """Return the statement parameters for those columns."""
    return {"key_id": key.key_id if key else None, "wrapped_key": key.wrapped_key if key else None}
