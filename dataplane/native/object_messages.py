"""Converts between the messages of `anvil.v1.ObjectService` and the engine's types.

The attributes of a new object are converted to the headers that an S3 client would send, so that the same code
validates and stores them and policy conditions apply to them.
"""

from __future__ import annotations

import base64
import hashlib
import re
from collections.abc import Mapping
from datetime import UTC, datetime
from typing import Any, Final
from urllib.parse import quote, urlencode

from dataplane.contracts.guards import Fence, PutToken, RecordedPut, WriteGuards
from dataplane.contracts.objects import NO_CONDITIONS, NULL_VERSION, ObjectVersion, WriteConditions
from dataplane.errors import DomainError, InvalidArgument, InvalidContinuationToken, InvalidKey, InvalidRange
from dataplane.native.v1 import objects_pb2 as messages
from dataplane.objects.results import PutResult
from dataplane.ports import MAX_OFFSET, Slice
from dataplane.runtime.url_safe_base64 import decode_url_safe

MAX_PAGE: Final = 1000
MAX_PIECE_BYTES: Final = 1 << 20
"""The maximum size of the data in one message, and of an object in a batch read."""
_MAX_TOKEN_CHARACTERS: Final = 4096
_NULL: Final = "null"
_EPOCH: Final = datetime(1970, 1, 1, tzinfo=UTC)
_DEFAULT_CONTENT_TYPE: Final = "binary/octet-stream"
_NAME: Final = re.compile(r"[!#$%&'*+\-.^_`|~0-9a-z]{1,1024}")
_TOKEN: Final = re.compile(r"[!-~]{1,64}")
_CONTROL: Final = re.compile(r"[\x00-\x1f\x7f]")
_HEADERS: Final = (
    "content_type",
    "content_encoding",
    "content_disposition",
    "content_language",
    "cache_control",
)


# --- Requests ---


def parse_version_id(version_id: str) -> str | None:
    """Convert a request's version id to its stored form, or to None if it is empty."""
    return (NULL_VERSION if version_id == _NULL else version_id) if version_id else None


def version_query_of(version_id: str) -> dict[str, str]:
    return {"versionId": version_id} if version_id else {}


def require_key(key: str) -> None:
    if not key:
        raise InvalidKey("", "a key has at least one character")


def attribute_headers(headers: messages.Headers, metadata: Mapping[str, str], storage_class: str) -> dict[str, str]:
    """Convert object attributes to S3 headers. Raises `InvalidArgument` for values that a header cannot carry."""
    found = {field.name.replace("_", "-"): value for field, value in headers.ListFields()}
    for name, value in metadata.items() if metadata else ():
        if _NAME.fullmatch(name) is None:
            raise InvalidArgument("metadata", name[:100], "names are lower-case letters, digits and !#$%&'*+-.^_`|~")
        found[f"x-amz-meta-{name}"] = value
    if storage_class:
        found["x-amz-storage-class"] = storage_class
    for name, value in found.items():
        if _CONTROL.search(value) or value != value.strip():
            reason = "it has control characters, or blanks at an end, which HTTP clients could not get"
            raise InvalidArgument(name, value[:100], reason)
    return found


def headers_of_put(header: Any) -> dict[str, str]:
    """Return the S3 headers for a put's header message or a CreateUpload request, which share their field names."""
    has_attributes = header.HasField("headers") or header.storage_class or header.metadata
    found = attribute_headers(header.headers, header.metadata, header.storage_class) if has_attributes else {}
    if header.tags:
        found["x-amz-tagging"] = urlencode(header.tags)
    return found


def headers_of_copy(request: messages.CopyObjectRequest) -> dict[str, str]:
    replaces = request.HasField("replacement")
    replacement = request.replacement
    found = attribute_headers(replacement.headers, replacement.metadata, request.storage_class)
    found["x-amz-metadata-directive"] = "REPLACE" if replaces else "COPY"
    source = quote(f"{request.source_bucket}/{request.source_key}", safe="/")
    if request.source_version_id:
        source += f"?versionId={quote(request.source_version_id, safe='')}"
    found["x-amz-copy-source"] = source
    if request.if_source_etag:
        found["x-amz-copy-source-if-match"] = f'"{validate_etag(request.if_source_etag, "if_source_etag")}"'
    return found


def headers_of_conditions(conditions: WriteConditions) -> dict[str, str]:
    """Return the preconditions of a write as S3's headers, which is how policies see them."""
    if conditions.if_none_match:
        return {"if-none-match": "*"}
    return {} if conditions.if_match is None else {"if-match": f'"{conditions.if_match}"'}


def validate_etag(etag: str, name: str) -> str:
    """Validate and return the ETag in the field `name`. Raises `InvalidArgument` if it is malformed."""
    if not etag.isascii() or (not etag.isalnum() and not etag.replace("-", "").isalnum()):
        raise InvalidArgument(name, etag[:100], "an ETag is given as it came, without quotes")
    return etag


def guards_of(conditions: messages.Conditions, token: PutToken | None = None) -> WriteConditions:
    """Convert a request's conditions to `WriteConditions`. Raises `InvalidArgument` if they are contradictory."""
    if token is None and not conditions.ByteSize():
        return NO_CONDITIONS
    etag = validate_etag(conditions.etag, "conditions.etag") if conditions.etag else None
    must_exist = bool(etag or conditions.version_id or conditions.metadata)
    if conditions.absent and must_exist:
        raise InvalidArgument("conditions.absent", True, "what is absent has no ETag, version or metadata")
    return WriteGuards(
        if_match=etag,
        if_none_match=conditions.absent,
        exists=must_exist,
        version_id=parse_version_id(conditions.version_id),
        user_metadata=dict(conditions.metadata),
        token=token,
        fence=fence_of(conditions.fence) if conditions.HasField("fence") else None,
    )


def fence_of(message: messages.Fence) -> Fence:
    if not message.lease or "\0" in message.lease:
        raise InvalidArgument("conditions.fence.lease", message.lease[:100], "name a lease of the bucket")
    return Fence(message.lease, message.token)


def put_token_of(request: Any) -> PutToken | None:
    """Return the token for a message's `idempotency_key`, or None if it has none. Raises `InvalidArgument`."""
    token = request.idempotency_key
    if not token:
        return None
    if _TOKEN.fullmatch(token) is None:
        raise InvalidArgument("idempotency_key", token[:100], "it has 1 to 64 printable ASCII characters")
    return PutToken(token, hashlib.sha256(request.SerializeToString(deterministic=True)).digest())


def slice_of(offset: int, length: int) -> Slice | None:
    """Return a slice that covers the requested range before the size is known, or None for the whole object."""
    if offset < 0 or length <= 0:
        return (offset, None) if offset else None
    return offset, min(offset + length, MAX_OFFSET)


def span_of(offset: int, length: int, size: int) -> tuple[int, int]:
    """Return the requested byte range as [start, stop). Raises `InvalidRange` or `InvalidArgument`."""
    if length < 0:
        raise InvalidArgument("length", length, "it is a number of bytes, or 0 for all up to the end")
    start = max(0, size + offset) if offset < 0 else offset
    if start and start >= size:
        raise InvalidRange(f"offset {offset}", size)
    return start, min(size, start + length) if length else size


def page_size_of(requested: int) -> int:
    if not 0 <= requested <= MAX_PAGE:
        raise InvalidArgument("page_size", requested, f"a page has 1 to {MAX_PAGE} entries; 0 is {MAX_PAGE}")
    return requested or MAX_PAGE


def encode_page_token(after: str) -> str:
    return base64.urlsafe_b64encode(after.encode()).decode()


def decode_page_token(token: str) -> str:
    """Decode a page token to the name after which a listing continues. Raises `InvalidContinuationToken`."""
    if len(token) > _MAX_TOKEN_CHARACTERS:
        raise InvalidContinuationToken
    try:
        after = decode_url_safe(token).decode()
    except ValueError:
        raise InvalidContinuationToken from None
    if "\0" in after:
        raise InvalidContinuationToken
    return after


# --- Replies ---


def object_message(bucket: str, version: ObjectVersion) -> messages.Object:
    found = messages.Object()
    describe_object(found, bucket, version)
    return found


def describe_object(found: messages.Object, bucket: str, version: ObjectVersion) -> None:
    """Fill an existing `Object` message from a version. Empty fields are skipped, because each one costs time."""
    headers, given = version.headers, found.headers
    found.bucket = bucket
    found.key = version.key
    found.size = version.size
    found.etag = version.etag
    found.storage_class = version.storage_class
    if version.version_id or version.in_versioned_bucket:
        found.version_id = version.version_id or _NULL
    for name in _HEADERS:
        if value := getattr(headers, name):
            setattr(given, name, value)
    if not headers.content_type:
        given.content_type = _DEFAULT_CONTENT_TYPE
    if version.user_metadata:
        found.metadata.update(version.user_metadata)
    _set_time(found.last_modified, version.last_modified)


def put_message(result: PutResult | RecordedPut, change: str) -> messages.PutObjectResponse:
    message = messages.PutObjectResponse(
        version_id=format_version_id(result.version_id), etag=result.etag, size=result.size, change=change
    )
    _set_time(message.last_modified, result.last_modified)
    return message


def _set_time(timestamp: Any, moment: datetime) -> None:
    """Set a `Timestamp` from an aware datetime. This is five times as fast as `Timestamp.FromDatetime`."""
    passed = moment - _EPOCH
    timestamp.seconds = passed.days * 86400 + passed.seconds
    timestamp.nanos = passed.microseconds * 1000


def format_version_id(version_id: str | None) -> str:
    """Format the version id of a write or delete for a response. None, for an unversioned bucket, becomes ""."""
    return "" if version_id is None else version_id or _NULL


def failure_message(error: DomainError) -> Any:
    return messages.Failure(reason=type(error).__name__, message=str(error))
