"""Completes the outbox entries left by crashed requests. It runs periodically in bounded, idempotent batches.

An outbox entry records a bucket change in the global database that must still be applied to the regional database.
"""

from __future__ import annotations

import logging
from dataclasses import dataclass
from datetime import timedelta

from django.db import transaction
from django.db.models.functions import Now

from anvil.s3.backoff import Backoff
from control.deployment import RegionalServices
from control.models import OutboxEntry, OutboxKind
from control.services.buckets import bucket_phases
from dataplane.errors import OperationAborted

logger = logging.getLogger("control.services.buckets.outbox")

BATCH_LIMIT = 100
_RETRY_BACKOFF = Backoff(first_seconds=2.0, factor=2.0, max_seconds=300.0)
CLAIM_DURATION = timedelta(seconds=60)
"""The time for which other background processes skip a claimed entry."""


@dataclass(frozen=True, slots=True)
class OutboxDrainResult:
    done: int
    failed: int


def drain(*, regional: RegionalServices, limit: int = BATCH_LIMIT) -> OutboxDrainResult:
    """Process up to `limit` due entries for this region.

    Failed entries are retried indefinitely with exponential backoff, because giving up would leave a bucket half
    created or half deleted.
    """
    done = failed = 0
    for entry in _claim_due(regional.region, limit):
        try:
            _finish(entry, regional)
        except Exception as error:
            failed += 1
            _postpone(entry, error)
        else:
            done += 1
    return OutboxDrainResult(done, failed)


def _claim_due(region: str, limit: int) -> list[OutboxEntry]:
    with transaction.atomic():
        due = list(
            OutboxEntry.objects.select_for_update(of=("self",), skip_locked=True)
            .select_related("bucket__tenant", "bucket__region")
            .filter(available_at__lte=Now(), bucket__region__name=region)
            .order_by("available_at", "pk")[:limit]
        )
        OutboxEntry.objects.filter(pk__in=[entry.pk for entry in due]).update(available_at=Now() + CLAIM_DURATION)
    return due


def _finish(entry: OutboxEntry, regional: RegionalServices) -> None:
    if entry.kind == OutboxKind.ENSURE_BUCKET:
        try:
            bucket_phases.make_ready(entry.bucket, regional=regional)
        except OperationAborted:
            return  # The bucket and its entry were deleted meanwhile.
        return
    bucket_phases.finish_delete(entry, regional=regional)


def _postpone(entry: OutboxEntry, error: Exception) -> None:
    attempts = entry.attempts + 1
    delay_seconds = _RETRY_BACKOFF.delay_seconds(attempts)
    logger.warning(
        "Outbox entry failed",
        extra={"entry": entry.pk, "kind": entry.kind, "bucket": entry.bucket.name, "attempts": attempts},
        exc_info=error,
    )
    OutboxEntry.objects.filter(pk=entry.pk).update(
        attempts=attempts,
        last_error=f"{type(error).__name__}: {error}"[:1000],
        available_at=Now() + timedelta(seconds=delay_seconds),
    )
