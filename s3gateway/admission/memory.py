"""Estimates the memory that a request must reserve before it reads a body or an object.

Small bodies are not counted, because the limit on in-flight requests already bounds their total.
"""

from __future__ import annotations

from typing import Final

from dataplane.contracts.buckets import BucketRecord
from dataplane.contracts.objects import ObjectVersion
from dataplane.objects.compression.blocks import BLOCK_BYTES
from s3gateway.http.request import S3Request
from s3gateway.routing.spec import BodyKind
from s3gateway.settings import KIB, GatewaySettings

READ_AHEAD_BYTES: Final = 256 * KIB
"""The amount of a request body that the listener reads ahead of the application."""
DOCUMENT_COPIES: Final = 4
"""The memory needed for a document, as a multiple of its size. It is buffered whole and parsed into a tree."""


def declared_length(request: S3Request) -> int | None:
    """Return the request's Content-Length, or None if it has no valid one."""
    text = request.headers.get(b"content-length")
    return int(text) if text is not None and text.isdigit() and len(text) < 20 else None


def body_memory(request: S3Request, kind: BodyKind, bucket: BucketRecord | None, settings: GatewaySettings) -> int:
    """Return the bytes to reserve for a request body (an object, part, form or document), or 0 if it is small."""
    if kind is BodyKind.NONE:
        return 0
    length = declared_length(request)
    if length is not None and length <= settings.small_body_bytes:
        return 0
    if kind is BodyKind.STREAM:
        return stream_memory(length, bucket, settings)
    return DOCUMENT_COPIES * (settings.max_xml_bytes if length is None else min(length, settings.max_xml_bytes))


def stream_memory(length: int | None, bucket: BucketRecord | None, settings: GatewaySettings) -> int:
    """Return the bytes to reserve for an uploaded object or part. `length` is None if it is unknown."""
    limit = settings.segment_bytes + READ_AHEAD_BYTES
    if bucket is not None and (settings.compresses_by_default if bucket.compression is None else bucket.compression):
        limit += 2 * BLOCK_BYTES  # One block is received while another is compressed.
    if length is None:
        return limit
    return 0 if length <= settings.small_body_bytes else min(length, limit)


def copy_memory(wanted: int, settings: GatewaySettings) -> int:
    """Return the bytes to reserve for copying `wanted` bytes of an object."""
    return min(wanted, settings.segment_bytes * 3)


def response_memory(version: ObjectVersion, wanted: int, settings: GatewaySettings) -> int:
    """Return the bytes to reserve for sending `wanted` bytes of a sharded object.

    This covers the segment being sent and the next one. Even a small range may have to read a whole segment.
    A compressed object needs a stored segment and two blocks.
    """
    if version.compressed_size is not None:
        return min(version.compressed_size, settings.segment_bytes) + min(version.size, 2 * BLOCK_BYTES)
    return min(version.size, settings.segment_bytes * (1 if wanted <= settings.segment_bytes else 2))
