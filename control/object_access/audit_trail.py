"""Records console users' changes to buckets in the audit trail. The S3 access logs show the identity they used."""

from __future__ import annotations

from typing import Any

from django.db import transaction

from control.models import Bucket
from control.services import audit
from control.services.origin import AuditOrigin


def record(origin: AuditOrigin, action: str, bucket: Bucket, key: str, **what: Any) -> None:
    """Write an audit entry for an action on a key. `bucket.tenant` should already be loaded."""
    with transaction.atomic():
        audit.record(origin, action, f"{bucket.name}/{key}", tenant=bucket.tenant.name, after=what)
