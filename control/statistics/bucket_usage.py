"""Loads the current storage usage of the buckets in this node's region."""

from __future__ import annotations

import logging
from collections.abc import Iterable

from django.db import DatabaseError, InterfaceError

from control.deployment import get_deployment
from control.models import Bucket
from dataplane.metadata.models import BucketUsageRow

logger = logging.getLogger(__name__)

USAGE_UNAVAILABLE = "Bucket usage is not available: the regional database is unreachable"


def attach_usage(rows: Iterable[Bucket]) -> None:
    """Attach usage to each bucket with one regional query. Buckets in other regions are skipped."""
    local = {row.pk: row for row in rows if row.region.name == get_deployment().regional.region}
    try:
        usage = BucketUsageRow.objects.in_bulk(list(local))
    except (DatabaseError, InterfaceError):
        logger.warning(USAGE_UNAVAILABLE, exc_info=True)
        return
    for bucket_id, row in local.items():
        row.usage = usage.get(bucket_id) or BucketUsageRow(bucket_id=bucket_id, versions=0, bytes=0)  # type: ignore[attr-defined]


def usage_of(row: Bucket) -> BucketUsageRow | None:
    return getattr(row, "usage", None)
