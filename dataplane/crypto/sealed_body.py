"""Encrypts and decrypts the bodies of MinIO's admin API, which are sealed with the caller's secret key.

A body consists of a salt (32 bytes), an algorithm (1), a nonce prefix (8) and chunks of 16 KiB, each followed by its
tag. The nonce of a chunk ends in its number, and its associated data marks the last chunk, so chunks cannot be
reordered or dropped. Argon2id takes 64 MiB and about 150 ms, so do not call these functions on an event loop.
"""

from __future__ import annotations

import enum
import hashlib
import os
from collections.abc import Callable, Iterator
from typing import Final

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM, ChaCha20Poly1305
from cryptography.hazmat.primitives.kdf.argon2 import Argon2id

CHUNK_BYTES: Final = 16 * 1024
_SALT_BYTES: Final = 32
_NONCE_BYTES: Final = 8
_HEADER_BYTES: Final = _SALT_BYTES + 1 + _NONCE_BYTES
_TAG_BYTES: Final = 16
_USES_OF_KEY: Final = 256
_KEPT_KEYS: Final = 64


class SealedBodyError(ValueError):
    """The body is malformed or was sealed with another secret key."""


class SealAlgorithm(enum.IntEnum):
    ARGON2ID_AES_GCM = 0
    ARGON2ID_CHACHA20_POLY1305 = 1
    PBKDF2_AES_GCM = 2
    """The algorithm of FIPS builds. It is much cheaper and servers accept it, but minio-py cannot read it."""


KeyDerivation = Callable[[str, bytes, SealAlgorithm], bytes]


def derive_key(secret_key: str, salt: bytes, algorithm: SealAlgorithm) -> bytes:
    if algorithm is SealAlgorithm.PBKDF2_AES_GCM:
        return hashlib.pbkdf2_hmac("sha256", secret_key.encode(), salt, 8192)
    return Argon2id(salt=salt, length=32, iterations=1, lanes=4, memory_cost=64 * 1024).derive(secret_key.encode())


def seal_body(
    secret_key: str,
    plaintext: bytes,
    algorithm: SealAlgorithm = SealAlgorithm.ARGON2ID_AES_GCM,
    *,
    derive: KeyDerivation = derive_key,
) -> bytes:
    salt = os.urandom(_SALT_BYTES)
    return _seal(derive(secret_key, salt, algorithm), salt, plaintext, algorithm)


class BodySealer:
    """Seals many bodies with one derived key, and a random nonce for each. It is not thread-safe.

    With `_USES_OF_KEY` nonces of 64 bits, the chance that a key repeats one is below 2 ** -48.
    """

    def __init__(self) -> None:
        self._keys: dict[tuple[str, SealAlgorithm], tuple[bytes, bytes, int]] = {}
        """The key, its salt and its uses, by secret. The least recently used comes first."""

    def seal(self, secret_key: str, plaintext: bytes, algorithm: SealAlgorithm) -> bytes:
        key, salt, uses = self._keys.pop((secret_key, algorithm), (b"", b"", _USES_OF_KEY))
        if uses == _USES_OF_KEY:
            salt = os.urandom(_SALT_BYTES)
            key, uses = derive_key(secret_key, salt, algorithm), 0
        if len(self._keys) >= _KEPT_KEYS:
            del self._keys[next(iter(self._keys))]
        self._keys[secret_key, algorithm] = key, salt, uses + 1
        return _seal(key, salt, plaintext, algorithm)


def _seal(key: bytes, salt: bytes, plaintext: bytes, algorithm: SealAlgorithm) -> bytes:
    cipher, nonce = _cipher(key, algorithm), os.urandom(_NONCE_BYTES)
    chunks = (cipher.encrypt(*arguments) for arguments in _chunks(cipher, nonce, plaintext, CHUNK_BYTES))
    return b"".join((salt, bytes([algorithm]), nonce, *chunks))


def open_body(secret_key: str, body: bytes, *, derive: KeyDerivation = derive_key) -> bytes:
    """Return the plaintext of a sealed body. Raises `SealedBodyError`."""
    if len(body) < _HEADER_BYTES + _TAG_BYTES:
        raise SealedBodyError(f"An encrypted body has at least {_HEADER_BYTES + _TAG_BYTES} bytes, not {len(body)}.")
    try:
        algorithm = SealAlgorithm(body[_SALT_BYTES])
    except ValueError:
        raise SealedBodyError(f"The body's encryption algorithm is {body[_SALT_BYTES]}. Use 0, 1 or 2.") from None
    cipher = _cipher(derive(secret_key, body[:_SALT_BYTES], algorithm), algorithm)
    return open_chunks(cipher, body[_SALT_BYTES + 1 : _HEADER_BYTES], body[_HEADER_BYTES:])


def open_chunks(cipher: AESGCM | ChaCha20Poly1305, nonce: bytes, data: bytes) -> bytes:
    """Return the plaintext of the chunks that follow a header. Raises `SealedBodyError`."""
    chunks = _chunks(cipher, nonce, data, CHUNK_BYTES + _TAG_BYTES)
    try:
        return b"".join(cipher.decrypt(*arguments) for arguments in chunks)
    except InvalidTag:
        raise SealedBodyError("The body is damaged, or was not encrypted with the caller's secret key.") from None


def _cipher(key: bytes, algorithm: SealAlgorithm) -> AESGCM | ChaCha20Poly1305:
    return ChaCha20Poly1305(key) if algorithm is SealAlgorithm.ARGON2ID_CHACHA20_POLY1305 else AESGCM(key)


def _chunks(
    cipher: AESGCM | ChaCha20Poly1305, nonce: bytes, data: bytes, size: int
) -> Iterator[tuple[bytes, bytes, bytes]]:
    """Yield the nonce, content and associated data of each chunk. Empty data has one empty chunk."""
    stream_tag = cipher.encrypt(nonce + bytes(4), b"", None)
    for number, start in enumerate(range(0, len(data) or 1, size), start=1):
        flag = b"\x80" if start + size >= len(data) else b"\x00"
        yield nonce + number.to_bytes(4, "little"), data[start : start + size], flag + stream_tag
