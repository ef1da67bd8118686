"""Handles DeleteObject and DeleteObjects. The engine applies the deletions in one transaction."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Final

from dataplane.access.actions import OBJECT_DELETE, OBJECT_DELETE_VERSION
from dataplane.contracts.buckets import DocumentKind, Versioning
from dataplane.contracts.minio_differences import MinioDifference
from dataplane.contracts.objects import DeleteItem, DeleteResult
from dataplane.errors import DomainError, NoSuchVersion
from dataplane.runtime.fairness.loop_turns import end_step
from s3gateway.authorization.condition_values import ExtraValues
from s3gateway.authorization.stages import ResourceAccess
from s3gateway.error_map import to_s3_error
from s3gateway.http.errors import S3Error, invalid_argument
from s3gateway.http.minio_clients import FORCE_DELETE, minio_refusal
from s3gateway.http.preconditions import delete_conditions
from s3gateway.http.response import Response, xml_response
from s3gateway.operations.call import Call
from s3gateway.operations.object_headers import DELETE_MARKER, version_headers
from s3gateway.operations.object_lock import bypasses_governance
from s3gateway.operations.replicas import IMPORT, REPLICA, replica_of
from s3gateway.routing.addressing import check_key
from s3gateway.shapes.delete_objects import DeleteResultWriter, parse_delete

_MAX_DELETE_BYTES: Final = 4 * 1024 * 1024
"""The maximum size of a DeleteObjects body, sized for 1,000 escaped 1,024-byte keys with versions and conditions."""


async def delete_object(call: Call) -> Response:
    """Delete an object, or add a delete marker in a versioned bucket.

    The response is 204 even for a missing key, unless If-Match is given.
    """
    headers = call.request.headers
    if FORCE_DELETE in headers and headers[FORCE_DELETE].lower() == b"true":
        await _reject_purge(call)
    conditions = delete_conditions(headers)
    if REPLICA in headers or IMPORT in headers:
        conditions = await replica_of(call, conditions)
    item = DeleteItem(call.key, call.version_id, conditions, bypass_governance=bypasses_governance(call, call.key))
    (outcome,) = await call.objects.delete(call.bucket, [item])
    if isinstance(outcome, NoSuchVersion):  # S3 uses this code only in DeleteObjects.
        raise invalid_argument("versionId", outcome.version_id, "Invalid version id specified")
    if isinstance(outcome, DomainError):
        raise outcome
    reply = version_headers(outcome.version_id)
    if outcome.delete_marker:
        reply.insert(0, DELETE_MARKER)
    return Response(204, reply)


async def _reject_purge(call: Call) -> None:
    """Refuse MinIO's forced deletion if an ordinary one would leave versions, or a folder that the caller can see."""
    state = await call.objects.bucket_state(call.bucket)
    folder = call.key.removesuffix("/") + "/"
    page = await call.objects.list_objects(call.bucket, prefix=folder, after=call.key, limit=1)
    leaves_versions = call.version_id is None and state.versioning in (Versioning.ENABLED, Versioning.SUSPENDED)
    if leaves_versions or (page.objects and call.authorization.may_see_not_found()):
        raise minio_refusal(MinioDifference.PURGE)


async def delete_objects(call: Call) -> Response:
    """Delete up to 1,000 keys, authorizing each separately, and return a DeleteResult."""
    if not call.body.has_integrity_check:
        raise S3Error("InvalidRequest", "Missing required header for this request: Content-MD5 OR x-amz-checksum-*")
    request = parse_delete(await call.xml_body(_MAX_DELETE_BYTES))
    await end_step()
    refused = await refused_deletions(call, request.items)
    await end_step()
    allowed = [
        replace(item, bypass_governance=bypasses_governance(call, item.key))
        for position, item in enumerate(request.items)
        if position not in refused
    ]
    outcomes: list[DeleteResult | DomainError] = []
    if allowed:
        outcomes = await call.objects.delete(call.bucket, allowed)
        if DocumentKind.LOGGING in call.bucket.documents:
            call.context.deleted = [
                (item.key, item.version_id or outcome.version_id)
                for item, outcome in zip(allowed, outcomes, strict=True)
                if isinstance(outcome, DeleteResult)
            ]
    writer = DeleteResultWriter(quiet=request.quiet)
    _write_outcomes(writer, request.items, refused, outcomes)
    return xml_response(writer.document())


async def refused_deletions(call: Call, items: Sequence[DeleteItem]) -> dict[int, S3Error]:
    """Return the errors for the items that the caller may not delete, keyed by position."""
    refused: dict[int, S3Error] = {}
    deletions: dict[int, ResourceAccess] = {}
    is_versioned = any(item.version_id == "" for item in items) and await call.authorization.keeps_versions(call.bucket)
    for position, item in enumerate(items):
        try:
            deletions[position] = _delete_access(call, item, null_is_version=is_versioned)
        except S3Error as error:
            refused[position] = error
    allowed = await call.authorization.allows_each(list(deletions.values()))
    return refused | {
        position: S3Error("AccessDenied")
        for position, is_allowed in zip(deletions, allowed, strict=True)
        if not is_allowed
    }


def _write_outcomes(
    writer: DeleteResultWriter,
    items: tuple[DeleteItem, ...],
    refused: Mapping[int, S3Error],
    outcomes: list[DeleteResult | DomainError],
) -> None:
    remaining = iter(outcomes)
    for position, item in enumerate(items):
        error = refused.get(position)
        if error is None:
            outcome = next(remaining)
            if isinstance(outcome, DeleteResult):
                writer.deleted(item, outcome)
                continue
            error = to_s3_error(outcome)
        writer.failed(item, error.code, error.message)


def _delete_access(call: Call, item: DeleteItem, *, null_is_version: bool) -> ResourceAccess:
    key = check_key(item.key)
    etag = item.conditions.if_match
    if item.version_id is None:
        return ResourceAccess(OBJECT_DELETE, ("s3:DeleteObject",), call.bucket, key, ExtraValues(if_match=etag))
    known = ExtraValues(item.version_id or "null", if_match=etag)
    action = OBJECT_DELETE_VERSION if item.version_id or null_is_version else OBJECT_DELETE
    return ResourceAccess(action, ("s3:DeleteObjectVersion",), call.bucket, key, known)
