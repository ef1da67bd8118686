"""Handles CopyObject. The engine verifies the source, and shares its stored data with the copy when it can."""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from dataclasses import asdict, replace
from datetime import UTC, datetime
from typing import NamedTuple

from dataplane.contracts.buckets import DocumentKind, Versioning
from dataplane.contracts.checksums import ChecksumAlgorithm
from dataplane.contracts.guards import VersionReservation, WriteGuards
from dataplane.contracts.objects import ObjectAttributes, WriteConditions, WriteKind
from dataplane.errors import OperationAborted
from dataplane.metadata.records.version_ids import id_after, new_id
from dataplane.objects.replaced_versions import change_latest
from dataplane.objects.results import PutResult
from s3gateway.body.checksums import parse_algorithm
from s3gateway.http.errors import S3Error, invalid_argument
from s3gateway.http.preconditions import write_conditions
from s3gateway.http.request import header_text
from s3gateway.http.response import Headers, Response, xml_response
from s3gateway.operations.bucket_lifecycle import expiration_headers
from s3gateway.operations.call import Call
from s3gateway.operations.copy_source import (
    MAX_COPY_BYTES,
    CopySource,
    open_copy_source,
    require_tagging,
    source_too_large,
)
from s3gateway.operations.keepalive import respond_to_copy
from s3gateway.operations.new_object import admit_object
from s3gateway.operations.object_headers import encryption_headers, is_encrypted, written_version_headers
from s3gateway.operations.object_restore import require_restored_source
from s3gateway.operations.request_acl import new_attributes
from s3gateway.operations.sse import needs_seal
from s3gateway.shapes.copy_result import copy_document

_METADATA_DIRECTIVE = b"x-amz-metadata-directive"
_TAGGING_DIRECTIVE = b"x-amz-tagging-directive"
_CHANGES = frozenset(
    (
        b"x-amz-storage-class",
        b"x-amz-website-redirect-location",
    )
)
"""The headers that make copying an object onto itself a valid change."""


class PlannedCopy(NamedTuple):
    source: CopySource
    attributes: ObjectAttributes
    """The attributes of the new object."""
    algorithm: ChecksumAlgorithm | None
    """The requested checksum algorithm, which may differ from that of the source."""

    async def store(self, call: Call, guards: WriteConditions) -> PutResult:
        source, attributes, algorithm = self
        checksum = source.version.checksum
        if (body := source.remote_body(algorithm or (None if checksum is None else checksum.algorithm))) is not None:
            return await call.objects.put(call.bucket, call.key, body, attributes, guards, kind=WriteKind.COPY)
        return await call.objects.copy(
            source.bucket, source.version, call.bucket, call.key, attributes, guards, checksum_algorithm=algorithm
        )


async def copy_object(call: Call) -> Response:
    """Copy a version to the request's key and return a CopyObjectResult."""
    planned = await plan_copy(call)
    reservation = VersionReservation(asyncio.Lock())
    guards = WriteGuards(**asdict(write_conditions(call.request.headers)), reservation=reservation)

    async def reply_headers(version_id: str | None, modified: datetime) -> Headers:
        source, attributes, _ = planned
        reply = source.headers() + written_version_headers(version_id)
        reply += encryption_headers(attributes.seal, encrypts=call.settings.encrypts_at_rest, written=True)
        if DocumentKind.LIFECYCLE in call.bucket.documents:
            reply += await expiration_headers(call, call.key, source.version.size, attributes.tags, modified)
        return reply

    async def early_headers() -> Headers:
        state, now = await call.objects.bucket_state(call.bucket), datetime.now(UTC)
        if state.versioning is Versioning.ENABLED:
            async with reservation.lock:
                reservation.version_id = reservation.version_id or await _next_version_id(call, now)
        return await reply_headers(reservation.version_id, now)

    async def plan_again() -> PlannedCopy:
        nonlocal planned
        planned = await plan_copy(call)
        if reservation.version_id is not None:
            raise OperationAborted(f"the key {call.key!r}")  # The headers have named the former source version.
        return planned

    async def copy(plan: PlannedCopy) -> Response:
        result = await plan.store(call, guards)
        document = copy_document("CopyObjectResult", result.etag, result.last_modified, result.checksum, typed=True)
        return xml_response(document, headers=await reply_headers(result.version_id, result.last_modified))

    async def work() -> Response:
        try:
            return await change_latest(planned, copy, plan_again)
        except OperationAborted as error:
            if reservation.version_id is None:
                raise
            # The conflict is with the headers that were sent early, so only a new request can succeed.
            raise S3Error("ServiceUnavailable", "The key was written during the copy. Repeat the request.") from error

    return await (respond_to_copy(call, work, early_headers) if planned.source.version.inline is None else work())


async def _next_version_id(call: Call, now: datetime) -> str:
    page = await call.objects.list_versions(call.bucket, prefix=call.key, limit=1)
    latest = next((version for version in page.versions if version.key == call.key), None)
    return new_id(now) if latest is None else id_after(now, latest.version_id, latest.last_modified)


async def plan_copy(call: Call) -> PlannedCopy:
    """Validate and authorize the copy that the headers describe, and reserve the memory for it."""
    headers = call.request.headers
    replace_metadata = _is_replace(headers, _METADATA_DIRECTIVE)
    replace_tags = _is_replace(headers, _TAGGING_DIRECTIVE)
    requested = await new_attributes(call, headers)
    algorithm = _checksum_algorithm(headers)
    source = await open_copy_source(call)
    require_restored_source(call.settings, source.version)
    if source.version.size > MAX_COPY_BYTES:
        raise source_too_large()
    becomes_encrypted = call.settings.encrypts_at_rest and not is_encrypted(source.version, default=True)
    if _is_self_copy(call, source) and not (
        replace_metadata
        or replace_tags
        or algorithm
        or _has_changes(headers)
        or needs_seal(headers, call.bucket)
        or source.version.seal is not None  # The copy removes the seal.
        or becomes_encrypted
    ):
        raise S3Error(
            "InvalidRequest",
            "This copy request is illegal because it is trying to copy an object to itself without changing the "
            "object's metadata, storage class, website redirect location or encryption attributes.",
        )
    if copies_tags(call, source):
        await require_tagging(call, source)
    attributes = _attributes(requested, source, replace_metadata=replace_metadata, replace_tags=replace_tags)
    attributes = await admit_object(call, headers, attributes, size=source.version.size, source=source.version)
    await call.hold_for_copy(source.version)
    return PlannedCopy(source, attributes, algorithm)


def copies_tags(call: Call, source: CopySource) -> bool:
    return bool(source.version.tags) and not _is_replace(call.request.headers, _TAGGING_DIRECTIVE)


def _is_replace(headers: Mapping[bytes, bytes], name: bytes) -> bool:
    """Return whether a directive header is REPLACE rather than the default, COPY."""
    raw = headers.get(name)
    if raw is None:
        return False
    value = header_text(raw)
    if value not in ("COPY", "REPLACE"):
        raise invalid_argument(name.decode(), value, f"Unknown {name.decode().removeprefix('x-amz-')}.")
    return value == "REPLACE"


def _checksum_algorithm(headers: Mapping[bytes, bytes]) -> ChecksumAlgorithm | None:
    raw = headers.get(b"x-amz-checksum-algorithm")
    return None if raw is None else parse_algorithm(header_text(raw))


def _is_self_copy(call: Call, source: CopySource) -> bool:
    return source.bucket.id == call.bucket.id and source.version.key == call.key and not source.named_version


def _has_changes(headers: Mapping[bytes, bytes]) -> bool:
    return any(name in headers for name in _CHANGES)


def _attributes(
    requested: ObjectAttributes, source: CopySource, *, replace_metadata: bool, replace_tags: bool
) -> ObjectAttributes:
    """Return the copy's attributes, taking metadata and tags from the source unless their directive is REPLACE.

    All other attributes come from the request. As in S3, the website redirect, storage class and locks are never
    copied.
    """
    version = source.version
    attributes = requested
    if not replace_metadata:
        content = replace(version.headers, website_redirect=requested.headers.website_redirect)
        attributes = replace(attributes, headers=content, user_metadata=version.user_metadata)
    if not replace_tags:
        attributes = replace(attributes, tags=version.tags)
    return attributes
