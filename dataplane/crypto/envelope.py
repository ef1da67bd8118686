"""Encrypts each object body with a random data key, wrapped by the key ring, using AES-256-GCM.

- The data key is wrapped with the body's ID as associated data (`INLINE_BINDING` for bodies stored in the version row),
  so it cannot be attached to another body.
- A segment is encrypted in chunks, or as a single one. The nonce is the chunk's number within the segment (32 bits) and
  the segment's number (64 bits), both big endian. The key is unique to the body, so nonces never repeat.
- The associated data is `binding + b"\\x01"` for the body's last chunk and `binding + b"\\x00"` for the others.
  Decryption therefore fails for reordered or foreign chunks, and for a body truncated between two. The length is not
  needed in advance, so a body of unknown length can be streamed.
- An encrypted chunk is `TAG_BYTES` longer than its plaintext.
"""

from __future__ import annotations

import os
from collections.abc import Iterator

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from dataplane.contracts.objects import InlineBody
from dataplane.contracts.storage import BlobRecord, Encryption
from dataplane.crypto.keys import KEY_BYTES, NONCE_BYTES, TAG_BYTES, DecryptionError, KeyRing
from dataplane.crypto.object_keys import ObjectKeyRing

__all__ = ["INLINE_BINDING", "TAG_BYTES", "Envelope", "SegmentCipher", "not_authentic"]

INLINE_BINDING = b"anvil/v1/inline"
"""The associated data shared by all inline bodies, which lets a copy reuse the ciphertext."""


class SegmentCipher:
    """A thread-safe cipher that encrypts and decrypts the segments of one body."""

    __slots__ = ("_data_key", "_inner", "_key", "_last", "chunk_bytes")

    def __init__(self, data_key: bytes, binding: bytes, chunk_bytes: int = 0) -> None:
        """Create the cipher. If `chunk_bytes` is 0, each segment is one chunk."""
        self._data_key = data_key
        self._key = AESGCM(data_key)
        self._inner = binding + b"\x00"
        self._last = binding + b"\x01"
        self.chunk_bytes = chunk_bytes

    @property
    def key_and_binding(self) -> tuple[bytes, bytes]:
        """The values that native code needs to produce the same ciphertext."""
        return self._data_key, self._inner[:-1]

    def seal(self, index: int, plain: bytes | memoryview, *, last: bool) -> bytes:
        if not self.chunk_bytes:
            return self._key.encrypt(_nonce(index, 0), plain, self._last if last else self._inner)
        return b"".join([self._key.encrypt(*each) for each in self._chunks(index, 0, plain, self.chunk_bytes, last)])

    def open(self, index: int, sealed: bytes | bytearray | memoryview, *, last: bool, first_chunk: int = 0) -> bytes:
        """Decrypt a segment, or consecutive chunks of it. `last` means that they end the body.

        Raises `DecryptionError` if authentication fails.
        """
        try:
            if not self.chunk_bytes:
                return self._key.decrypt(_nonce(index, 0), sealed, self._last if last else self._inner)
            chunks = self._chunks(index, first_chunk, sealed, self.chunk_bytes + TAG_BYTES, last)
            return b"".join([self._key.decrypt(*each) for each in chunks])
        except InvalidTag:
            raise not_authentic(index) from None

    def _chunks(
        self, index: int, first: int, data: bytes | bytearray | memoryview, size: int, last: bool
    ) -> Iterator[tuple[bytes, memoryview, bytes]]:
        """Yield the nonce, content and associated data of each chunk. Empty data has one empty chunk."""
        view = memoryview(data)
        for chunk, start in enumerate(range(0, len(view) or 1, size), first):
            ends = last and start + size >= len(view)
            yield _nonce(index, chunk), view[start : start + size], self._last if ends else self._inner


def _nonce(segment: int, chunk: int) -> bytes:
    return (chunk << 64 | segment).to_bytes(NONCE_BYTES, "big")


def not_authentic(index: int) -> DecryptionError:
    return DecryptionError(f"segment {index}: decryption failed: altered, moved or truncated, or another key")


class Envelope:
    """A factory for body ciphers whose data keys are wrapped by a key ring."""

    def __init__(self, ring: KeyRing) -> None:
        self._ring = ring
        self.object_keys = ObjectKeyRing(ring)

    def create(self, binding: bytes, chunk_bytes: int = 0) -> tuple[Encryption, SegmentCipher]:
        data_key = os.urandom(KEY_BYTES)
        return self._ring.wrap(data_key, binding), SegmentCipher(data_key, binding, chunk_bytes)

    def cipher(self, encryption: Encryption, binding: bytes) -> SegmentCipher:
        """Return the cipher for a body that is not a blob. Raises `EncryptionKeyMissing` or `DecryptionError`."""
        return SegmentCipher(self.data_key(encryption, binding), binding)

    def blob_cipher(self, blob: BlobRecord) -> SegmentCipher | None:
        """Return the cipher of a blob, or None if it is not encrypted. Raises the same errors as `cipher`."""
        if blob.encryption is None:
            return None
        return SegmentCipher(self.data_key(blob.encryption, blob.id.bytes), blob.id.bytes, blob.chunk_bytes)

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
