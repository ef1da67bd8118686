"""Closes a tenant's buckets to new object locks, and finds the existing ones, over Django's connection.

Other tenants and requests in progress can still write to the buckets of a disabled tenant. A trigger therefore refuses
locks while the tenant has a `ClosedTenantRow`. It holds the bucket's state like a commit, so a search that begins
after `close` sees every lock that the buckets will have until they are opened again.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator
from datetime import datetime
from typing import NamedTuple

from django.db.models import Count, Q, QuerySet
from django.db.models.functions import Now

from dataplane.metadata.models import BucketStateRow, ClosedTenantRow, ObjectVersionRow
from dataplane.metadata.standby import pair_states


class LockedVersions(NamedTuple):
    """The versions of a bucket that have a legal hold, or else those with a retention, and the one that ends last."""

    bucket_id: int
    number: int
    key: str
    version_id: str
    mode: str | None
    until: datetime | None
    """The end of the retention, or None for a legal hold."""


def close(tenant_id: int, bucket_ids: Collection[int]) -> None:
    """Refuse new locks, and wait for the commits that are in progress. The buckets' states must name the tenant."""
    ClosedTenantRow.objects.update_or_create(pk=tenant_id, defaults={"emptied_up_to": 0, "ended": None})
    for bucket_id in bucket_ids:
        with pair_states.locked(bucket_id):
            continue


def find(bucket_ids: Collection[int]) -> Iterator[LockedVersions]:
    """Yield what keeps the buckets from being emptied. Only buckets with Object Lock are read."""
    lockable = BucketStateRow.objects.filter(pk__in=bucket_ids, object_lock=True).order_by("pk")
    held, retained = Q(legal_hold=True), Q(retain_until__gt=Now())
    for bucket_id in lockable.values_list("pk", flat=True):
        rows = versions_in([bucket_id])
        counts = rows.aggregate(held=Count("pk", filter=held), retained=Count("pk", filter=retained))
        if counts["held"]:
            for key, version_id in rows.filter(held).values_list("key", "version_id")[:1]:
                yield LockedVersions(bucket_id, counts["held"], key, version_id, None, None)
        if counts["retained"]:
            last = rows.filter(retained).order_by("-retain_until")
            for found in last.values_list("key", "version_id", "lock_mode", "retain_until")[:1]:
                yield LockedVersions(bucket_id, counts["retained"], *found)


def versions_in(bucket_ids: Collection[int]) -> QuerySet[ObjectVersionRow]:
    """Select the buckets' versions in one snapshot. Current and noncurrent ones have an index each."""
    inside = Q(bucket_id__in=bucket_ids)
    return ObjectVersionRow.objects.filter((inside & Q(is_current=True)) | (inside & Q(is_current=False)))
