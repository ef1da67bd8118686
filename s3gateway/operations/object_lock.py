"""Handles the Object Lock operations for retention, legal holds and bucket defaults. The engine enforces the locks."""

from __future__ import annotations

from datetime import UTC, datetime

from dataplane.access.actions import OBJECT_BYPASS_GOVERNANCE
from dataplane.contracts.objects import ObjectVersion
from s3gateway.authorization.condition_values import ExtraValues, RequestedLock
from s3gateway.authorization.policy_actions import required_actions
from s3gateway.authorization.stages import ResourceAccess
from s3gateway.http.errors import S3Error, no_object_lock
from s3gateway.http.response import Response, xml_response
from s3gateway.operations.call import Call
from s3gateway.operations.settings_call import SettingsCall
from s3gateway.shapes.object_lock import (
    legal_hold_document,
    lock_configuration_document,
    parse_legal_hold,
    parse_lock_configuration,
    parse_retention,
    retention_document,
)


def bypasses_governance(call: Call, key: str) -> bool:
    """Return whether the request asks to bypass governance retention and the caller is allowed to do so."""
    requested = (call.request.header(b"x-amz-bypass-governance-retention") or "").lower() == "true"
    access = ResourceAccess(OBJECT_BYPASS_GOVERNANCE, ("s3:BypassGovernanceRetention",), call.bucket, key)
    return requested and call.authorization.may(access)


async def get_object_retention(call: Call) -> Response:
    """Return a version's retention, even if it has expired, or 404 if it has none."""
    version = await _locked_version(call)
    if not version.lock_mode or version.retain_until is None:
        raise S3Error("NoSuchObjectLockConfiguration")
    return xml_response(retention_document(version.lock_mode, version.retain_until))


async def put_object_retention(call: Call) -> Response:
    """Set or extend a retention. With the bypass, GOVERNANCE can also be shortened, removed or changed in mode."""
    retention = parse_retention(await call.xml_body(), datetime.now(UTC))
    await _authorize_lock(call, RequestedLock(retention))
    await call.objects.put_retention(
        call.bucket, call.key, call.version_id, retention, bypass_governance=bypasses_governance(call, call.key)
    )
    return Response(200)


async def get_object_legal_hold(call: Call) -> Response:
    """Return a version's legal hold status, ON or OFF, or 404 if it was never set."""
    version = await _locked_version(call)
    if version.legal_hold is None:
        raise S3Error("NoSuchObjectLockConfiguration")
    return xml_response(legal_hold_document(on=version.legal_hold))


async def put_object_legal_hold(call: Call) -> Response:
    """Place or remove a legal hold on a version."""
    on = parse_legal_hold(await call.xml_body())
    await _authorize_lock(call, RequestedLock(legal_hold=on))
    await call.objects.put_legal_hold(call.bucket, call.key, call.version_id, on=on)
    return Response(200)


async def get_object_lock_configuration(call: SettingsCall) -> Response:
    """Return the bucket's Object Lock status and default retention, or 404 if Object Lock is not enabled."""
    state = await call.objects.bucket_state(call.bucket)
    if not state.object_lock:
        raise S3Error("ObjectLockConfigurationNotFoundError", fields={"BucketName": call.bucket.name})
    return xml_response(lock_configuration_document(state.default_retention))


async def put_object_lock_configuration(call: SettingsCall) -> Response:
    """Permanently enable Object Lock on a versioned bucket and replace its default retention."""
    default = parse_lock_configuration(await call.xml_body())
    if not call.bucket.object_lock:  # The first step cannot be undone, so the second one must be possible.
        await call.directory.require_changeable()
    # Update the region first. Only it knows the versioning state, and it then refuses to suspend versioning.
    await call.objects.set_object_lock(call.bucket, default)
    if not call.bucket.object_lock:
        await call.directory.enable_object_lock(call.bucket, actor=call.actor)
    return Response(200)


async def _authorize_lock(call: Call, lock: RequestedLock) -> None:
    """Authorize the request again with the lock from its body, which was unknown during the first check."""
    operation = call.context.operation
    assert operation is not None, "it was found before its handler"
    if call.authorization.evaluates_policies:
        actions = required_actions(operation, call.request)
        await call.authorization.require(
            ResourceAccess(operation.action, actions, call.bucket, call.key, ExtraValues(lock=lock))
        )


async def _locked_version(call: Call) -> ObjectVersion:
    """Return the version that the request names. Raises InvalidRequest if the bucket has no Object Lock."""
    if not (await call.objects.bucket_state(call.bucket)).object_lock:
        raise no_object_lock()
    return await call.find_object()
