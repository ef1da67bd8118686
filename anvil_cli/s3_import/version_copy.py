"""Writes one version to the target, in the same parts as at the source, and verifies its checksums on the way."""

from __future__ import annotations

import base64
import hashlib
from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import dataclass, field, replace
from functools import partial
from itertools import takewhile
from typing import Final

from anvil.s3.client import UploadHandle, object_from_headers
from anvil.s3.connection import Body, BufferedResponse
from anvil.s3.errors import CommandFailed, FatalError, NotFoundError, S3ResponseError
from anvil.s3.part_plan import plan_parts
from anvil.s3.protocol import LINK_HEADER, StoredPart, content_md5
from anvil_cli.s3_import.attributes import VersionAttributes
from anvil_cli.s3_import.context import ImportContext
from anvil_cli.s3_import.encryption import SSE, EncryptionMapper, uses_kms
from anvil_cli.s3_import.listing import ImportListingEntry
from anvil_cli.s3_import.object_headers import (
    SourceChecksum,
    checksum_of,
    decode_header_value,
    is_supported,
    stored_headers,
)
from anvil_cli.s3_import.version_reader import SourcePart, VersionReader, part_count
from anvil_cli.transfers.download import is_md5
from dataplane.contracts.guards import ImportedVersion
from dataplane.metadata.records.import_header import format_import_header
from dataplane.objects.multipart import multipart_etag
from dataplane.replication.rules import IMPORT_OF

_MAX_PUT_BYTES: Final = 5 << 30
_DAMAGED: Final = "the bytes from the source do not match its ETag; run the import again, then check the source"


@dataclass(slots=True)
class VersionCopyResult:
    etag: str = ""
    changes: list[str] = field(default_factory=list)
    left_out: list[str] = field(default_factory=list)


@dataclass(frozen=True, slots=True)
class _Transfer:
    reader: VersionReader
    etag: str
    reply: BufferedResponse
    """The source's description of the version."""
    headers: dict[str, str]
    """The headers for PutObject or CreateMultipartUpload."""
    commit: dict[str, str]
    """The headers for the request that commits the version."""
    result: VersionCopyResult


@dataclass(frozen=True, slots=True)
class VersionCopier:
    context: ImportContext
    encryption: EncryptionMapper

    def copy(
        self, version: ImportListingEntry, imported: ImportedVersion, attributes: VersionAttributes
    ) -> VersionCopyResult:
        """Copy one version to the target, or raise `CommandFailed`.

        A `S3ResponseError` with status 412 means that the source or target has changed since it was listed.
        """
        target, commit, result = self.context.target, {IMPORT_OF: format_import_header(imported)}, VersionCopyResult()
        if version.is_marker:
            target.connection.request("DELETE", f"/{version.place}", headers=commit)
            return result
        reply, body = self._open(version)
        if self._is_link(version, reply):
            headers = {LINK_HEADER: decode_header_value(reply.header(LINK_HEADER))} | attributes.headers() | commit
            result.etag = target.put(version.place, b"", 0, headers).header("etag").strip('"')
            return result
        _require_unchanged(version, reply)
        if missing := reply.header("x-amz-missing-meta"):
            result.left_out.append(f"the source does not send {missing} of its metadata entries")
        headers = stored_headers(reply, version.size, result.changes) | attributes.headers()
        headers |= self.encryption.headers(version.place, reply, result.changes)
        etag = reply.header("etag").strip('"')
        reader = self.context.source.reader(version, etag)
        if uses_kms(reply) and reader.has_stable_etag:
            commit = {IMPORT_OF: format_import_header(replace(imported, etag=etag))}
        transfer = _Transfer(reader, etag, reply, headers, commit, result)
        in_parts = part_count(version.etag) or version.size > _MAX_PUT_BYTES
        result.etag = (self._put_parts(transfer) if in_parts else self._put_whole(transfer, body)).strip('"')
        if version.etag and result.etag != version.etag:
            result.changes.append(f"its ETag is {result.etag} instead of {version.etag}")
        return result

    def _open(self, version: ImportListingEntry) -> tuple[BufferedResponse, bytes | None]:
        """Return the version's headers, and its content if that is small."""
        reader = self.context.source.reader(version)
        try:
            if 0 < version.size <= reader.buffered_bytes and not part_count(version.etag):
                return reader.whole()
            return reader.head(), None if version.size else b""
        except NotFoundError as error:
            reason = "it was deleted during the import" + ("" if version.size else ", or is a link to a missing object")
            raise CommandFailed(f"the source lists it but cannot read it: {reason}") from error
        except FatalError:
            raise
        except S3ResponseError as error:
            hint = " (an SSE-C object cannot be imported)" if error.http_status == 400 else ""
            raise CommandFailed(f"the source refuses to read it: {error}{hint}") from error

    def _is_link(self, version: ImportListingEntry, reply: BufferedResponse) -> bool:
        """Return whether the source treats the version as a link. Metadata alone does not show that."""
        if version.size or not reply.header(LINK_HEADER):
            return False
        if self.context.source_product.startswith("anvil"):
            return True
        # A proxy may hide the Server header. A link then shows as a listed empty version that returns content.
        is_followed = object_from_headers(version.place.key, reply).size > 0
        if not is_followed:
            return False
        listed = self.context.source.listing(version.place, self.context.report)
        same_key = takewhile(lambda each: each.place == version.place, listed)
        return any((each.modified, each.size) == (version.modified, 0) for each in same_key)

    def _put_whole(self, transfer: _Transfer, content: bytes | None) -> str:
        reader, version = transfer.reader, transfer.reader.version
        headers = transfer.headers | transfer.commit
        checksum = _usable_checksum(transfer, lambda found: not found.is_composite)
        headers |= checksum.header if checksum else {}
        has_md5 = reader.has_content_etag and is_md5(transfer.etag) and not uses_kms(transfer.reply)
        body: Body = partial(reader.blocks, 0, version.size) if content is None else content
        if content is not None:
            if len(content) != version.size or (has_md5 and _md5(content) != transfer.etag):
                raise CommandFailed(_DAMAGED)
            headers |= content_md5(content)
        elif has_md5:
            headers["content-md5"] = base64.b64encode(bytes.fromhex(transfer.etag)).decode()
        try:
            return self.context.target.put(version.place, body, version.size, headers).header("etag")
        except S3ResponseError as error:
            if error.code == "BadDigest" and content is None and has_md5:
                raise CommandFailed(f"{_DAMAGED} ({error})") from error
            raise

    def _put_parts(self, transfer: _Transfer) -> str:
        target, workers, reader = self.context.target, self.context.workers, transfer.reader
        layout = reader.parts(workers)
        parts = layout or [SourcePart(span) for span in plan_parts(reader.version.size)]
        checksum = _usable_checksum(transfer, partial(_fits_parts, parts))
        headers, commit = transfer.headers | transfer.commit, dict(transfer.commit)
        if checksum is not None:
            headers["x-amz-checksum-algorithm"] = checksum.algorithm.upper()
            headers["x-amz-checksum-type"] = "COMPOSITE" if checksum.is_composite else "FULL_OBJECT"
            commit |= checksum.header
        if checksum is None or not checksum.is_composite:
            parts = [SourcePart(part.span) for part in parts]
        upload = target.start_upload(reader.version.place, headers)
        try:
            sent = workers.parts(partial(self._put_part, reader, upload), parts)
            # Stores differ in how they compute the ETag of an encrypted multipart object.
            is_comparable = layout and reader.has_content_etag and not transfer.reply.header(SSE)
            if is_comparable and multipart_etag([md5 for _, md5 in sent]) != transfer.etag:
                raise CommandFailed(_DAMAGED)
            return target.complete_upload(upload, [part for part, _ in sent], commit)
        except BaseException:
            with self.context.report.attempt(f"{reader.version}, upload {upload.identifier}"):
                self._abort(upload)
            raise

    def _put_part(self, reader: VersionReader, upload: UploadHandle, part: SourcePart) -> tuple[StoredPart, str]:
        """Copy one part, and return the stored part and the MD5 of its content."""
        span, digest = part.span, hashlib.md5(usedforsecurity=False)

        def blocks() -> Iterator[bytes]:
            nonlocal digest
            digest = hashlib.md5(usedforsecurity=False)  # A retry starts again.
            for block in reader.blocks(span.start, span.length):
                digest.update(block)
                yield block

        headers = part.checksum.header if part.checksum else {}
        body: Body = blocks
        if span.length <= reader.buffered_bytes:
            body = b"".join(blocks())
            headers["content-md5"] = base64.b64encode(digest.digest()).decode()
        etag = self.context.target.put_part(upload, span.number, body, span.length, headers).strip('"')
        if is_md5(etag) and etag != digest.hexdigest():
            raise CommandFailed(f"part {span.number} was damaged on its way to the target; run the import again")
        return StoredPart(span.number, span.length, etag, ""), digest.hexdigest()

    def _abort(self, upload: UploadHandle) -> None:
        with suppress(NotFoundError):
            self.context.target.abort_upload(upload)


def _require_unchanged(version: ImportListingEntry, reply: BufferedResponse) -> None:
    found = object_from_headers(version.place.key, reply)
    # Some stores list an SSE-KMS object with a different ETag from the one they send with it.
    is_same = found.etag == version.etag or (uses_kms(reply) and found.modified == int(version.modified.timestamp()))
    if not is_same or found.size != version.size:
        raise CommandFailed("it was overwritten at the source during the import; run the import again")


def _usable_checksum(transfer: _Transfer, fits: Callable[[SourceChecksum], bool]) -> SourceChecksum | None:
    checksum = checksum_of(transfer.reply)
    if checksum is None or (is_supported(checksum) and fits(checksum)):
        return checksum
    transfer.result.changes.append(f"its checksum is CRC64NVME instead of {checksum.algorithm.upper()}")
    return None


def _fits_parts(parts: list[SourcePart], checksum: SourceChecksum) -> bool:
    if not checksum.is_composite:
        return checksum.algorithm.startswith("crc")  # Only CRCs can be combined from those of the parts.
    return all(part.checksum and "-" not in part.checksum.value for part in parts)


def _md5(content: bytes) -> str:
    return hashlib.md5(content, usedforsecurity=False).hexdigest()
