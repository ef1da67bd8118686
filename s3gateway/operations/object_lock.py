"""Object lock: retention and legal hold of a version, and the configuration of a bucket.

Must not know: what a lock forbids; the engine refuses it wherever a version would go.
"""

from __future__ import annotations

from datetime import UTC, datetime

from dataplane.access.actions import OBJECT_BYPASS_GOVERNANCE
from dataplane.contracts import ObjectVersion
from s3gateway.authorization.condition_values import Known, Lock
from s3gateway.authorization.policy_actions import asked_actions
from s3gateway.authorization.stages import Access
from s3gateway.http.errors import S3Error, no_object_lock
from s3gateway.http.response import Response, xml_response
from s3gateway.operations.call import Call
from s3gateway.shapes.object_lock import (
    legal_hold_document,
    lock_configuration_document,
    parse_legal_hold,
    parse_lock_configuration,
    parse_retention,
    retention_document,
)


def bypasses_governance(call: Call, key: str) -> bool:
    """Governance retentions give way to who asks for it and has the right to."""
    asked = (call.request.header(b"x-amz-bypass-governance-retention") or "").lower() == "true"
    access = Access(OBJECT_BYPASS_GOVERNANCE, ("s3:BypassGovernanceRetention",), call.bucket, key)
    return asked and call.authorization.may(access)


async def get_object_retention(call: Call) -> Response:
    """GetObjectRetention: also one that is over; 404 where the version never had any."""
    version = await _locked_version(call)
    if not version.lock_mode or version.retain_until is None:
        raise S3Error("NoSuchObjectLockConfiguration")
    return xml_response(retention_document(version.lock_mode, version.retain_until))


async def put_object_retention(call: Call) -> Response:
    """PutObjectRetention: prolongs; with the bypass it also shortens GOVERNANCE, changes its mode or takes it off."""
    retention = parse_retention(await call.xml_body(), datetime.now(UTC))
    await _require_lock(call, Lock(retention))
    await call.objects.put_retention(
        call.bucket, call.key, call.version_id, retention, bypass_governance=bypasses_governance(call, call.key)
    )
    return Response(200)


async def get_object_legal_hold(call: Call) -> Response:
    """GetObjectLegalHold: ON or OFF; 404 where nobody ever named one."""
    version = await _locked_version(call)
    if version.legal_hold is None:
        raise S3Error("NoSuchObjectLockConfiguration")
    return xml_response(legal_hold_document(on=version.legal_hold))


async def put_object_legal_hold(call: Call) -> Response:
    """PutObjectLegalHold."""
    on = parse_legal_hold(await call.xml_body())
    await _require_lock(call, Lock(legal_hold=on))
    await call.objects.put_legal_hold(call.bucket, call.key, call.version_id, on=on)
    return Response(200)


async def get_object_lock_configuration(call: Call) -> Response:
    """GetObjectLockConfiguration: that it is enabled, and what new versions are kept for by default."""
    state = await call.objects.bucket_state(call.bucket)
    if not state.object_lock:
        raise S3Error("ObjectLockConfigurationNotFoundError", fields={"BucketName": call.bucket.name})
    return xml_response(lock_configuration_document(state.default_retention))


async def put_object_lock_configuration(call: Call) -> Response:
    """PutObjectLockConfiguration: enables it for good where versioning is enabled, and replaces the default."""
    default = parse_lock_configuration(await call.xml_body())
    # The region first: it alone knows the versioning, and from then on refuses to suspend it.
    await call.objects.set_object_lock(call.bucket, default)
    if not call.bucket.object_lock:
        await call.directory.enable_object_lock(call.bucket, actor=call.actor)
    return Response(200)


async def _require_lock(call: Call, lock: Lock) -> None:
    """Decide the request again with the lock from its body, which the first decision had to leave open."""
    operation = call.context.operation
    assert operation is not None, "it was found before its handler"
    if call.authorization.evaluates_policies:
        actions = asked_actions(operation, call.request)
        await call.authorization.require(Access(operation.action, actions, call.bucket, call.key, Known(lock=lock)))


async def _locked_version(call: Call) -> ObjectVersion:
    """The version of the address, in a bucket that has object lock."""
    if not (await call.objects.bucket_state(call.bucket)).object_lock:
        raise no_object_lock()
    return await call.find_object()
