"""Reads and writes the compressed and encrypted files that hold a backup's metadata.

The files are encrypted like objects: in segments, with a data key that is wrapped by the server key and bound to the
file name.
"""

from __future__ import annotations

import hashlib
import zlib
from collections.abc import Iterable, Iterator
from typing import Any, Final

from anvil_site.backup.targets.base import BackupFailed, DamagedFile, FileSink, FileSource
from dataplane.contracts.values import Encryption
from dataplane.crypto.envelope import TAG_BYTES, Envelope
from dataplane.crypto.keys import BrokenSeal
from dataplane.errors import EncryptionKeyMissing

SEGMENT_BYTES: Final = 1 << 20
_GZIP: Final = 31
"""The zlib `wbits` value that selects the gzip format."""
_FAST: Final = 1


class PackedFile:
    """A writer for a compressed and encrypted file. The caller must call `close` or `abandon`."""

    def __init__(self, target: FileSink, name: str, envelope: Envelope | None) -> None:
        """Create the file. If `envelope` is None, it is compressed but not encrypted."""
        self._name = name
        self._writing = target.create(name)
        self._encryption: Encryption | None = None
        if envelope is not None:
            self._encryption, self._cipher = envelope.create(_binding(name))
        self._compressor = zlib.compressobj(_FAST, zlib.DEFLATED, _GZIP)
        self._digest = hashlib.sha256()
        self._waiting = bytearray()
        self._segments = 0
        self._bytes = 0

    def write(self, data: bytes | memoryview) -> None:
        self._waiting += self._compressor.compress(data)
        while len(self._waiting) > SEGMENT_BYTES:  # Hold back the last segment, which must be marked as final.
            self._put(bytes(self._waiting[:SEGMENT_BYTES]), last=False)
            del self._waiting[:SEGMENT_BYTES]

    def close(self) -> dict[str, Any]:
        """Commit the file and return the description that `unpacked` needs to verify and decrypt it."""
        self._waiting += self._compressor.flush()
        while len(self._waiting) > SEGMENT_BYTES:
            self._put(bytes(self._waiting[:SEGMENT_BYTES]), last=False)
            del self._waiting[:SEGMENT_BYTES]
        self._put(bytes(self._waiting), last=True)
        self._writing.commit()
        described: dict[str, Any] = {"file": self._name, "bytes": self._bytes, "sha256": self._digest.hexdigest()}
        if self._encryption is not None:
            described["key_id"] = self._encryption.key_id
            described["wrapped_key"] = self._encryption.wrapped_key.hex()
        return described

    def abandon(self) -> None:
        self._writing.abandon()

    def _put(self, data: bytes, *, last: bool) -> None:
        if self._encryption is not None:
            data = self._cipher.seal(self._segments, data, last=last)
        self._segments += 1
        self._bytes += len(data)
        self._digest.update(data)
        self._writing.write(data)


def verified(target: FileSource, described: dict[str, Any]) -> Iterator[bytes]:
    """Yield a file's raw bytes. Raise `DamagedFile` at the end if its size or checksum is wrong."""
    digest, size = hashlib.sha256(), 0
    for chunk in target.read(described["file"]):
        digest.update(chunk)
        size += len(chunk)
        yield chunk
    if size != described["bytes"]:
        raise DamagedFile(f"{described['file']} has {size} bytes, and had {described['bytes']}")
    if digest.hexdigest() != described["sha256"]:
        raise DamagedFile(f"{described['file']} has changed: its SHA-256 is not that of the manifest")


def unpacked(target: FileSource, described: dict[str, Any], envelope: Envelope | None) -> Iterator[bytes]:
    """Yield a file's decrypted and decompressed content in chunks of arbitrary size.

    `envelope` may be None for an unencrypted file. Raise `BackupFailed` if the file cannot be read.
    """
    name = described["file"]
    decompressor = zlib.decompressobj(_GZIP)
    try:
        for piece in _opened(verified(target, described), described, envelope):
            data = decompressor.decompress(piece, SEGMENT_BYTES)
            while data:
                yield data
                data = decompressor.decompress(decompressor.unconsumed_tail, SEGMENT_BYTES)
    except (zlib.error, BrokenSeal) as error:
        raise DamagedFile(f"{name} cannot be read: {error}") from error
    except EncryptionKeyMissing as error:
        raise BackupFailed(f"{name}: {error}") from error
    if not decompressor.eof:
        raise DamagedFile(f"{name} ends too early")


def lines(pieces: Iterable[bytes]) -> Iterator[bytes]:
    """Split a stream of chunks into lines, without line terminators."""
    rest = b""
    for piece in pieces:
        *whole, rest = (rest + piece).split(b"\n")
        yield from whole
    if rest:
        yield rest


def _opened(pieces: Iterator[bytes], described: dict[str, Any], envelope: Envelope | None) -> Iterator[bytes]:
    if envelope is None or "key_id" not in described:
        yield from pieces
        return
    encryption = Encryption(described["key_id"], bytes.fromhex(described["wrapped_key"]))
    cipher = envelope.cipher(encryption, _binding(described["file"]))
    whole, waiting, index = SEGMENT_BYTES + TAG_BYTES, bytearray(), 0
    for piece in pieces:
        waiting += piece
        while len(waiting) > whole:
            yield cipher.open(index, bytes(waiting[:whole]), last=False)
            del waiting[:whole]
            index += 1
    yield cipher.open(index, bytes(waiting), last=True)


def _binding(name: str) -> bytes:
    return b"anvil/v1/backup/" + name.encode()
