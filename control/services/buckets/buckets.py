"""Creates, deletes and configures buckets across both databases. Operations can be retried after a crash."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from django.db import transaction

from control.deployment import RegionalServices
from control.models import Bucket, BucketPhase
from control.models.bucket import BucketCompression
from control.naming import validate_bucket_name, validate_new_bucket_name
from control.services import audit
from control.services.accounts import limits
from control.services.accounts.limits import LimitChanges
from control.services.buckets import bucket_phases, bucket_rows, public_access
from control.services.invalidations import InvalidationKind, publish_invalidation
from control.services.origin import AuditOrigin
from control.services.topology import erasure_profiles, regions
from dataplane.contracts.buckets import EMPTY_DOCUMENTS, DocumentKind
from dataplane.errors import (
    BucketAlreadyExists,
    BucketAlreadyOwnedByYou,
    BucketNotEmpty,
    InvalidArgument,
    NoSuchBucket,
    OperationAborted,
)

DEFAULT_PROFILE = Bucket.DEFAULT_PROFILE
CLAIM_ATTEMPTS = 3
"""The maximum number of attempts to claim a name that others concurrently take and release.

After that, the client must retry.
"""


def create(
    name: str,
    *,
    tenant_id: int,
    region: str,
    object_lock: bool,
    versioned: bool = False,
    documents: Mapping[DocumentKind, str] = EMPTY_DOCUMENTS,
    origin: AuditOrigin,
    regional: RegionalServices,
) -> Bucket:
    """Create a bucket by claiming its name and setting up its regional state.

    A creation interrupted by a crash is completed by a repeat of the request or by the outbox. `versioned` is not part
    of the claim, so it has no effect if the outbox or another request sets up the regional state first.

    Raises `InvalidBucketName`, `InvalidArgument` (for the region), `BucketAlreadyExists`, `BucketAlreadyOwnedByYou` or
    `TooManyBuckets`, and `OperationAborted` while a deletion or conflicting creation is pending.
    """
    validate_bucket_name(name)
    if region != regional.region and (advice := regions.missing_node_advice(region)):
        raise InvalidArgument("region", region, f"this node serves the region {regional.region!r}. {advice}")
    regional.require(region)
    for _ in range(CLAIM_ATTEMPTS):
        holder = bucket_rows.by_name(name)
        if holder is None:
            validate_new_bucket_name(name)
            try:
                bucket = bucket_phases.claim(
                    name,
                    tenant_id=tenant_id,
                    region=region,
                    object_lock=object_lock,
                    documents=documents,
                    origin=origin,
                )
            except BucketAlreadyExists:
                continue
            return bucket_phases.make_ready(bucket, regional=regional, versioned=versioned)
        if holder.tenant_id != tenant_id:
            raise BucketAlreadyExists(name)
        if holder.state == BucketPhase.READY:
            raise BucketAlreadyOwnedByYou(name)
        if holder.state == BucketPhase.DELETING or holder.region.name != region or holder.object_lock != object_lock:
            break
        if dict(holder.documents.values_list("kind", "text")) != documents:
            break
        return bucket_phases.make_ready(holder, regional=regional, versioned=versioned)
    raise OperationAborted(f"the bucket {name!r}")


def delete(bucket: Bucket, *, origin: AuditOrigin, regional: RegionalServices) -> None:
    """Delete an empty bucket. Concurrent deletions both succeed. Raises `BucketNotEmpty` or `NoSuchBucket`."""
    row = bucket_rows.by_id(bucket.pk)
    if row is None:
        raise NoSuchBucket(bucket.name)
    regional.require(row.region.name)
    if row.state == BucketPhase.CREATING:
        row = bucket_phases.make_ready(row, regional=regional)
    entry = bucket_phases.begin_delete(row, origin=origin)
    if not bucket_phases.finish_delete(entry, regional=regional):
        raise BucketNotEmpty(row.name)


def set_public_access(bucket: Bucket, *, allowed: bool, origin: AuditOrigin) -> Bucket:
    """Allow or forbid anonymous reads of the bucket's objects."""
    return _set(bucket, {"public_read": allowed}, action="bucket.set_public_access", origin=origin)


def enable_object_lock(bucket: Bucket, *, origin: AuditOrigin) -> Bucket:
    """Record globally that Object Lock is enabled, after the region has enabled it. This cannot be undone."""
    return _set(bucket, {"object_lock": True}, action="bucket.enable_object_lock", origin=origin)


def set_quota(bucket: Bucket, changes: LimitChanges, *, origin: AuditOrigin) -> Bucket:
    """Update the bucket's quota (`limits.QUOTA_FIELDS`). The change takes effect within a second."""
    limits.check(changes)
    return _set(bucket, changes, action="bucket.set_quota", origin=origin)


def set_profile(bucket: Bucket, text: str, *, origin: AuditOrigin) -> Bucket:
    """Set the bucket's erasure coding profile, such as `4+2` or `default`.

    It applies to new objects within a second, and to existing objects when they are re-encoded.
    """
    if text == (bucket.profile or DEFAULT_PROFILE):
        return bucket
    profile = "" if text == DEFAULT_PROFILE else str(erasure_profiles.validate_profile(text, region=bucket.region.name))
    return _set(bucket, {"profile": profile}, action="bucket.set_profile", origin=origin)


def set_compression(bucket: Bucket, setting: BucketCompression, *, origin: AuditOrigin) -> Bucket:
    """Choose whether new objects are compressed."""
    return _set(bucket, {"compression": setting.value}, action="bucket.set_compression", origin=origin)


def _set(bucket: Bucket, changes: Mapping[str, Any], *, action: str, origin: AuditOrigin) -> Bucket:
    with transaction.atomic():
        row = bucket_phases.lock_bucket(bucket)
        before = audit.snapshot(row, *changes)
        if before != changes:
            for field, value in changes.items():
                setattr(row, field, value)
            public_access.record_change(row, *changes)
            after = audit.snapshot(row, *changes)
            audit.record(origin, action, row.name, tenant=row.tenant.name, before=before, after=after)
            publish_invalidation(InvalidationKind.BUCKET, row.name)
    return row
