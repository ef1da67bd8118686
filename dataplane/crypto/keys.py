"""The server's key ring, which encrypts small secrets at rest and wraps the data keys of objects.

Each key is 32 bytes long and has an ID that is stored with the ciphertext. This allows rotation: the current key
encrypts, and any known key can decrypt.

Separate subkeys for secrets and data keys are derived with HKDF-SHA256, so that one cannot be mistaken for the other.
Both use AES-256-GCM with a random 96-bit nonce. There are two ciphertext formats, and both can always be decrypted:

- The direct format is nonce + ciphertext + tag. It limits a key to 2**32 encryptions.
- The salted format puts a marker and a random salt in front, and encrypts with a one-time key derived from the salt.
  It has no practical limit, because a key and nonce repeat only if 192 random bits do.
"""

from __future__ import annotations

import hmac
import os
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass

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

_SALTED_MARKER = b"\xa5\x02"
_SALT_BYTES = 12
_SALTED_HEADER_BYTES = len(_SALTED_MARKER) + _SALT_BYTES
_SECRET_PURPOSE = b"anvil/v1/sealed-secret"
_DATA_KEY_PURPOSE = b"anvil/v1/wrapped-data-key"


class DecryptionError(ValueError):
    """Decryption failed because the data was altered or truncated, or the key or context is wrong."""


@dataclass(slots=True)
class WriteFormat:
    """The ciphertext format that a process writes, and the number of times that it has used the direct format."""

    is_salted: bool = False
    direct_uses: int = 0


WRITE_FORMAT = WriteFormat()
"""The state shared by all rings of this process, including the short-lived rings of customer keys and named keys."""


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
        self._secret_keys = {key_id: _Subkey(key, _SECRET_PURPOSE) for key_id, key in keys.items()}
        self._wrapping_keys = {key_id: _Subkey(key, _DATA_KEY_PURPOSE) for key_id, key in keys.items()}

    def __repr__(self) -> str:
        return f"KeyRing(current_id={self._current_id!r}, ids={sorted(self._secret_keys)})"

    @property
    def current_id(self) -> str:
        return self._current_id

    @property
    def ids(self) -> frozenset[str]:
        return frozenset(self._secret_keys)

    def seal(self, plain: bytes, context: str) -> tuple[str, bytes]:
        """Encrypt a secret with the current key, and return the key ID and the ciphertext.

        `context` identifies the secret, for example `credential:AKIA...`. It is authenticated but not stored, so
        ciphertext copied to another row cannot be decrypted there.
        """
        return self._current_id, self._secret_keys[self._current_id].seal(plain, context.encode())

    def open(self, key_id: str, sealed: bytes, context: str) -> bytes:
        """Decrypt a secret. Raises `EncryptionKeyMissing` or `DecryptionError`."""
        return _require_key(self._secret_keys, key_id).open(sealed, context.encode(), f"the secret {context!r}")

    def wrap(self, data_key: bytes, binding: bytes) -> Encryption:
        """Wrap a data key with the current key. Unwrapping requires the same `binding`, such as the blob ID."""
        if len(data_key) != KEY_BYTES:
            raise ValueError(f"a data key has {KEY_BYTES} bytes, not {len(data_key)}")
        return Encryption(self._current_id, self._wrapping_keys[self._current_id].seal(data_key, binding))

    def unwrap(self, encryption: Encryption, binding: bytes) -> bytes:
        """Unwrap a data key. Raises `EncryptionKeyMissing` or `DecryptionError`."""
        key = _require_key(self._wrapping_keys, encryption.key_id)
        return key.open(encryption.wrapped_key, binding, "a wrapped data key")


class _Subkey:
    """The part of a ring key that serves one purpose."""

    def __init__(self, key: bytes, purpose: bytes) -> None:
        # A longer HKDF output starts with the shorter one, so the direct key is the one that version 0.1 derives.
        derived = HKDF(algorithm=SHA256(), length=2 * KEY_BYTES, salt=None, info=purpose).derive(key)
        self._direct = AESGCM(derived[:KEY_BYTES])
        self._derivation_key = derived[KEY_BYTES:]

    def seal(self, plain: bytes, associated: bytes) -> bytes:
        if not WRITE_FORMAT.is_salted:
            WRITE_FORMAT.direct_uses += 1
            return seal_with_nonce(self._direct, plain, associated)
        header = _SALTED_MARKER + os.urandom(_SALT_BYTES)
        return header + seal_with_nonce(self._one_time_key(header), plain, associated)

    def open(self, sealed: bytes, associated: bytes, what: str) -> bytes:
        if sealed[: len(_SALTED_MARKER)] == _SALTED_MARKER:
            with suppress(DecryptionError):  # The random nonce of the direct format can also start with the marker.
                key = self._one_time_key(sealed[:_SALTED_HEADER_BYTES])
                return open_with_nonce(key, sealed[_SALTED_HEADER_BYTES:], associated, what)
        return open_with_nonce(self._direct, sealed, associated, what)

    def _one_time_key(self, header: bytes) -> AESGCM:
        return AESGCM(hmac.digest(self._derivation_key, header, "sha256"))


def _require_key(keys: Mapping[str, _Subkey], key_id: str) -> _Subkey:
    key = keys.get(key_id)
    if key is None:
        raise EncryptionKeyMissing(key_id)
    return key


def seal_with_nonce(key: AESGCM, plain: bytes, associated: bytes) -> bytes:
    nonce = os.urandom(NONCE_BYTES)
    return nonce + key.encrypt(nonce, plain, associated)


def open_with_nonce(key: AESGCM, sealed: bytes, associated: bytes, what: str) -> bytes:
    if len(sealed) < NONCE_BYTES + TAG_BYTES:
        raise DecryptionError(f"{what} is truncated: {len(sealed)} bytes are too few for encrypted data")
    try:
        return key.decrypt(sealed[:NONCE_BYTES], sealed[NONCE_BYTES:], associated)
    except InvalidTag:
        raise DecryptionError(
            f"decryption of {what} failed: it was altered, or encrypted under another key or context"
        ) from None
