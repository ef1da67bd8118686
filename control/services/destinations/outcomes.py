"""Records the outcome of a delivery to a webhook or remote, or of a test."""

from __future__ import annotations

import logging
from datetime import timedelta
from typing import Any, Final

from django.db import DatabaseError, InterfaceError
from django.db.models import Q, QuerySet
from django.db.models.functions import Now

logger = logging.getLogger("control.services.destinations.outcomes")

MAX_ERROR_CHARACTERS: Final = 500
_REPEAT_INTERVAL: Final = timedelta(seconds=10)
"""The time for which further failed deliveries are not written, because a large backlog fails quickly."""
_RETRY_INTERVAL: Final = timedelta(minutes=20)
"""Failed replication is tried again within this time, so a bucket without a newer failure has nothing waiting."""


def record(rows: QuerySet[Any], error: str, **details: str) -> None:
    """Store the outcome in the rows. `error` is "" for a success, and `details` are further columns of a failure."""
    if not error:
        rows.exclude(is_failing=False).update(is_failing=False)
        return
    # The text may quote the destination's answer.
    printable = "".join(each if each.isprintable() else " " for each in error[:MAX_ERROR_CHARACTERS])
    rows.update(is_failing=True, last_error=printable, last_error_at=Now(), **details)


def record_delivery(rows: QuerySet[Any], error: str, **details: str) -> None:
    """Store the outcome if the database allows it. Raising an error would make the task send its data again."""
    if error:
        rows = rows.exclude(is_failing=True, last_error_at__gt=Now() - _REPEAT_INTERVAL)
    try:
        record(rows, error, **details)
    except (DatabaseError, InterfaceError) as failure:
        logger.warning("The outcome of a delivery was not recorded", extra={"error": str(failure)})


def record_replication(remotes: QuerySet[Any], bucket: str, error: str) -> None:
    """Store the outcome for one of a remote's buckets. A success does not hide the failure of another bucket."""
    if not error:
        remotes = remotes.filter(Q(failing_bucket__in=("", bucket)) | Q(last_error_at__lt=Now() - _RETRY_INTERVAL))
    record_delivery(remotes, error, failing_bucket=bucket)
