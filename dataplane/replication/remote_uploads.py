"""Replicates an object to an external S3 endpoint (a remote), with the same parts so that it gets the same ETag."""

from __future__ import annotations

import asyncio
import base64
import hashlib
import re
from collections.abc import Awaitable, Callable, Mapping, Sequence
from contextlib import aclosing, suppress
from dataclasses import asdict, replace
from datetime import UTC, datetime
from functools import partial
from typing import Final, NamedTuple
from urllib.parse import quote, urlencode

from anvil.s3.part_plan import plan_parts
from anvil.s3.protocol import complete_upload_body, read_write_result, timestamp
from dataplane.contracts.buckets import BucketRecord
from dataplane.contracts.checksums import Checksum, ChecksumAlgorithm, ChecksumType
from dataplane.contracts.objects import ObjectVersion
from dataplane.objects.checksums import multipart_checksum, supports_type
from dataplane.objects.delegation import IsReplicated
from dataplane.replication.attempt import ReplicationAttempt, ReplicationError
from dataplane.replication.remote_requests import VERSION_ID, RemoteBucketClient, ReplicaRejectedError
from dataplane.replication.remote_target import UNVERSIONED, ReplicaWriteResult
from dataplane.replication.rules import REPLICA_CHECKSUM, REPLICA_OF
from dataplane.transport.remote_s3 import RemoteResponse

LARGE_BYTES: Final = 1 << 20
"""The minimum size at which it is worth checking whether a remote Anvil already has the version."""
_MD5: Final = re.compile("[0-9a-f]{32}")
_HEADERS: Final = {
    "content_type": "content-type",
    "content_encoding": "content-encoding",
    "content_disposition": "content-disposition",
    "content_language": "content-language",
    "cache_control": "cache-control",
    "expires": "expires",
    "website_redirect": "x-amz-website-redirect-location",
}
_NO_CHECKSUM: Final = "The replica lacks the original's additional checksum, which the remote does not keep."
_OTHER_PARTS: Final = "The replica has another ETag, because the remote accepts only parts of equal size."
_OPTIONAL_HEADERS: Final = {
    "tagging": "",  # `RemoteDestination` checks and reports the tags.
    "website-redirect-location": "The replica lacks the original's website redirect, which the remote does not accept.",
    "checksum-": _NO_CHECKSUM,
}
"""The headers, after `x-amz-`, that are left out for a remote that does not support them, and the note for each."""

ReplicaMetadata = Callable[[BucketRecord, ObjectVersion, IsReplicated], Awaitable[tuple[dict[str, str], list[str]]]]
"""Returns the user metadata that is safe to give a version's replica, and a note for each entry that differs."""


class _Part(NamedTuple):
    number: int
    size: int
    md5: str
    checksum: Checksum | None


async def put_object(
    requests: RemoteBucketClient,
    attempt: ReplicationAttempt,
    source: ObjectVersion,
    storage_class: str,
    metadata_of: ReplicaMetadata,
) -> ReplicaWriteResult:
    key, replica_id = attempt.key, attempt.replica_id
    if source.size >= LARGE_BYTES and (await _head(requests, key, replica_id)).get(VERSION_ID) == replica_id:
        return ReplicaWriteResult(None)
    metadata, omitted = await metadata_of(attempt.bucket, source, attempt.is_replicated)
    headers = _headers(source, storage_class, metadata)
    if not source.parts:
        headers |= {REPLICA_OF: replica_id, **_integrity_headers(source.etag, _checksum_to_send(source.checksum))}
    while True:
        try:
            version_id, notes = await _put(requests, attempt, source, headers)
        except ReplicaRejectedError as refusal:
            if (refused := _refused_header(refusal, headers)) is None:
                raise
            headers = {name: value for name, value in headers.items() if not name.startswith(f"x-amz-{refused}")}
            omitted.append(_OPTIONAL_HEADERS[refused])
        else:
            return ReplicaWriteResult(version_id, tuple(filter(None, (*omitted, *notes))))


def _refused_header(refusal: ReplicaRejectedError, headers: Mapping[str, str]) -> str | None:
    """Return the entry of `_OPTIONAL_HEADERS` that may have caused a refusal, or None."""
    if not refusal.is_unsupported:
        return None
    sent = [each for each in _OPTIONAL_HEADERS if any(name.startswith(f"x-amz-{each}") for name in headers)]
    if "x-amz-" in (message := refusal.remote_message.lower()):
        sent = [each for each in sent if f"x-amz-{each}" in message]
    return sent[0] if sent else None


async def _put(
    requests: RemoteBucketClient, attempt: ReplicationAttempt, source: ObjectVersion, headers: Mapping[str, str]
) -> tuple[str, list[str]]:
    """Write the replica. Return its version id, and a note for each thing that it lacks."""
    if not source.parts:
        body = partial(attempt.delegate.read, source, 0, source.size)
        response = await requests.send("PutObject", "PUT", attempt.key, headers=headers, body=body, size=source.size)
        return response.headers.get(VERSION_ID) or UNVERSIONED, []
    parts, notes = [_Part(part.number, part.size, part.etag, part.checksum) for part in source.parts], []
    try:
        response, has_checksum = await _put_parts(requests, attempt, source, parts, headers)
    except ReplicaRejectedError as refusal:
        is_even = all(part.size == parts[0].size for part in parts[:-1]) and parts[-1].size <= parts[0].size
        if refusal.code != "InvalidPart" or is_even:  # R2 refuses uneven parts, and only when the upload is completed.
            raise
        without_checksum = replace(source, checksum=None)
        parts, notes = await _equal_parts(attempt, source), [_OTHER_PARTS]
        response, _ = await _put_parts(requests, attempt, without_checksum, parts, headers)
        has_checksum = _checksum_to_send(source.checksum) is None
    return await _completed_version(requests, attempt, response), notes if has_checksum else [*notes, _NO_CHECKSUM]


async def _equal_parts(attempt: ReplicationAttempt, source: ObjectVersion) -> list[_Part]:
    parts = []
    for span in plan_parts(source.size):
        digest = hashlib.md5(usedforsecurity=False)
        async with aclosing(attempt.delegate.read(source, span.start, span.start + span.length)) as pieces:
            async for piece in pieces:
                await asyncio.to_thread(digest.update, piece)
        parts.append(_Part(span.number, span.length, digest.hexdigest(), None))
    return parts


async def _put_parts(
    requests: RemoteBucketClient,
    attempt: ReplicationAttempt,
    source: ObjectVersion,
    planned: Sequence[_Part],
    headers: Mapping[str, str],
) -> tuple[RemoteResponse, bool]:
    """Replicate an object as a multipart upload.

    Return the CompleteMultipartUpload response, and whether the replica has the original's checksum.
    """
    key, checksum = attempt.key, _checksum_to_send(source.checksum)
    complete_headers = {REPLICA_OF: attempt.replica_id}
    upload, by_parts = await _create_upload(requests, source, {**headers, **complete_headers})
    if checksum is not None and by_parts:
        if checksum.type is ChecksumType.FULL_OBJECT:  # Garage refuses a type without a value.
            complete_headers |= {"x-amz-checksum-type": checksum.type.value, **_integrity_headers("", checksum)}
    elif checksum is not None and not _is_derivable_from_parts(source):
        complete_headers[REPLICA_CHECKSUM] = f"{checksum.algorithm.value}:{checksum.value}"
    try:
        start, parts = 0, []
        for part in planned:
            sent = part.checksum if by_parts else None
            response = await requests.send(
                "UploadPart",
                "PUT",
                key,
                {"partNumber": str(part.number), **upload},
                headers=_integrity_headers(part.md5, sent),
                body=partial(attempt.delegate.read, source, start, start + part.size),
                size=part.size,
            )
            checksums = {} if sent is None else {sent.algorithm.value: sent.value}
            parts.append((part.number, response.headers.get("etag", ""), checksums))
            start += part.size
        document = complete_upload_body(parts)
        done = await requests.send(
            "CompleteMultipartUpload", "POST", key, upload, headers=complete_headers, body=document
        )
    except BaseException:
        with suppress(ReplicationError):  # The first failure is the one to report.
            await asyncio.shield(requests.send("AbortMultipartUpload", "DELETE", key, upload))
        raise
    result = requests.parse("CompleteMultipartUpload", done, read_write_result)
    if not result.etag and not result.key:  # Ceph 16 sends no ETag.
        raise requests.invalid_response_error("CompleteMultipartUpload")
    return done, checksum is None or by_parts or result.checksums.get(checksum.algorithm.value) == checksum.value


async def _create_upload(
    requests: RemoteBucketClient, source: ObjectVersion, headers: Mapping[str, str]
) -> tuple[dict[str, str], bool]:
    """Start a multipart upload. Return its `uploadId` query, and whether to send a checksum with each part."""
    checksum, response = _checksum_to_send(source.checksum), None
    if checksum is not None and _is_derivable_from_parts(source):
        checksum_headers = {
            "x-amz-checksum-algorithm": checksum.algorithm.value.upper(),
            "x-amz-checksum-type": checksum.type.value,
        }
        try:
            response = await requests.send(
                "CreateMultipartUpload", "POST", source.key, {"uploads": ""}, headers={**headers, **checksum_headers}
            )
        except ReplicaRejectedError as refusal:
            if refusal.status not in (400, 501):  # These may mean that the remote does not know the algorithm.
                raise
    by_parts = response is not None
    response = response or await requests.send(
        "CreateMultipartUpload", "POST", source.key, {"uploads": ""}, headers=headers
    )
    if not (upload_id := requests.parse("CreateMultipartUpload", response, read_write_result).upload_id):
        raise requests.invalid_response_error("CreateMultipartUpload")
    return {"uploadId": upload_id}, by_parts


def _is_derivable_from_parts(source: ObjectVersion) -> bool:
    """Return whether an upload can produce the object's checksum. A copy with a new algorithm keeps its old parts."""
    checksum = source.checksum
    if checksum is None or not supports_type(checksum.algorithm, checksum.type):
        return False
    return multipart_checksum(checksum.algorithm, checksum.type, source.parts) is not None


async def _completed_version(
    requests: RemoteBucketClient, attempt: ReplicationAttempt, response: RemoteResponse
) -> str:
    """Return the new version's id, looking it up if the store sent its headers before a slow completion finished."""
    if version_id := response.headers.get(VERSION_ID):
        return version_id
    for named in (attempt.replica_id, None):
        found = await _head(requests, attempt.key, named)
        if found.get("etag") == read_write_result(response.body).etag:
            return found.get(VERSION_ID) or UNVERSIONED
    return UNVERSIONED


async def _head(requests: RemoteBucketClient, key: str, version_id: str | None) -> Mapping[str, str]:
    try:
        return (await requests.send("HeadObject", "HEAD", key, {"versionId": version_id} if version_id else {})).headers
    except ReplicaRejectedError:
        return {}


def _integrity_headers(etag: str, checksum: Checksum | None) -> dict[str, str]:
    """Return the headers with which the remote verifies the bytes."""
    headers = {} if checksum is None else {f"x-amz-checksum-{checksum.algorithm.value}": checksum.value}
    if _MD5.fullmatch(etag):
        headers["content-md5"] = base64.b64encode(bytes.fromhex(etag)).decode()
    return headers


def _checksum_to_send(checksum: Checksum | None) -> Checksum | None:
    """Return the checksum to send. CRC64NVME is omitted, as stores either compute it by default or lack support."""
    return None if checksum is None or checksum.algorithm is ChecksumAlgorithm.CRC64NVME else checksum


def _headers(source: ObjectVersion, storage_class: str, metadata: Mapping[str, str]) -> dict[str, str]:
    headers = {_HEADERS[name]: value for name, value in asdict(source.headers).items() if value}
    headers |= {f"x-amz-meta-{name}": value for name, value in metadata.items()}
    if source.tags:
        headers["x-amz-tagging"] = urlencode(source.tags, quote_via=quote)
    if (storage_class := storage_class or source.storage_class) != "STANDARD":
        headers["x-amz-storage-class"] = storage_class
    if source.retain_until is not None and source.retain_until > datetime.now(UTC):
        headers["x-amz-object-lock-mode"] = source.lock_mode
        headers["x-amz-object-lock-retain-until-date"] = timestamp(source.retain_until)
    if source.legal_hold:
        headers["x-amz-object-lock-legal-hold"] = "ON"
    return headers
