"""The steps that create and delete a bucket across the two databases. Each can be repeated after a crash.

Creation claims the name (phase `creating`, with an outbox entry), creates the regional state, and then publishes the
bucket (phase `ready`, entry removed). Deletion records the intent (phase `deleting`, with an outbox entry), retires the
bucket in its region, and then removes both rows. If the bucket is not empty, it returns to `ready`.

Only the region can determine whether a bucket is empty, so the bucket remains visible until it is retired. From then
on, every data plane statement rejects it regardless of caches.

Each deletion has its own outbox entry, so that a rejected deletion cannot undo a successful one. Only the deleting
request, or the outbox on its behalf, retires the bucket, so that a rejected deletion cannot take effect later.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from datetime import timedelta
from uuid import UUID

from django.db import transaction
from django.db.models import QuerySet
from django.db.models.functions import Now

from control.compiled_query import CompiledQuery
from control.deployment import RegionalServices
from control.models import (
    Bucket,
    BucketAccess,
    BucketPhase,
    BucketStandby,
    OutboxEntry,
    OutboxKind,
    PurgePhase,
    TenantPurge,
)
from control.services import audit
from control.services.buckets import bucket_rows, creation_rows
from control.services.invalidations import InvalidationKind, notify_nodes, publish_invalidation
from control.services.names import reuse
from control.services.origin import AuditOrigin
from dataplane.contracts.buckets import EMPTY_DOCUMENTS, DocumentKind, NewBucketState, Versioning
from dataplane.contracts.standby import HasStandby
from dataplane.errors import (
    BucketAlreadyExists,
    InvalidArgument,
    NoSuchBucket,
    NoSuchResource,
    OperationAborted,
    TooManyBuckets,
)
from dataplane.runtime.failpoints import hit

OUTBOX_GRACE = timedelta(seconds=30)
"""The time for which an outbox entry is reserved for the request that wrote it.

It exceeds the time that such a request may take.
"""

AUDITED = ("name", "public_read", "object_lock")


def claim(
    name: str,
    *,
    tenant_id: int,
    region: str,
    object_lock: bool,
    documents: Mapping[DocumentKind, str] = EMPTY_DOCUMENTS,
    origin: AuditOrigin,
) -> Bucket:
    """Reserve a bucket name globally.

    Raises `InvalidArgument` for the region, `TooManyBuckets`, or `BucketAlreadyExists` if any tenant has the name.
    """
    after = audit.snapshot(Bucket(name=name, object_lock=object_lock), *AUDITED)
    texts = {kind.value: text for kind, text in documents.items()}
    claimed = creation_rows.claim(
        {
            "name": name,
            "tenant_id": tenant_id,
            "region": region,
            "object_lock": object_lock,
            "documents": json.dumps(texts),
            "grace": OUTBOX_GRACE,
            "action": "bucket.create",
            "after": json.dumps({**after, **texts, "region": region}),
            **audit.origin_fields(origin),
        }
    )
    if claimed.tenant is None:
        raise NoSuchResource("tenant", str(tenant_id))
    if claimed.region is None:
        raise InvalidArgument("region", region, "there is no such region; create it first.")
    if claimed.bucket is None:
        claimed.tenant.require_region(claimed.region)
        raise BucketAlreadyExists(name) if claimed.is_below_limit else TooManyBuckets(claimed.tenant.bucket_limit)
    hit("control.bucket_claimed")
    return claimed.bucket


def new_state(bucket: Bucket, *, versioned: bool = False) -> NewBucketState:
    versioning = Versioning.ENABLED if versioned or bucket.object_lock else Versioning.UNVERSIONED
    return NewBucketState(
        bucket.pk, versioning, bucket.object_lock, bucket.name, bucket.tenant_id, bucket.tenant.name, bucket.created_at
    )


def make_ready(bucket: Bucket, *, regional: RegionalServices, versioned: bool = False) -> Bucket:
    """Create the bucket's regional state, then make the bucket visible. The call is idempotent."""
    regional.buckets.ensure(new_state(bucket, versioned=versioned))
    hit("control.bucket_state_made")
    notice = f"{InvalidationKind.BUCKET}:{bucket.name}"
    row = creation_rows.publish(bucket.pk, notice)
    if row is None:
        # Other requests completed and deleted the bucket meanwhile, so the state created above is orphaned.
        regional.buckets.retire(bucket.pk)
        raise OperationAborted(f"the bucket {bucket.name!r}")
    notify_nodes(notice)
    return row


def begin_delete(bucket: Bucket, *, origin: AuditOrigin) -> OutboxEntry:
    with transaction.atomic():
        row = bucket_rows.lock(bucket.pk)
        if row is None:
            raise NoSuchBucket(bucket.name)
        if _standbys(row.pk):  # It may have versions that the bucket lacks.
            raise HasStandby("it cannot be deleted")
        if row.state != BucketPhase.DELETING:
            row.state = BucketPhase.DELETING
            row.save(update_fields=["state"])
        entry = _add_outbox_entry(OutboxKind.RETIRE_BUCKET, row, origin)
    hit("control.bucket_deletion_begun")
    return entry


def finish_delete(entry: OutboxEntry, *, regional: RegionalServices) -> bool:
    """Delete the bucket if it is empty, and return whether it is gone.

    Otherwise remove `entry`, leaving the outbox entries of other deletions in place.
    """
    is_empty = regional.buckets.retire(entry.bucket_id)
    hit("control.bucket_retired")
    with transaction.atomic():
        row = bucket_rows.lock(entry.bucket_id)
        if row is None:
            return True
        if is_empty:
            forget(row, origin=AuditOrigin(entry.actor, entry.reason, entry.request_id))
            return True
        OutboxEntry.objects.filter(pk=entry.pk).delete()
        is_purged = TenantPurge.objects.filter(tenant_id=row.tenant_id, phase=PurgePhase.DELETING).exists()
        if not is_purged and not row.outbox_entries.filter(kind=OutboxKind.RETIRE_BUCKET).exists():
            row.state = BucketPhase.READY
            row.save(update_fields=["state"])
    return False


def forget(row: Bucket, *, origin: AuditOrigin) -> None:
    """Delete a bucket's global row, which the caller's transaction has locked, and release its name."""
    _record(origin, "bucket.delete", row, before=audit.snapshot(row, *AUDITED))
    publish_invalidation(InvalidationKind.BUCKET, row.name)
    if _first_access_entry(row.pk):  # Cached principals hold these entries as grants on the bucket's name.
        publish_invalidation(InvalidationKind.TENANT, row.tenant_id)
    reuse.release_bucket(row, origin=origin)
    bucket_rows.delete(row.pk)


def resume_unfinished(origin: AuditOrigin) -> None:
    """Have the regions finish their creations and deletions, in a database that has lost its outbox."""
    kinds = {BucketPhase.CREATING: OutboxKind.ENSURE_BUCKET, BucketPhase.DELETING: OutboxKind.RETIRE_BUCKET}
    for bucket in Bucket.objects.filter(state__in=kinds):
        _add_outbox_entry(kinds[BucketPhase(bucket.state)], bucket, origin)


def lock_bucket(bucket: Bucket) -> Bucket:
    """Lock and return the bucket's row for a configuration change. Raises `NoSuchBucket`."""
    row = bucket_rows.lock(bucket.pk)
    if row is None or row.state == BucketPhase.CREATING:
        raise NoSuchBucket(bucket.name)
    return row


@CompiledQuery
def _standbys(bucket_id: int) -> QuerySet[BucketStandby, UUID]:
    return BucketStandby.objects.filter(bucket_id=bucket_id).order_by().values_list("pk", flat=True)


@CompiledQuery
def _first_access_entry(bucket_id: int) -> QuerySet[BucketAccess, int]:
    return BucketAccess.objects.filter(bucket_id=bucket_id).order_by().values_list("pk", flat=True)[:1]


def _add_outbox_entry(kind: OutboxKind, bucket: Bucket, origin: AuditOrigin) -> OutboxEntry:
    return OutboxEntry.objects.create(
        kind=kind,
        bucket=bucket,
        actor=origin.actor[:255],
        reason=origin.reason,
        request_id=origin.request_id[:64],
        available_at=Now() + OUTBOX_GRACE,
    )


def _record(origin: AuditOrigin, action: str, bucket: Bucket, **states: dict[str, object]) -> None:
    for state in states.values():
        state["region"] = bucket.region.name
    audit.record(origin, action, bucket.name, tenant=bucket.tenant.name, **states)
