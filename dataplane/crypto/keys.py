"""The server's key ring, which encrypts small secrets at rest and wraps the data keys of objects.

Each key is 32 bytes long and has an ID that is stored with the ciphertext. This allows rotation: the current key
encrypts, and any known key can decrypt.

Separate subkeys for secrets and data keys are derived with HKDF-SHA256, so that one cannot be mistaken for the other.
Both use AES-256-GCM with a random 96-bit nonce, which limits a ring key to 2**32 encryptions.
`dataplane/jobs/key_usage.py` counts them.
"""

from __future__ import annotations

import os
from collections.abc import Mapping

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.kdf.hkdf import HKDF

from dataplane.contracts.storage import Encryption
from dataplane.errors import EncryptionKeyMissing

KEY_BYTES = 32
NONCE_BYTES = 12
TAG_BYTES = 16
WRAPPED_KEY_BYTES = NONCE_BYTES + KEY_BYTES + TAG_BYTES

_SECRET_PURPOSE = b"anvil/v1/sealed-secret"
_DATA_KEY_PURPOSE = b"anvil/v1/wrapped-data-key"


class DecryptionError(ValueError):
    """Decryption failed because the data was altered or truncated, or the key or context is wrong."""


class KeyRing:
    """An immutable, thread-safe set of encryption keys, one of which is current."""

    def __init__(self, current_id: str, keys: Mapping[str, bytes]) -> None:
        """Create a ring from a mapping of key IDs to 32-byte keys. `current_id` selects the key used to encrypt."""
        if current_id not in keys:
            raise ValueError(f"the current key id {current_id!r} is not among the key ids {sorted(keys)}")
        for key_id, key in keys.items():
            if not key_id:
                raise ValueError("a key id must not be empty")
            if len(key) != KEY_BYTES:
                raise ValueError(f"key {key_id!r} has {len(key)} bytes; {KEY_BYTES} are needed")
        self._current_id = current_id
        self._secret_keys = {key_id: _derive(key, _SECRET_PURPOSE) for key_id, key in keys.items()}
        self._wrapping_keys = {key_id: _derive(key, _DATA_KEY_PURPOSE) for key_id, key in keys.items()}

    def __repr__(self) -> str:
        return f"KeyRing(current_id={self._current_id!r}, ids={sorted(self._secret_keys)})"

    @property
    def current_id(self) -> str:
        return self._current_id

    @property
    def ids(self) -> frozenset[str]:
        return frozenset(self._secret_keys)

    def seal(self, plain: bytes, context: str) -> tuple[str, bytes]:
        """Encrypt a secret with the current key, and return (key ID, nonce + ciphertext + tag).

        `context` identifies the secret, for example `credential:AKIA...`. It is authenticated but not stored, so
        ciphertext copied to another row cannot be decrypted there.
        """
        return self._current_id, _seal(self._secret_keys[self._current_id], plain, context.encode())

    def open(self, key_id: str, sealed: bytes, context: str) -> bytes:
        """Decrypt a secret. Raises `EncryptionKeyMissing` or `DecryptionError`."""
        return _open(_require_key(self._secret_keys, key_id), sealed, context.encode(), f"the secret {context!r}")

    def wrap(self, data_key: bytes, binding: bytes) -> Encryption:
        """Wrap a data key with the current key. Unwrapping requires the same `binding`, such as the blob ID."""
        if len(data_key) != KEY_BYTES:
            raise ValueError(f"a data key has {KEY_BYTES} bytes, not {len(data_key)}")
        return Encryption(self._current_id, _seal(self._wrapping_keys[self._current_id], data_key, binding))

    def unwrap(self, encryption: Encryption, binding: bytes) -> bytes:
        """Unwrap a data key. Raises `EncryptionKeyMissing` or `DecryptionError`."""
        key = _require_key(self._wrapping_keys, encryption.key_id)
        return _open(key, encryption.wrapped_key, binding, "a wrapped data key")


def _derive(key: bytes, purpose: bytes) -> AESGCM:
    return AESGCM(HKDF(algorithm=SHA256(), length=KEY_BYTES, salt=None, info=purpose).derive(key))


def _require_key(keys: Mapping[str, AESGCM], key_id: str) -> AESGCM:
    key = keys.get(key_id)
    if key is None:
        raise EncryptionKeyMissing(key_id)
    return key


def _seal(key: AESGCM, plain: bytes, associated: bytes) -> bytes:
    nonce = os.urandom(NONCE_BYTES)
    return nonce + key.encrypt(nonce, plain, associated)


def _open(key: AESGCM, sealed: bytes, associated: bytes, what: str) -> bytes:
    if len(sealed) < NONCE_BYTES + TAG_BYTES:
        raise DecryptionError(f"{what} is truncated: {len(sealed)} bytes are too few for encrypted data")
    try:
        return key.decrypt(sealed[:NONCE_BYTES], sealed[NONCE_BYTES:], associated)
    except InvalidTag:
        raise DecryptionError(
            f"decryption of {what} failed: it was altered, or encrypted under another key or context"
        ) from None
