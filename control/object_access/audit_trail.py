"""Records console users' changes to buckets in the audit trail. The S3 access logs show the identity they used."""

from __future__ import annotations

from typing import Any

from django.db import transaction

from control.deployment import get_deployment
from control.models import Bucket
from control.object_access.client import BucketClient, GatewayError
from control.services import audit
from control.services.origin import AuditOrigin
from dataplane.metadata.models import ObjectVersionRow


def record(origin: AuditOrigin, action: str, bucket: Bucket, key: str, **what: Any) -> None:
    """Write an audit entry for an action on a key. `bucket.tenant` should already be loaded."""
    with transaction.atomic():
        audit.record(origin, action, f"{bucket.name}/{key}", tenant=bucket.tenant.name, after=what)


def record_upload(
    origin: AuditOrigin, objects: BucketClient, bucket: Bucket, key: str, size: int, *, identity: str
) -> None:
    """Audit an upload that a browser reports as complete, if the bucket has such an object."""
    if _current_size(objects, bucket, key) == size:
        record(origin, "object.upload", bucket, key, identity=identity, bytes=size)


def _current_size(objects: BucketClient, bucket: Bucket, key: str) -> int | None:
    if bucket.region.name == get_deployment().regional.region:  # This also serves an identity that may only write.
        rows = ObjectVersionRow.objects.filter(bucket_id=bucket.pk, key=key, is_current=True, delete_marker=False)
        return rows.values_list("size", flat=True).first()
    try:
        return int(objects.request("HEAD", key).headers["content-length"])
    except GatewayError:
        return None
