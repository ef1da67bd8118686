"""Encrypts the texts and words of an index, so that the database can still match words, phrases and prefixes.

Texts are compressed and then encrypted with AES-256-GCM. Words need a deterministic form that preserves prefixes: each
byte passes through a permutation that is derived from the key and the bytes before it. Without the key, the stored
forms show where words repeat and how far two words begin alike, which allows a frequency analysis.
"""

from __future__ import annotations

import base64
import hashlib
import zlib
from functools import lru_cache
from typing import Final

from dataplane.crypto.content_keys import ContentCipher

_CONTEXT: Final = "a text index"
_PREFIX_BYTES: Final = 64
"""The number of bytes of a prefix that are compared. With more, the words of a passage might not fit a tsvector."""
_BLOCK_BYTES: Final = 8
"""Words are padded to a multiple of this size, which hides their exact length."""
_ROUNDS: Final = tuple((start, shift) for start in range(0, 64, 16) for shift in (0, 4))
"""The places in a 64-byte digest of the eight round functions, each of which is a table of 16 four-bit values."""


class TextCipher:
    def __init__(self, content: ContentCipher) -> None:
        self._content = content
        self._word_key = content.subkey(b"words")

    def word(self, word: str) -> str:
        """Return the stored form of a word, in hexadecimal digits."""
        return _stored_word(self._word_key, word)

    def prefix(self, prefix: str) -> str:
        """Return the beginning of the stored forms of all words that begin with `prefix`."""
        return _permute(self._word_key, prefix.encode()[:_PREFIX_BYTES]).hex()

    def seal(self, text: str) -> str:
        return base64.b64encode(self._content.seal(zlib.compress(text.encode(), 1), _CONTEXT)).decode()

    def open(self, stored: str) -> str:
        """Raises `DecryptionError`."""
        return zlib.decompress(self._content.open(base64.b64decode(stored), _CONTEXT)).decode()


@lru_cache(maxsize=32_768)
def _stored_word(key: bytes, word: str) -> str:
    plain = word.encode()
    # No word contains a zero byte, so the padding after it cannot be mistaken for the rest of a longer word.
    start = _permute(key, (plain + b"\0")[:_PREFIX_BYTES])
    padding = _BLOCK_BYTES if len(plain) >= _PREFIX_BYTES else -len(start) % _BLOCK_BYTES
    return (start + hashlib.blake2b(plain, key=key, person=b"padding").digest()[:padding]).hex()


def _permute(key: bytes, plain: bytes) -> bytes:
    """Encrypt each byte with a Feistel network whose round functions depend on the earlier bytes."""
    earlier, output = hashlib.blake2b(key=key), bytearray()
    for byte in plain:
        tables, left, right = earlier.digest(), byte >> 4, byte & 15
        for start, shift in _ROUNDS:
            left, right = right, left ^ (tables[start + right] >> shift & 15)
        output.append(left << 4 | right)
        earlier.update(bytes((byte,)))
    return bytes(output)
