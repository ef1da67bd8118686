"""Uploads files and streams. An interrupted multipart upload resumes when the same command is run again.

The upload ID is saved in the user's state directory. On resuming, each part that the store lists is compared with the
file.
"""

from __future__ import annotations

import hashlib
import json
import os
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import BinaryIO, Final, NamedTuple

from anvil.s3.client import ObjectPath, S3Client, UploadHandle
from anvil.s3.errors import CommandFailed, FatalError, NotFoundError, S3ResponseError
from anvil.s3.part_plan import MAX_OBJECT_BYTES, MAX_PARTS, SMALL_BYTES, PartRange, plan_parts
from anvil.s3.protocol import StoredPart
from anvil_cli.s3 import checksums
from anvil_cli.transfers.fingerprints import FileFingerprint, read_blocks
from anvil_cli.transfers.locks import locked_file
from anvil_cli.transfers.workers import TransferPool

ProgressCallback = Callable[[int], None]
"""Reports progress in bytes. The count is negative when bytes must be sent again."""
_MAX_BUFFERED_PARTS: Final = 4
"""The maximum number of parts of a stream held in memory."""
_ATTEMPTS_FOR_CHANGING_FILE: Final = 3
_PART_CHECKSUMS: Final = {"x-amz-checksum-algorithm": "CRC32"}
_WHOLE_CHECKSUM: Final = {**_PART_CHECKSUMS, "x-amz-checksum-type": "FULL_OBJECT"}
_PARTS_PER_SIZE: Final = 1500
"""The number of parts of a stream after which their size doubles."""
_EQUAL_PART_BYTES: Final = 64 << 20
"""The size of a stream's parts if they cannot grow. It allows 625 GiB."""


class UploadResult(NamedTuple):
    """An object that the store has acknowledged."""

    size: int
    etag: str


class _FileChanged(Exception):
    """The file no longer has the content that was sent."""


class Uploader(NamedTuple):
    store: S3Client
    workers: TransferPool
    state: Path
    """The folder for the IDs of unfinished uploads."""
    sends_md5: bool = False
    """Whether to add Content-MD5, which costs time but is verified even by stores that ignore the CRC-32."""

    def file(
        self, path: str, place: ObjectPath, headers: Mapping[str, str], advance: ProgressCallback
    ) -> tuple[UploadResult, FileFingerprint]:
        """Upload a regular file, and upload it again if it changes meanwhile."""
        for _ in range(_ATTEMPTS_FOR_CHANGING_FILE):
            with open(path, "rb", buffering=0) as file:
                status = os.fstat(file.fileno())
                source = _OpenFile(path, file, status.st_size, FileFingerprint(path, status))
                try:
                    written = self._upload_once(source, place, headers, advance)
                    source.require_unchanged()
                except _FileChanged:
                    advance(-source.size)
                    continue
            return written, source.fingerprint
        raise CommandFailed(
            "the file keeps changing during its upload, so the object may be outdated: copy it again when it is at rest"
        )

    def stream(self, file: BinaryIO, place: ObjectPath, headers: Mapping[str, str], advance: ProgressCallback) -> None:
        """Upload input of unknown length. Parts grow, so that a very large stream fits into the allowed number."""
        block = file.read(SMALL_BYTES)
        if len(block) < SMALL_BYTES:
            self.whole(block, place, headers, advance)
            return
        upload, has_whole_checksum = self._start(place, headers)
        # R2 requires parts of equal size, but says so only at the end. It is recognized by its name or its checksums.
        may_grow = has_whole_checksum and not self.store.connection.host.endswith(".r2.cloudflarestorage.com")
        blocks = _blocks(file, block, may_grow=may_grow)

        def send(numbered: tuple[int, bytes]) -> StoredPart:
            part = self.part(upload, *numbered)
            advance(part.size)
            return part

        try:
            parts = list(self.workers.in_order(send, enumerate(blocks, 1), ahead=_MAX_BUFFERED_PARTS))
            self.complete(upload, parts)
        except BaseException:
            self.abort(upload)
            raise

    def start(self, place: ObjectPath, headers: Mapping[str, str]) -> UploadHandle:
        """Start a multipart upload whose parts have a CRC-32."""
        return self._start(place, headers)[0]

    def _start(self, place: ObjectPath, headers: Mapping[str, str]) -> tuple[UploadHandle, bool]:
        """Also return whether the object gets a checksum of its whole content, which R2 does not offer for CRC-32."""
        try:
            return self.store.start_upload(place, {**headers, **_WHOLE_CHECKSUM}), True
        except S3ResponseError as error:
            if isinstance(error, FatalError) or error.http_status not in (400, 501):
                raise
        return self.store.start_upload(place, {**headers, **_PART_CHECKSUMS}), False

    def whole(
        self, body: bytes, place: ObjectPath, headers: Mapping[str, str], advance: ProgressCallback
    ) -> UploadResult:
        return self._put(body, _crc32(body), place, headers, advance)

    def part(self, upload: UploadHandle, number: int, body: bytes) -> StoredPart:
        crc32 = _crc32(body)
        etag = self.store.put_part(upload, number, body, len(body), self._checksum_headers(crc32, (body,)))
        return StoredPart(number, len(body), etag, crc32)

    def file_part(
        self,
        upload: UploadHandle,
        descriptor: int,
        span: PartRange,
        advance: ProgressCallback,
        old: StoredPart | None = None,
    ) -> StoredPart:
        """Upload a span of an open file, unless `old`, the part that the store already has, is identical."""
        crc = checksums.upload_algorithm(os.fstat(descriptor).st_size)
        crc32 = crc.text(crc.of(read_blocks(descriptor, span)))
        if old is not None and old.size == span.length and _is_same(old, crc32, descriptor, span):
            advance(span.length)
            return StoredPart(span.number, span.length, old.etag, crc32)
        body, checks = (
            _ProgressBody(descriptor, span, advance),
            self._checksum_headers(crc32, read_blocks(descriptor, span)),
        )
        etag = self.store.put_part(upload, span.number, body.blocks, span.length, checks)
        return StoredPart(span.number, span.length, etag, crc32)

    def complete(self, upload: UploadHandle, parts: Sequence[StoredPart]) -> UploadResult:
        """Complete a multipart upload.

        A retry after a lost response finds no upload. This counts as success only if the object consists of these
        parts.
        """
        size = sum(part.size for part in parts)
        try:
            etag = self.store.complete_upload(upload, parts).strip('"')
        except NotFoundError as error:
            found = self.store.find(upload.place)
            expected = UploadResult(size, checksums.multipart_etag(part.etag for part in parts))
            if found is None or (found.size, found.etag) != expected:
                raise CommandFailed(f"the upload was aborted in the store ({error}): run the command again") from error
            return expected
        # Ceph 16 sends no ETag.
        return UploadResult(size, etag or checksums.multipart_etag(part.etag for part in parts))

    def abort(self, upload: UploadHandle) -> None:
        try:
            self.store.abort_upload(upload)
        except NotFoundError:
            return

    def _upload_once(
        self, source: _OpenFile, place: ObjectPath, headers: Mapping[str, str], advance: ProgressCallback
    ) -> UploadResult:
        if source.size <= SMALL_BYTES:
            body = source.file.read()
            crc32 = _crc32(body)
            source.fingerprint.record([(PartRange(1, 0, len(body)), crc32)])
            return self._put(body, crc32, place, headers, advance)
        if source.size > MAX_OBJECT_BYTES:
            raise CommandFailed(f"the file has {source.size} bytes; an object has at most {MAX_OBJECT_BYTES}")
        identity = (self.store.connection.endpoint.url, place, str(Path(source.path).resolve()), dict(headers))
        name = hashlib.sha256(json.dumps(identity).encode()).hexdigest()[:32]
        try:
            self.state.mkdir(mode=0o700, parents=True, exist_ok=True)
        except OSError:  # Without a state directory, as in some containers, the upload cannot be resumed.
            import tempfile  # noqa: PLC0415 - slow to load, and few copies need it

            with tempfile.TemporaryFile(buffering=0) as record:
                return self._upload_multipart(source, place, headers, advance, record)
        with locked_file(self.state / name, f"another process uploads {source.path}") as record:
            written = self._upload_multipart(source, place, headers, advance, record)
            (self.state / name).unlink()
        return written

    def _put(
        self, body: bytes, crc32: str, place: ObjectPath, headers: Mapping[str, str], advance: ProgressCallback
    ) -> UploadResult:
        reply = self.store.put(place, body, len(body), {**headers, **self._checksum_headers(crc32, (body,))})
        advance(len(body))
        return UploadResult(len(body), reply.header("etag").strip('"'))

    def _checksum_headers(self, crc32: str, content: Iterable[bytes]) -> dict[str, str]:
        headers = {checksums.CRC32.header: crc32}
        if self.sends_md5:
            headers["content-md5"] = checksums.content_md5(content)
        return headers

    def _upload_multipart(
        self,
        source: _OpenFile,
        place: ObjectPath,
        headers: Mapping[str, str],
        advance: ProgressCallback,
        record: BinaryIO,
    ) -> UploadResult:
        upload = UploadHandle(place, record.read().decode())
        uploaded: dict[int, StoredPart] = {}
        if upload.identifier:
            try:
                uploaded = {part.number: part for part in self.store.parts(upload)}
            except NotFoundError:
                upload = UploadHandle(place, "")
        if not upload.identifier:
            upload = self.start(place, headers)
            record.seek(0)
            record.truncate()
            record.write(upload.identifier.encode())
            record.flush()
        descriptor, ranges = source.file.fileno(), plan_parts(source.size)
        parts = self.workers.parts(
            lambda span: self.file_part(upload, descriptor, span, advance, uploaded.get(span.number)), ranges
        )
        source.fingerprint.record([(span, part.crc32) for span, part in zip(ranges, parts, strict=True)])
        source.require_unchanged()  # A mix of old and new parts must never become an object.
        return self.complete(upload, parts)


class _OpenFile(NamedTuple):
    path: str
    file: BinaryIO
    size: int
    fingerprint: FileFingerprint

    def require_unchanged(self) -> None:
        if not self.fingerprint.is_current():
            raise _FileChanged


def _crc32(body: bytes) -> str:
    crc = checksums.upload_algorithm(len(body))
    return crc.text(crc.of((body,)))


def _is_same(old: StoredPart, crc32: str, descriptor: int, span: PartRange) -> bool:
    """Return whether an uploaded part still matches the file, by its CRC-32 or else by the MD5 in its ETag."""
    if old.crc32:
        return old.crc32 == crc32
    return checksums.md5(read_blocks(descriptor, span)).hex() == old.etag.strip('"')


class _ProgressBody:
    """Produces the bytes of a part for each attempt, and reports the progress."""

    def __init__(self, descriptor: int, span: PartRange, advance: ProgressCallback) -> None:
        self._descriptor, self._span, self._advance = descriptor, span, advance
        self._sent = 0

    def blocks(self) -> Iterator[bytes]:
        self._advance(-self._sent)
        self._sent = 0
        for block in read_blocks(self._descriptor, self._span):
            yield block
            self._sent += len(block)
            self._advance(len(block))


def _blocks(file: BinaryIO, block: bytes, *, may_grow: bool) -> Iterator[bytes]:
    """Yield the parts of a stream that begins with `block`."""
    if not may_grow:
        block += file.read(_EQUAL_PART_BYTES - len(block))
    for number in range(1, MAX_PARTS + 1):
        yield block
        if not (block := file.read(SMALL_BYTES << number // _PARTS_PER_SIZE if may_grow else _EQUAL_PART_BYTES)):
            return
    raise CommandFailed("the input is too large for an upload of unknown length: save it to a file, and copy that")
