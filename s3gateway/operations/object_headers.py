"""Builds the response headers that describe an object version, for reads and writes.

Headers are lists of byte pairs. Constant pairs are built only once.
"""

from __future__ import annotations

import base64
from datetime import datetime
from typing import Final

from dataplane.contracts.checksums import Checksum, ChecksumAlgorithm
from dataplane.contracts.objects import NO_HEADERS, ObjectVersion, restore_expiry
from dataplane.contracts.seals import ObjectSeal, SealKind
from s3gateway.body.checksums import HEADER_BY_ALGORITHM
from s3gateway.http.headers import (
    DEFAULT_CONTENT_TYPE_LINES,
    Header,
    content_header_lines,
    http_date,
    iso_date,
    user_metadata_headers,
    version_header,
)
from s3gateway.shapes.encryption import BUCKET_KEY, CONTEXT, CUSTOMER, CUSTOMER_ALGORITHM, KMS_KEY, SSE

ACCEPT_RANGES: Final = (b"accept-ranges", b"bytes")
SSE_S3: Final = (SSE, b"AES256")
_CUSTOMER_KEY: Final = (CUSTOMER_ALGORITHM, b"AES256")
DELETE_MARKER: Final = (b"x-amz-delete-marker", b"true")
_VERSION_ID: Final = b"x-amz-version-id"
_CHECKSUM_NAME: Final = {algorithm: HEADER_BY_ALGORITHM[algorithm].encode() for algorithm in ChecksumAlgorithm}


def is_encrypted(version: ObjectVersion, default: bool) -> bool:
    """Return whether a version is encrypted at rest.

    If it was loaded without its content, as for HEAD, return `default`, which is the node's setting.
    """
    if (body := version.inline or version.packed or version.blob) is not None:
        return body.encryption is not None
    if version.parts:
        return version.parts[0].blob.encryption is not None
    return default


def encryption_headers(seal: ObjectSeal | None, *, encrypts: bool, written: bool = False) -> list[Header]:
    """Return the server-side encryption headers.

    `encrypts` is whether the node encrypts at rest, and `written` is whether the response is to a write.
    """
    if seal is None:
        return [SSE_S3] if encrypts else []
    if seal.kind is SealKind.CUSTOMER:
        return [_CUSTOMER_KEY, (CUSTOMER + b"key-md5", seal.customer_key_md5.encode())]
    headers = [(SSE, seal.kind.value.encode()), (KMS_KEY, seal.holder_key.encode())]
    if seal.bucket_key:
        headers.append((BUCKET_KEY, b"true"))
    if seal.context and written:
        headers.append((CONTEXT, base64.b64encode(seal.context.encode())))
    return headers


def object_headers(version: ObjectVersion, *, encrypts: bool, named: bool = False) -> list[Header]:
    """Return the headers of a 200 or 206 response, except for the length, range and checksums.

    `encrypts` is whether the node encrypts at rest, and `named` is whether the request named the version.
    """
    headers = [
        (b"last-modified", http_date(version.last_modified)),
        (b"etag", b'"%b"' % version.etag.encode()),
        ACCEPT_RANGES,
    ]
    content = version.headers
    headers += DEFAULT_CONTENT_TYPE_LINES if content is NO_HEADERS else content_header_lines(content)
    if version.seal is not None:
        headers += encryption_headers(version.seal, encrypts=encrypts)
    elif is_encrypted(version, encrypts):
        headers.append(SSE_S3)
    if includes_version_id(version, named=named):
        headers.append((_VERSION_ID, version_header(version.version_id)))
    if version.user_metadata:
        headers += user_metadata_headers(version.user_metadata)
    if version.tags:
        headers.append((b"x-amz-tagging-count", b"%d" % len(version.tags)))
    if version.storage_class != "STANDARD":
        headers.append((b"x-amz-storage-class", version.storage_class.encode()))
    if version.lock_mode and version.retain_until is not None:
        headers.append((b"x-amz-object-lock-mode", version.lock_mode.encode()))
        headers.append((b"x-amz-object-lock-retain-until-date", iso_date(version.retain_until).encode()))
    if version.legal_hold is not None:
        headers.append((b"x-amz-object-lock-legal-hold", b"ON" if version.legal_hold else b"OFF"))
    return headers


def restore_headers(version: ObjectVersion, now: datetime, *, is_remote: bool = False) -> list[Header]:
    """Return the x-amz-restore header if the version is archived and currently restored."""
    until = restore_expiry(now, version.restored_until)
    if until is None:
        return []
    if is_remote:
        return [(b"x-amz-restore", b'ongoing-request="true"')]
    return [(b"x-amz-restore", b'ongoing-request="false", expiry-date="%b"' % http_date(until))]


def checksum_headers(checksum: Checksum) -> list[Header]:
    return [
        (_CHECKSUM_NAME[checksum.algorithm], checksum.value.encode()),
        (b"x-amz-checksum-type", checksum.type.value.encode()),
    ]


def includes_version_id(version: ObjectVersion, *, named: bool) -> bool:
    """Return whether a response includes the version ID.

    In a bucket that was never versioned, it does so only if the request specified a version (`named`).
    """
    return named or bool(version.version_id) or version.in_versioned_bucket


def read_version_headers(version: ObjectVersion, *, named: bool) -> list[Header]:
    """Return the x-amz-version-id header for a read, if it applies."""
    return version_headers(version.version_id) if includes_version_id(version, named=named) else []


def version_headers(version_id: str | None) -> list[Header]:
    """Return the x-amz-version-id header for a change or deletion, or none if the bucket was never versioned."""
    return [] if version_id is None else [(_VERSION_ID, version_header(version_id))]


def write_response_headers(
    etag: str, checksum: Checksum | None, version_id: str | None, *, encrypts: bool, seal: ObjectSeal | None = None
) -> list[Header]:
    """Return the response headers for a write of a whole object."""
    headers = [(b"etag", b'"%b"' % etag.encode())]
    if seal is not None:
        headers += encryption_headers(seal, encrypts=encrypts, written=True)
    elif encrypts:
        headers.append(SSE_S3)
    if checksum is not None:
        headers += checksum_headers(checksum)
    if version_id:
        headers += version_headers(version_id)
    return headers


def written_version_headers(version_id: str | None) -> list[Header]:
    """Return the x-amz-version-id header for a write. S3 omits it for the null version of suspended versioning."""
    return version_headers(version_id) if version_id else []
