"""Authorizes and writes replicas in this region, and determines which attributes they inherit."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Mapping
from dataclasses import replace
from datetime import UTC, datetime
from typing import Final

from dataplane.access import actions
from dataplane.access.acl import Ownership, private_acl, read_acl, without_public, write_acl
from dataplane.access.mandates import Mandate, MandateKind
from dataplane.contracts.buckets import BucketRecord, LockMode, Retention
from dataplane.contracts.guards import WriteGuards
from dataplane.contracts.objects import LINK_METADATA, DeleteItem, ObjectAttributes, ObjectVersion
from dataplane.errors import DomainError, ObjectLockDisabled, Unavailable
from dataplane.objects.reread import ForeignContent
from dataplane.replication.replica_state import strongest_retention
from s3gateway.authorization.condition_values import ExtraValues, RequestedLock
from s3gateway.authorization.policies import ownership_of
from s3gateway.authorization.stages import ResourceAccess
from s3gateway.delegation.calls import DelegatedCalls
from s3gateway.http.errors import S3Error
from s3gateway.operations.call import Call
from s3gateway.operations.new_object import admit_object

_READ: Final = "s3:GetObjectVersionForReplication"
_WRITE: Final = "s3:ReplicateObject"
_DELETE: Final = "s3:ReplicateDelete"
_ACL: Final = "s3:PutObjectAcl"
_TAG: Final = "s3:ReplicateTags"

ReplicaUpdater = Callable[[Call, ObjectVersion, ObjectAttributes], Awaitable[None]]


async def open_original(call: Call, version_id: str, mandate: Mandate) -> ObjectVersion:
    """Return the version with its content and with the ACL that is in force, so that no dormant grant is copied.

    Another tenant's object also needs an ACL that lets the caller read it.
    """
    version = await call.objects.open(call.bucket, call.key, version_id)
    known = ExtraValues(version_id or "null", existing_tags=version.tags)
    access = await _require(call, actions.OBJECT_READ, _READ, known)
    if mandate.mandator is not MandateKind.BUCKET_OWNER:  # Otherwise a rule would be a way around the Deny.
        _require_no_deny(
            call, actions.OBJECT_READ, "s3:GetObject" if version.is_current else "s3:GetObjectVersion", known
        )
    if not await call.authorization.may_access_version(access, version):
        raise S3Error("AccessDenied", "The object belongs to another tenant, and its ACL does not allow reading it.")
    # A replica on its original's tier would be lost together with it, and another store does not know the tier's name.
    if version.storage_class != "STANDARD" and version.storage_class in await call.objects.tier_names():
        version = replace(version, storage_class="STANDARD")
    if await ownership_of(call.directory, call.bucket) is Ownership.ENFORCED:
        return replace(version, owner=call.bucket.tenant_name, acl="")
    if version.acl and call.public_access.ignore_public_acls:
        owner = version.owner or call.bucket.tenant_name
        return replace(version, acl=write_acl(without_public(read_acl(version.acl, owner)), owner))
    return version


async def require_original(call: Call) -> None:
    await _require(call, actions.OBJECT_READ, _READ, ExtraValues())


async def put_replica(
    call: Call,
    source_bucket: BucketRecord,
    source: ObjectVersion,
    version_id: str,
    *,
    storage_class: str,
    content: ForeignContent | None,
) -> list[str]:
    await _require(call, actions.OBJECT_WRITE, _WRITE, ExtraValues(request_tags=source.tags))
    attributes, omitted = await _attributes(call, source, source.owner or source_bucket.tenant_name)
    attributes = replace(attributes, storage_class=storage_class or source.storage_class)
    await _require_lockable(call, source.tags, _retention(attributes), hold=bool(attributes.legal_hold))
    # `inert_metadata` has already checked any link, so the author needs no read permission on its target.
    unlinked = {name: value for name, value in source.user_metadata.items() if name != LINK_METADATA}
    attributes = await admit_object(
        call, {}, replace(attributes, user_metadata=unlinked), size=source.size, source=source
    )
    attributes = replace(attributes, user_metadata=source.user_metadata)
    guards = WriteGuards(replica_of=version_id)
    if content is None:
        await call.objects.copy(source_bucket, source, call.bucket, call.key, attributes, guards, share=False)
    else:
        await call.objects.copy_foreign(source, content, call.bucket, attributes, guards)
    return omitted


async def require_no_principal_deny(
    calls: DelegatedCalls, call: Call, policy_action: str, tags: Mapping[str, str]
) -> None:
    """Raise AccessDenied if a policy denies the ordinary write specifically to the replication rule's author.

    A Deny that also applies to anonymous callers is ignored, since it serves to make the bucket read-only or to require
    a header.
    """
    access = _access(call, actions.OBJECT_WRITE, policy_action, ExtraValues(request_tags=tags))
    if calls.mandate.mandator is MandateKind.BUCKET_OWNER or not call.authorization.denies(access):
        return
    async with replace(calls, principal=None).check_call("PutObject", call.bucket, call.key) as anonymous:
        is_general = anonymous.authorization.denies(access)
    if not is_general:
        raise S3Error("AccessDenied", f"A policy denies {policy_action}.")


def _require_no_deny(call: Call, action: str, policy_action: str, known: ExtraValues) -> None:
    if call.authorization.denies(_access(call, action, policy_action, known)):
        raise S3Error("AccessDenied", f"A policy denies {policy_action}.")


async def _require_lockable(call: Call, tags: Mapping[str, str], retention: Retention | None, *, hold: bool) -> None:
    """Raise unless the caller may set this lock. In policies, `s3:ReplicateObject` covers it unless it is denied."""
    known = ExtraValues(request_tags=tags, lock=RequestedLock(retention, hold or None))
    if retention is not None:
        await _require(call, actions.OBJECT_RETENTION, _WRITE, known)
        _require_no_deny(call, actions.OBJECT_RETENTION, "s3:PutObjectRetention", known)
    if hold:
        await _require(call, actions.OBJECT_LEGAL_HOLD, _WRITE, known)
        _require_no_deny(call, actions.OBJECT_LEGAL_HOLD, "s3:PutObjectLegalHold", known)


async def put_marker(call: Call, version_id: str) -> None:
    await _require(call, actions.OBJECT_DELETE, _DELETE, ExtraValues())
    [outcome] = await call.objects.delete(
        call.bucket, [DeleteItem(call.key, conditions=WriteGuards(replica_of=version_id))]
    )
    if isinstance(outcome, DomainError):
        raise outcome


async def update_replica(
    calls: DelegatedCalls, source: ObjectVersion, bucket: BucketRecord, version_id: str
) -> list[str]:
    """Update a replica's legal hold, retention, ACL and tags, and return notes on anything omitted.

    Each change is a separate operation, so that a denied one does not block a new protection.
    """
    async with calls.check_call("PutObject", bucket, source.key) as call:
        await _require(call, actions.OBJECT_WRITE, _WRITE, ExtraValues(request_tags=source.tags))
        replica = await call.objects.head(bucket, source.key, version_id)
        desired, omitted = await _attributes(call, source, replica.owner or bucket.tenant_name, replica)
    refusals: list[DomainError] = []
    for operation, update in _updates(replica, desired):
        try:
            async with calls.logged_call(operation, bucket, source.key) as call:
                await update(call, replica, desired)
        except Unavailable:
            raise
        except DomainError as refusal:
            refusals.append(refusal)
    if refusals:
        raise refusals[0]
    return omitted


async def _attributes(
    call: Call, source: ObjectVersion, owner: str, replica: ObjectVersion | None = None
) -> tuple[ObjectAttributes, list[str]]:
    """Return the attributes of `source` that the destination permits for a replica, and notes on those omitted."""
    bucket, omitted = call.bucket, []
    has_lock = (await call.objects.bucket_state(bucket)).object_lock
    retained = _retention(source) is not None
    if not has_lock and (retained or source.legal_hold):
        raise ObjectLockDisabled(bucket.name)
    acl = read_acl(source.acl, source.owner or owner) if source.acl else private_acl(owner)
    if await ownership_of(call.directory, bucket) is Ownership.ENFORCED:
        if source.acl:
            omitted.append(f"The ACL was left out because {bucket.name!r} has ACLs disabled (BucketOwnerEnforced).")
        owner = owner if replica is not None else bucket.tenant_name
        acl = private_acl(owner)
    elif call.public_access.block_public_acls and (allowed := without_public(acl)) != acl:
        omitted.append(f"The public grants of the ACL were left out because {bucket.name!r} has BlockPublicAcls.")
        acl = allowed
    existing_grants = private_acl(owner) if replica is None else (*private_acl(owner), *read_acl(replica.acl, owner))
    if not set(acl) <= set(existing_grants) and call.authorization.denies(
        _access(call, actions.OBJECT_ACL, _ACL, ExtraValues())
    ):
        omitted.append(f"Grants of the ACL were left out because a policy denies {_ACL} in {bucket.name!r}.")
        acl = tuple(grant for grant in acl if grant in existing_grants)
    elif replica is None and any(grant.grantee not in (owner, bucket.tenant_name) for grant in acl):
        sharing = _access(call, actions.OBJECT_ACL, _WRITE, ExtraValues(request_tags=source.tags))
        if not call.authorization.may(sharing):
            omitted.append(
                f"Grants of the ACL were left out because they need {actions.OBJECT_ACL} in {bucket.name!r}."
            )
            acl = private_acl(owner)
    tags = source.tags
    present_tags = {} if replica is None else replica.tags
    known = ExtraValues(request_tags=tags, existing_tags=present_tags)
    if tags != present_tags and call.authorization.denies(_access(call, actions.OBJECT_WRITE, _TAG, known)):
        omitted.append(f"The tags were left out because a policy denies {_TAG} in {bucket.name!r}.")
        tags = present_tags
    attributes = ObjectAttributes(
        headers=source.headers,
        user_metadata=source.user_metadata,
        tags=tags,
        owner=owner,
        retain_until=source.retain_until if has_lock else None,
        lock_mode=source.lock_mode if has_lock else "",
        legal_hold=source.legal_hold if has_lock else None,
        acl=write_acl(acl, owner),
    )
    return attributes, omitted


def _updates(replica: ObjectVersion, desired: ObjectAttributes) -> list[tuple[str, ReplicaUpdater]]:
    """Return the S3 operations that bring the replica up to date."""
    updates: list[tuple[str, ReplicaUpdater]] = []
    if desired.legal_hold is not None and desired.legal_hold != bool(replica.legal_hold):
        updates.append(("PutObjectLegalHold", _update_legal_hold))
    # A replica that is retained for longer keeps its date: it may have the destination's default retention.
    retention, present = _retention(desired), _retention(replica)
    if retention is not None and strongest_retention(retention, present) != present:
        updates.append(("PutObjectRetention", _update_retention))
    if desired.acl != replica.acl:
        updates.append(("PutObjectAcl", _update_acl))
    if desired.tags != replica.tags:
        updates.append(("PutObjectTagging", _update_tags))
    return updates


async def _update_legal_hold(call: Call, replica: ObjectVersion, desired: ObjectAttributes) -> None:
    if not desired.legal_hold:
        await _authorize_weakening(call, replica, actions.OBJECT_LEGAL_HOLD, "s3:PutObjectLegalHold")
    await _require_lockable(call, desired.tags, None, hold=bool(desired.legal_hold))
    await call.objects.put_legal_hold(call.bucket, call.key, replica.version_id, on=bool(desired.legal_hold))


async def _update_retention(call: Call, replica: ObjectVersion, desired: ObjectAttributes) -> None:
    retention = _retention(desired)
    if retention is not None:
        present = _retention(replica)
        stronger = strongest_retention(retention, present)
        await _require_lockable(call, desired.tags, stronger, hold=False)
        # The engine needs the bypass to turn GOVERNANCE into COMPLIANCE. The date is never earlier than before.
        hardens = present is not None and present.mode is not stronger.mode
        await call.objects.put_retention(call.bucket, call.key, replica.version_id, stronger, bypass_governance=hardens)


async def _update_acl(call: Call, replica: ObjectVersion, desired: ObjectAttributes) -> None:
    present = {*read_acl(replica.acl, desired.owner), *private_acl(desired.owner)}
    if not present.issuperset(read_acl(desired.acl, desired.owner)):
        await _authorize_weakening(call, replica, actions.OBJECT_ACL, "s3:PutObjectVersionAcl")
    await call.objects.put_acl(call.bucket, replica, desired.acl)


async def _update_tags(call: Call, replica: ObjectVersion, desired: ObjectAttributes) -> None:
    await call.objects.put_tags(call.bucket, call.key, replica.version_id, desired.tags)


def _retention(version: ObjectVersion | ObjectAttributes) -> Retention | None:
    """Return the version's retention, or None if it has none or it has expired."""
    until = version.retain_until
    if not version.lock_mode or until is None or until <= datetime.now(UTC):
        return None
    return Retention(LockMode(version.lock_mode), until)


def _access(call: Call, action: str, policy_action: str, known: ExtraValues) -> ResourceAccess:
    return ResourceAccess(action, (policy_action,), call.bucket, call.key, known)


async def _require(call: Call, action: str, policy_action: str, known: ExtraValues) -> ResourceAccess:
    access = _access(call, action, policy_action, known)
    if not await call.authorization.allows(access):
        raise S3Error("AccessDenied", f"Replication needs the grant {action} or {policy_action}, and no Deny.")
    return access


async def _authorize_weakening(call: Call, replica: ObjectVersion, action: str, policy_action: str) -> None:
    """Authorize a change that weakens a replica's protection.

    As on AWS, `s3:ReplicateObject` covers it in policies. Grants must allow `action`, and a Deny of `policy_action`
    applies.
    """
    known = ExtraValues(replica.version_id, existing_tags=replica.tags)
    await _require(call, action, _WRITE, known)
    _require_no_deny(call, action, policy_action, known)
