"""Handles RenameObject, which moves an object and its attributes to another key of its bucket in one transaction.

AWS supports it only in directory buckets, with a read-write session. Anvil requires permission to read and delete the
old key and to write the new one.
"""

from __future__ import annotations

import hashlib
import re
from collections.abc import Mapping
from functools import partial
from typing import Final

from dataplane.access.actions import OBJECT_DELETE, OBJECT_WRITE
from dataplane.contracts.objects import NO_READ_CONDITIONS, ObjectVersion, RenameRequest
from dataplane.objects.replaced_versions import change_latest
from s3gateway.authorization.condition_values import NO_EXTRA_VALUES
from s3gateway.authorization.stages import ResourceAccess
from s3gateway.http.errors import invalid_argument
from s3gateway.http.percent import decode
from s3gateway.http.preconditions import (
    IF_MATCH,
    IF_MODIFIED_SINCE,
    IF_NONE_MATCH,
    IF_UNMODIFIED_SINCE,
    RENAME_SOURCE_PREFIX,
    read_conditions,
)
from s3gateway.http.request import header_text
from s3gateway.http.response import Response
from s3gateway.operations.call import Call
from s3gateway.operations.copy_source import (
    CopySource,
    ambiguous_source,
    is_readable,
    read_source,
    require_conditions,
    require_tagging,
    source_candidates,
)
from s3gateway.operations.keepalive import accepts_late_errors, respond_to_copy
from s3gateway.operations.links import is_link
from s3gateway.operations.new_object import require_link_target
from s3gateway.operations.sse import reseal_version
from s3gateway.routing.addressing import check_key

_SOURCE: Final = b"x-amz-rename-source"
_TOKEN: Final = b"x-amz-client-token"
_TOKEN_PATTERN: Final = re.compile(r"[!-~]{1,64}")
_CONDITIONS: Final = (IF_MATCH, IF_NONE_MATCH, IF_MODIFIED_SINCE, IF_UNMODIFIED_SINCE)


async def rename_object(call: Call) -> Response:
    """Rename an object and respond with an empty 200. A retry with the same client token also succeeds."""
    headers, bucket = call.request.headers, call.bucket
    literal, keys = _source_keys(headers)
    token = _client_token(headers)
    request = _digest(headers, literal, call.key)
    if token and await call.objects.was_renamed(bucket, token, request):
        return Response(200)
    # Unlike a copy, a rename never falls back to the other interpretation, or repeating it would move a second object.
    if len(keys) > 1 and await is_readable(call, bucket, keys[1]):
        raise ambiguous_source(_SOURCE.decode(), keys)
    old_key = keys[0]
    await call.authorization.require(
        ResourceAccess(OBJECT_DELETE, ("s3:DeleteObject",), bucket, old_key, NO_EXTRA_VALUES)
    )

    async def plan() -> RenameRequest:
        version = await _authorized_source(call, old_key)
        seal = await reseal_version(call, version, call.key)
        await call.hold_for_copy(version)
        return RenameRequest(version, call.key, read_conditions(headers) or NO_READ_CONDITIONS, seal, token, request)

    planned = await plan()

    async def work() -> Response:
        await change_latest(planned, partial(call.objects.rename, bucket), plan)
        if old_key != call.key:
            call.context.deleted = [(old_key, None)]
        return Response(200)

    # The response has no result document, so other clients may report success as soon as they see the status.
    return await (respond_to_copy(call, work) if accepts_late_errors(call) else work())


async def _authorized_source(call: Call, old_key: str) -> ObjectVersion:
    bucket = call.bucket
    version = await read_source(call, bucket, old_key)
    if version.tags:
        await require_tagging(call, CopySource(bucket, version, named_version=False))
    if version.acl:
        await call.authorization.require(
            ResourceAccess(OBJECT_WRITE, ("s3:PutObjectAcl",), bucket, call.key, NO_EXTRA_VALUES)
        )
    if is_link(version):
        await require_link_target(call, version.user_metadata)
    require_conditions(call, version, RENAME_SOURCE_PREFIX)
    return version


def _source_keys(headers: Mapping[bytes, bytes]) -> tuple[str, list[str]]:
    """Return the source key with literal plus signs, and all its possible interpretations, the most likely first.

    The header is percent-encoded and does not include the bucket.
    """
    raw = headers.get(_SOURCE, b"")
    if not raw:
        raise invalid_argument(_SOURCE.decode(), "", "x-amz-rename-source must name the key of the object to rename.")
    texts = source_candidates(raw.decode("latin-1"))
    return check_key(decode(raw)), [check_key(decode(text.encode("latin-1"))) for text in texts]


def _client_token(headers: Mapping[bytes, bytes]) -> str:
    """Return the validated x-amz-client-token, or "" if there is none."""
    raw = headers.get(_TOKEN)
    if raw is None:
        return ""
    token = header_text(raw)
    if _TOKEN_PATTERN.fullmatch(token) is None:
        raise invalid_argument(_TOKEN.decode(), token, "x-amz-client-token must be 1 to 64 printable ASCII characters.")
    return token


def _digest(headers: Mapping[bytes, bytes], old_key: str, new_key: str) -> bytes:
    """Hash the keys and preconditions of a rename, to detect reuse of a client token for another request."""
    conditions = [headers.get(prefix + name, b"") for prefix in (b"", RENAME_SOURCE_PREFIX) for name in _CONDITIONS]
    return hashlib.sha256(b"\0".join((old_key.encode(), new_key.encode(), *conditions))).digest()
