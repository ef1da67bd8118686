"""Lists a region's buckets in pages, with their bucket and tenant names."""

from __future__ import annotations

from typing import NamedTuple

from control.models import Bucket, BucketPhase


class NamedBucket(NamedTuple):
    id: int
    name: str
    tenant: str


def page_after(bucket_id: int, *, region: str, limit: int) -> list[NamedBucket]:
    """Return the buckets after `bucket_id` in ID order, excluding those still being created."""
    rows = (
        Bucket.objects.filter(pk__gt=bucket_id, region__name=region)
        .exclude(state=BucketPhase.CREATING)
        .order_by("pk")
        .values_list("pk", "name", "tenant__name")
    )
    return [NamedBucket(*row) for row in rows[:limit]]
