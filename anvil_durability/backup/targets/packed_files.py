"""Reads and writes the compressed and encrypted files that hold a backup's metadata.

The files are encrypted like objects: in segments, with a data key that is wrapped by the server key and bound to the
file name.
"""

from __future__ import annotations

import hashlib
import zlib
from collections.abc import Iterable, Iterator
from typing import Any, Final

from anvil_durability.backup.targets.base import BackupFailed, DamagedFile, FileSink, FileSource
from dataplane.contracts.storage import Encryption
from dataplane.crypto.envelope import TAG_BYTES, Envelope
from dataplane.crypto.keys import DecryptionError
from dataplane.errors import EncryptionKeyMissing

SEGMENT_BYTES: Final = 1 << 20
_GZIP_WBITS: Final = 31
"""The zlib `wbits` value that selects the gzip format."""
_COMPRESSION_LEVEL: Final = 1


class PackedFile:
    """A writer for a compressed and encrypted file. The caller must call `close` or `abandon`."""

    def __init__(self, target: FileSink, name: str, envelope: Envelope | None) -> None:
        """Create the file. If `envelope` is None, it is compressed but not encrypted."""
        self._name = name
        self._writer = target.create(name)
        self._encryption: Encryption | None = None
        if envelope is not None:
            self._encryption, self._cipher = envelope.create(_binding(name))
        self._compressor = zlib.compressobj(_COMPRESSION_LEVEL, zlib.DEFLATED, _GZIP_WBITS)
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
        """Commit the file and return the description that `read_unpacked` needs to verify and decrypt it."""
        self._waiting += self._compressor.flush()
        while len(self._waiting) > SEGMENT_BYTES:
            self._put(bytes(self._waiting[:SEGMENT_BYTES]), last=False)
            del self._waiting[:SEGMENT_BYTES]
        self._put(bytes(self._waiting), last=True)
        self._writer.commit()
        description: dict[str, Any] = {"file": self._name, "bytes": self._bytes, "sha256": self._digest.hexdigest()}
        if self._encryption is not None:
            description["key_id"] = self._encryption.key_id
            description["wrapped_key"] = self._encryption.wrapped_key.hex()
        return description

    def abandon(self) -> None:
        self._writer.abandon()

    def _put(self, data: bytes, *, last: bool) -> None:
        if self._encryption is not None:
            data = self._cipher.seal(self._segments, data, last=last)
        self._segments += 1
        self._bytes += len(data)
        self._digest.update(data)
        self._writer.write(data)


def read_verified(target: FileSource, description: dict[str, Any]) -> Iterator[bytes]:
    """Yield a file's raw bytes. Raise `DamagedFile` at the end if its size or checksum is wrong."""
    digest, size = hashlib.sha256(), 0
    for chunk in target.read(description["file"]):
        digest.update(chunk)
        size += len(chunk)
        yield chunk
    if size != description["bytes"]:
        raise DamagedFile(f"{description['file']} has {size} bytes, and had {description['bytes']}")
    if digest.hexdigest() != description["sha256"]:
        raise DamagedFile(f"{description['file']} has changed: its SHA-256 is not that of the manifest")


def read_table_dump(
    source: FileSource, table: dict[str, Any], envelope: Envelope
) -> tuple[str, list[str], Iterator[bytes]]:
    """Return the name, the columns and the COPY text of a table in a manifest."""
    return table["table"], table["columns"], read_unpacked(source, table, envelope)


def read_unpacked(target: FileSource, description: dict[str, Any], envelope: Envelope | None) -> Iterator[bytes]:
    """Yield a file's decrypted and decompressed content in chunks of arbitrary size.

    `envelope` may be None for an unencrypted file. Raise `BackupFailed` if the file cannot be read.
    """
    name = description["file"]
    decompressor = zlib.decompressobj(_GZIP_WBITS)
    try:
        for piece in _decrypt(read_verified(target, description), description, envelope):
            data = decompressor.decompress(piece, SEGMENT_BYTES)
            while data:
                yield data
                data = decompressor.decompress(decompressor.unconsumed_tail, SEGMENT_BYTES)
    except (zlib.error, DecryptionError) as error:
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


def _decrypt(pieces: Iterator[bytes], description: dict[str, Any], envelope: Envelope | None) -> Iterator[bytes]:
    if envelope is None or "key_id" not in description:
        yield from pieces
        return
    encryption = Encryption(description["key_id"], bytes.fromhex(description["wrapped_key"]))
    cipher = envelope.cipher(encryption, _binding(description["file"]))
    whole, buffer, index = SEGMENT_BYTES + TAG_BYTES, bytearray(), 0
    for piece in pieces:
        buffer += piece
        while len(buffer) > whole:
            yield cipher.open(index, bytes(buffer[:whole]), last=False)
            del buffer[:whole]
            index += 1
    yield cipher.open(index, bytes(buffer), last=True)


def _binding(name: str) -> bytes:
    return b"anvil/v1/backup/" + name.encode()
