"""Turns a stored version into the object that MinIO serves: its size, ETag, checksum, headers and content."""

from __future__ import annotations

import base64
import re
from collections.abc import Iterator
from contextlib import suppress
from email.utils import format_datetime
from typing import Final
from urllib.parse import parse_qsl

from anvil.s3.client import ObjectPath
from anvil_cli.minio_volume import encryption, s2
from anvil_cli.minio_volume.errors import MOUNT_DRIVES, USE_MINIO, UnreadableData, parsing, require
from anvil_cli.minio_volume.keys import MinioSecrets
from anvil_cli.minio_volume.layout import ReadableVersion
from anvil_cli.minio_volume.metadata import StoredPart
from anvil_cli.minio_volume.streams import skip_bytes, split_varint
from anvil_cli.s3_import.attributes import VersionAttributes, unexpired_retention
from anvil_cli.s3_import.encryption import KMS_KEY, SSE
from anvil_cli.s3_import.object_headers import SourceChecksum

_COMPRESSIONS: Final = (b"klauspost/compress/s2", b"golang/snappy/LZ77")
_SEALED_ETAG: Final = re.compile(r"[0-9a-f]{96}")
_ETAG: Final = re.compile(r"[0-9a-f]{32}(-[0-9]{1,5})?")
_HEADER_NAME: Final = re.compile(r"[-!#$%&'*+.^_`|~0-9a-z]+")
_CONTROL_CHARACTER: Final = re.compile(r"[\x00-\x08\x0a-\x1f\x7f]")
_ALGORITHMS: Final = {2: ("sha256", 32), 4: ("sha1", 20), 8: ("crc32", 4), 16: ("crc32c", 4), 256: ("crc64nvme", 8)}
"""The name and digest length for each flag in the type of a checksum."""
_MULTIPART, _HAS_PARTS, _FULL_OBJECT = 64, 128, 512


class VolumeObject:
    """A version on a volume. Its methods and properties raise `UnreadableData`."""

    def __init__(self, place: ObjectPath, version: ReadableVersion, secrets: MinioSecrets) -> None:
        self._place = place
        self.stored, self._read = version
        self._secrets = secrets
        self._opened_key: bytes | None = None
        self._encryption = encryption.encryption_of(self.stored)
        self._compression = self.stored.internal.get("compression")
        self.part_sizes = self._part_sizes()
        self.size = sum(self.part_sizes)

    @property
    def etag(self) -> str:
        """The ETag, or "" if MinIO has recorded none. Without the key, that of an SSE-S3 object is a placeholder."""
        stored = self.stored.headers.get("etag", "")
        if not _SEALED_ETAG.fullmatch(stored):
            return stored if _ETAG.fullmatch(stored) else ""
        if self._encryption == encryption.SSE_S3:
            with suppress(UnreadableData):  # `headers` reports it.
                return self._open(b"SSE-etag", bytes.fromhex(stored)).hex()
        return stored[-32:]

    @property
    def has_content_etag(self) -> bool:
        """Whether the ETag is a digest. Old releases made up some, and computed others after compressing."""
        return not self.etag.endswith("-1") and not (self.stored.is_legacy and self._compression)

    def headers(self) -> dict[str, str]:
        """Return the headers of a response to HEAD, after checking that nothing prevents reading the content."""
        self._require_supported()
        headers = {name: value for name, value in self.stored.headers.items() if not name.startswith(SSE)}
        if not all(_HEADER_NAME.fullmatch(name) and not _CONTROL_CHARACTER.search(headers[name]) for name in headers):
            raise UnreadableData(f"its metadata cannot be sent in HTTP headers; {MOUNT_DRIVES}")
        if self._encryption == encryption.SSE_KMS:
            headers |= {SSE: "aws:kms", KMS_KEY: encryption.kms_key_name(self.stored)}
        elif self._encryption:
            headers[SSE] = "AES256"
        checksum, _ = self.checksums()
        return (checksum.header if checksum else {}) | {
            **{name: value for name, value in headers.items() if not name.startswith("x-amz-checksum-")},
            "etag": f'"{self.etag}"',
            "content-length": str(self.size),
            "last-modified": format_datetime(self.stored.modified, usegmt=True),
        }

    def attributes(self) -> VersionAttributes:
        field = self.stored.headers.get
        with parsing("its retention"):
            retention = unexpired_retention(
                field("x-amz-object-lock-mode"), field("x-amz-object-lock-retain-until-date")
            )
            require(retention is None or retention[0] in ("GOVERNANCE", "COMPLIANCE"))
        tags = tuple(sorted(parse_qsl(field("x-amz-tagging", ""), keep_blank_values=True)))
        return VersionAttributes(tags, retention, field("x-amz-object-lock-legal-hold", "").upper() == "ON")

    def checksums(self) -> tuple[SourceChecksum | None, list[SourceChecksum]]:
        """Return the checksum that the client sent, if any, and those of the parts if they make it up."""
        if data := self.stored.internal.get("crc"):
            # A copy keeps this field from its source, although it may have another key. MinIO then ignores it too.
            with suppress(UnreadableData):
                return self._decode_checksums(data)
        return None, []

    def _decode_checksums(self, data: bytes) -> tuple[SourceChecksum | None, list[SourceChecksum]]:
        with parsing("its checksum"):
            flags, data = split_varint(self._open(b"object-checksum", data) if self._encryption else data)
            if (known := next((found for flag, found in _ALGORITHMS.items() if flags & flag), None)) is None:
                return None, []
            name, length = known
            require(len(data) >= length)
            value = base64.b64encode(data[:length]).decode()
            if not flags & _MULTIPART or flags & _FULL_OBJECT or name == "crc64nvme":
                return SourceChecksum(name, value, False), []
            count, data = split_varint(data[length:])
            has_parts = flags & _HAS_PARTS and count == len(self.part_sizes) and len(data) >= count * length
        digests = (data[index * length : (index + 1) * length] for index in range(count if has_parts else 0))
        parts = [SourceChecksum(name, base64.b64encode(digest).decode(), False) for digest in digests]
        return SourceChecksum(name, f"{value}-{count}", True), parts

    def read(self, start: int, length: int) -> Iterator[bytes]:
        """Yield exactly these bytes of the content."""
        self._require_supported()
        for part, size in zip(self.stored.parts, self.part_sizes, strict=True):
            if wanted := max(0, min(length, size - start)):
                length -= wanted
                yield from _exactly(self._read_part(part, start), wanted, is_rest=start + wanted == size)
            start = max(0, start - size)

    def _read_part(self, part: StoredPart, start: int) -> Iterator[bytes]:
        if self._compression:
            return skip_bytes(s2.decompress(self._decrypted(part, 0)), start)
        return self._decrypted(part, start)

    def _decrypted(self, part: StoredPart, start: int) -> Iterator[bytes]:
        if not self._encryption:
            return self._read(part, start)
        key, (package, skipped) = self._key, divmod(start, encryption.PAYLOAD_BYTES)
        if "encrypted-multipart" in self.stored.internal:
            key = encryption.derive_key(key, part.number.to_bytes(4, "little"))
        return skip_bytes(
            encryption.decrypt(key, self._read(part, package * encryption.PACKAGE_BYTES), package), skipped
        )

    def _part_sizes(self) -> list[int]:
        parts = self.stored.parts
        if self._compression:
            with parsing("its size"):
                total = int(self.stored.internal.get("actual-size") or sum(part.original_size for part in parts))
                sizes = [part.original_size for part in parts] if len(parts) > 1 else [total]
                require(sum(sizes) == total < 1 << 50 and min(sizes) >= 0)
            return sizes
        return [encryption.plaintext_size(part.stored_size) if self._encryption else part.stored_size for part in parts]

    def _require_supported(self) -> None:
        internal = self.stored.internal
        is_restored = 'ongoing-request="false"' in self.stored.headers.get("x-amz-restore", "")
        if self.stored.is_tiered and not is_restored:
            tier = internal.get("transition-tier", b"").decode(errors="replace")
            raise UnreadableData(f"its content is on MinIO's tier {tier!r}; {USE_MINIO}")
        if self._compression and self._compression not in _COMPRESSIONS:
            raise UnreadableData(
                f"it has the unknown compression {self._compression.decode(errors='replace')!r}; {USE_MINIO}"
            )
        if self._encryption:
            _ = self._key

    def _open(self, purpose: bytes, sealed: bytes) -> bytes:
        return encryption.decrypt_value(encryption.derive_key(self._key, purpose), sealed)

    @property
    def _key(self) -> bytes:
        if self._opened_key is None:
            self._opened_key = encryption.object_key(self.stored, self._place.bucket, self._place.key, self._secrets)
        return self._opened_key


def _exactly(blocks: Iterator[bytes], length: int, *, is_rest: bool) -> Iterator[bytes]:
    """Yield the first `length` bytes. With `is_rest`, the blocks must end there."""
    for block in blocks:
        if len(block) >= length:
            if is_rest and (len(block) > length or any(blocks)):
                break
            yield block[:length]
            return
        length -= len(block)
        yield block
    raise UnreadableData(f"its content does not have the recorded size; {MOUNT_DRIVES}")
