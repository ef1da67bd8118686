"""Audits that an administrator has opened a bucket with their own rights, which no grant of the tenant shows."""

from __future__ import annotations

from datetime import timedelta
from typing import Final

from django.db import transaction
from django.utils import timezone

from control.models import AuditEntry, Bucket
from control.services import audit
from control.services.origin import AuditOrigin

_ACTION: Final = "bucket.open_as_administrator"
_INTERVAL: Final = timedelta(hours=1)
"""The time for which one entry covers a person's requests. Their changes have entries of their own."""


def record_opening(origin: AuditOrigin, bucket: Bucket) -> None:
    since = max(timezone.now() - _INTERVAL, bucket.created_at)
    entries = AuditEntry.objects.filter(action=_ACTION, actor=origin.actor, target=bucket.name, created_at__gte=since)
    if not entries.exists():
        with transaction.atomic():
            audit.record(origin, _ACTION, bucket.name, tenant=bucket.tenant.name)
