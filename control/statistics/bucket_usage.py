"""Loads the current storage usage of the buckets in this node's region."""

from __future__ import annotations

import logging
from collections.abc import Iterable

from django.db import DatabaseError, InterfaceError

from control.deployment import installed
from control.models import Bucket
from dataplane.metadata.models import BucketUsageRow

logger = logging.getLogger(__name__)

SILENCE = "Bucket usage is not available: the regional database is unreachable"


def learn_usage(rows: Iterable[Bucket]) -> None:
    """Attach usage to each bucket with one regional query. Buckets in other regions are skipped."""
    ours = {row.pk: row for row in rows if row.region.name == installed().regional.region}
    try:
        held = BucketUsageRow.objects.in_bulk(list(ours))
    except (DatabaseError, InterfaceError):
        logger.warning(SILENCE, exc_info=True)
        return
    for bucket_id, row in ours.items():
        row.usage = held.get(bucket_id) or BucketUsageRow(bucket_id=bucket_id, versions=0, bytes=0)  # type: ignore[attr-defined]


def usage_of(row: Bucket) -> BucketUsageRow | None:
    return getattr(row, "usage", None)
