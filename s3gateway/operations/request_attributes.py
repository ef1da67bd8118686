"""Converts the headers of PutObject, CopyObject and CreateMultipartUpload to `ObjectAttributes`.

Headers of unsupported features are rejected by name, because a request for protection or encryption must never be
silently ignored.
"""

from __future__ import annotations

from collections.abc import Mapping
from datetime import datetime
from functools import lru_cache
from typing import Final

from dataplane.contracts.buckets import BucketRecord, Retention
from dataplane.contracts.minio_differences import MinioDifference
from dataplane.contracts.objects import CLASS_NAME, NO_HEADERS, ObjectAttributes
from s3gateway.body.checksums import HEADER_BY_ALGORITHM
from s3gateway.http.errors import S3Error, no_object_lock, not_implemented
from s3gateway.http.headers import content_headers, user_metadata
from s3gateway.http.request import header_text
from s3gateway.settings import GatewaySettings
from s3gateway.shapes.encryption import check_encryption
from s3gateway.shapes.object_lock import (
    HOLD_HEADER,
    MODE_HEADER,
    UNTIL_HEADER,
    parse_hold_header,
    parse_retention_headers,
)
from s3gateway.shapes.tagging import parse_tag_header

_SKIPPED_HEADERS: Final = frozenset(
    (
        b"x-amz-date",
        b"x-amz-content-sha256",
        b"x-amz-decoded-content-length",
        b"x-amz-trailer",
        b"x-amz-security-token",
        b"x-amz-user-agent",
        b"x-amz-sdk-checksum-algorithm",
        *(header.encode() for header in HEADER_BY_ALGORITHM.values()),
        b"x-amz-checksum-algorithm",
        b"x-amz-checksum-type",
        b"x-amz-request-payer",
        b"x-amz-expected-bucket-owner",
        b"x-amz-website-redirect-location",
    )
)
"""The x-amz-* headers that can be skipped here, because they concern the transport or are read elsewhere."""

_TAGGING: Final = b"x-amz-tagging"
_STORAGE_CLASS: Final = b"x-amz-storage-class"
_LOCK_PREFIX: Final = b"x-amz-object-lock-"
_LOCK_HEADERS: Final = frozenset((MODE_HEADER, UNTIL_HEADER, HOLD_HEADER))
_WRITE_OFFSET: Final = b"x-amz-write-offset-bytes"


def parse_attributes(
    headers: Mapping[bytes, bytes],
    *,
    bucket: BucketRecord,
    owner: str,
    settings: GatewaySettings,
    now: datetime | None,
    has_foreign_tags: bool = False,
) -> ObjectAttributes:
    """Parse a new object's attributes from its headers.

    Retention dates are compared with `now`. Raises `S3Error` if an attribute cannot be stored as requested.
    """
    content = content_headers(headers)
    for name in headers:
        if name.startswith(b"x-amz-") and name not in _SKIPPED_HEADERS:
            break
    else:
        return _default_attributes(owner) if content is NO_HEADERS else ObjectAttributes(headers=content, owner=owner)
    check_encryption(headers)
    if _WRITE_OFFSET in headers:
        raise not_implemented("x-amz-write-offset-bytes", MinioDifference.APPEND.message)
    tagging = headers.get(_TAGGING)
    retention, legal_hold = _object_lock(headers, bucket, now)
    return ObjectAttributes(
        headers=content,
        user_metadata=user_metadata(headers, settings.max_user_metadata_bytes),
        tags={} if not tagging else parse_tag_header(tagging, is_foreign=has_foreign_tags),
        storage_class=storage_class(headers),
        owner=owner,
        retain_until=retention.until if retention else None,
        lock_mode=retention.mode if retention else "",
        legal_hold=legal_hold,
    )


@lru_cache(maxsize=1024)
def _default_attributes(owner: str) -> ObjectAttributes:
    """Return an owner's default attributes. They are cached because most small writes set no attributes."""
    return ObjectAttributes(owner=owner)


def storage_class(headers: Mapping[bytes, bytes]) -> str:
    raw = headers.get(_STORAGE_CLASS)
    if raw is None:
        return "STANDARD"
    value = header_text(raw)
    if not CLASS_NAME.fullmatch(value):  # `new_attributes` checks whether the class exists.
        raise S3Error("InvalidStorageClass", fields={"StorageClassRequested": value})
    return value


def _object_lock(
    headers: Mapping[bytes, bytes], bucket: BucketRecord, now: datetime | None
) -> tuple[Retention | None, bool | None]:
    """Parse the retention and legal hold headers."""
    names = [name for name in headers if name.startswith(_LOCK_PREFIX)]
    if not names:
        return None, None
    for name in names:
        if name not in _LOCK_HEADERS:  # This covers event holds and any future lock headers.
            raise not_implemented(header_text(name))
    if not bucket.object_lock:
        raise no_object_lock()
    return parse_retention_headers(headers, now), parse_hold_header(headers)
