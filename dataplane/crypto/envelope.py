"""Encrypts each object body with a random data key, wrapped by the key ring, using AES-256-GCM per segment.

- The data key is wrapped with the body's ID as associated data (`INLINE_BINDING` for bodies stored in the version row),
  so it cannot be attached to another body.
- Segment i uses nonce i (96 bits, big endian). The key is unique to the body, so nonces never repeat.
- The associated data is `binding + b"\\x01"` for the last segment and `binding + b"\\x00"` for the others. Decryption
  therefore fails for reordered or foreign segments, and for a body truncated at a segment boundary. The segment count
  is not needed in advance, so a body of unknown length can be streamed.
- An encrypted segment is `TAG_BYTES` longer than its plaintext.
"""

from __future__ import annotations

import os
from collections.abc import Sequence

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers import Cipher
from cryptography.hazmat.primitives.ciphers.aead import AESGCM
from cryptography.hazmat.primitives.ciphers.algorithms import AES
from cryptography.hazmat.primitives.ciphers.modes import GCM

from dataplane.contracts.objects import InlineBody
from dataplane.contracts.storage import Encryption
from dataplane.crypto.keys import KEY_BYTES, NONCE_BYTES, TAG_BYTES, DecryptionError, KeyRing
from dataplane.crypto.object_keys import ObjectKeyRing
from dataplane.runtime.buffers import uninitialized_buffer

__all__ = ["INLINE_BINDING", "TAG_BYTES", "Envelope", "SegmentCipher"]

INLINE_BINDING = b"anvil/v1/inline"
"""The associated data shared by all inline bodies, which lets a copy reuse the ciphertext."""

_JOIN_BYTES = 128 << 10
"""The segment size up to which joining the pieces is cheaper than setting up an incremental decryption."""


class SegmentCipher:
    """A thread-safe cipher that encrypts and decrypts the segments of one body."""

    __slots__ = ("_data_key", "_inner", "_key", "_last")

    def __init__(self, data_key: bytes, binding: bytes) -> None:
        self._data_key = data_key
        self._key = AESGCM(data_key)
        self._inner = binding + b"\x00"
        self._last = binding + b"\x01"

    @property
    def key_and_binding(self) -> tuple[bytes, bytes]:
        """The values that native code needs to produce the same ciphertext."""
        return self._data_key, self._inner[:-1]

    def seal(self, index: int, plain: bytes | memoryview, *, last: bool) -> bytes:
        return self._key.encrypt(index.to_bytes(NONCE_BYTES, "big"), plain, self._last if last else self._inner)

    def open(self, index: int, sealed: bytes | bytearray | memoryview, *, last: bool) -> bytes:
        """Decrypt a segment. Raises `DecryptionError` if authentication fails."""
        try:
            return self._key.decrypt(index.to_bytes(NONCE_BYTES, "big"), sealed, self._last if last else self._inner)
        except InvalidTag:
            raise _not_authentic(index) from None

    def open_pieces(self, index: int, pieces: Sequence[memoryview], *, last: bool) -> bytes | memoryview:
        """Decrypt a segment like `open`, but from consecutive pieces, without joining them."""
        size = sum(map(len, pieces)) - TAG_BYTES
        if size <= _JOIN_BYTES:
            return self.open(index, b"".join(pieces), last=last)
        context = Cipher(AES(self._data_key), GCM(index.to_bytes(NONCE_BYTES, "big"))).decryptor()
        context.authenticate_additional_data(self._last if last else self._inner)
        plain, done, tag = memoryview(uninitialized_buffer(size)), 0, b""
        for piece in pieces:
            tag += piece[size - done :]
            done += context.update_into(piece[: size - done], plain[done:])
        try:
            context.finalize_with_tag(tag)
        except InvalidTag:
            raise _not_authentic(index) from None
        return plain.toreadonly()


def _not_authentic(index: int) -> DecryptionError:
    return DecryptionError(f"segment {index}: decryption failed: altered, moved or truncated, or another key")


class Envelope:
    """A factory for body ciphers whose data keys are wrapped by a key ring."""

    def __init__(self, ring: KeyRing) -> None:
        self._ring = ring
        self.object_keys = ObjectKeyRing(ring)

    def create(self, binding: bytes) -> tuple[Encryption, SegmentCipher]:
        data_key = os.urandom(KEY_BYTES)
        return self._ring.wrap(data_key, binding), SegmentCipher(data_key, binding)

    def cipher(self, encryption: Encryption, binding: bytes) -> SegmentCipher:
        """Return the cipher for an existing body. Raises `EncryptionKeyMissing` or `DecryptionError`."""
        return SegmentCipher(self.data_key(encryption, binding), binding)

    def data_key(self, encryption: Encryption, binding: bytes) -> bytes:
        """Unwrap a body's data key. Raises `EncryptionKeyMissing` or `DecryptionError`."""
        return self._ring.unwrap(encryption, binding)

    def rewrap(self, encryption: Encryption, binding: bytes) -> Encryption:
        """Return the same data key wrapped by the current key. Raises `EncryptionKeyMissing` or `DecryptionError`."""
        if encryption.key_id == self._ring.current_id:
            return encryption
        return self._ring.wrap(self.data_key(encryption, binding), binding)

    def seal_inline(self, plain: bytes) -> InlineBody:
        encryption, cipher = self.create(INLINE_BINDING)
        return InlineBody(cipher.seal(0, plain, last=True), encryption)

    def open_inline(self, body: InlineBody) -> bytes:
        """Return an inline body's plaintext, decrypting it if needed.

        Raises `EncryptionKeyMissing` or `DecryptionError`.
        """
        if body.encryption is None:
            return body.data
        return self.cipher(body.encryption, INLINE_BINDING).open(0, body.data, last=True)
