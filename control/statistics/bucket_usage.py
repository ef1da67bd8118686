"""Loads the current storage usage of buckets: of this region's from its database, and of others from their reports."""

from __future__ import annotations

import logging
from collections.abc import Iterable

from django.db import DatabaseError, InterfaceError
from django.db.models import Count, OuterRef, QuerySet, Subquery, Sum
from django.db.models.expressions import RawSQL

from control.deployment import get_deployment, get_deployment_or_none
from control.models import Bucket, BucketStandby, Tenant
from control.services.topology import regions
from control.usage import holdings
from control.usage.holdings import Holding
from dataplane.contracts.buckets import Versioning
from dataplane.metadata.models import (
    BucketStateRow,
    BucketUsageRow,
    CompressionSavingRow,
    ObjectVersionRow,
    UploadPartRow,
    UploadRow,
)

logger = logging.getLogger("control.statistics.bucket_usage")

MAX_COUNTED_VERSIONS = 5_000
"""The largest versioned bucket whose current objects are counted when a list of buckets is shown."""
USAGE_UNAVAILABLE = "Bucket usage is not available: the regional database is unreachable"


def attach_usage(rows: Iterable[Bucket]) -> None:
    """Attach usage to each bucket. That of a bucket in another region includes its unfinished uploads."""
    by_id = {row.pk: row for row in rows}
    local = _local(by_id.values())
    if elsewhere := [row for row in by_id.values() if row.pk not in local]:
        unreported = regions.outdated()
        for bucket_id, held in holdings.of_buckets(
            row.pk for row in elsewhere if row.region.name not in unreported
        ).items():
            by_id[bucket_id].usage = BucketUsageRow(bucket_id=bucket_id, **held._asdict())  # type: ignore[attr-defined]
    try:
        usage = BucketUsageRow.objects.in_bulk(list(local))
    except DatabaseError, InterfaceError:
        logger.warning(USAGE_UNAVAILABLE, exc_info=True)
        return
    for bucket_id, row in local.items():
        row.usage = usage.get(bucket_id) or BucketUsageRow(bucket_id=bucket_id, versions=0, bytes=0)  # type: ignore[attr-defined]


def _local(rows: Iterable[Bucket]) -> dict[int, Bucket]:
    return {row.pk: row for row in rows if row.region.name == get_deployment().regional.region}


def held_elsewhere(tenant: Tenant | None = None) -> Holding:
    """Return what a tenant, or all of them, store in the other regions."""
    deployment = get_deployment()
    if not deployment.other_regions:
        return Holding()
    ids = Tenant.objects.values_list("pk", flat=True) if tenant is None else [tenant.pk]
    found = holdings.of_tenants(ids, except_region=deployment.regional.region).values()
    return Holding(sum(each.versions for each in found), sum(each.bytes for each in found))


def coverage() -> str:
    """Return the words that follow a total with `held_elsewhere`, or "" if there is only one region."""
    deployment = get_deployment()
    if not deployment.other_regions:
        return ""
    unreported = sorted(regions.outdated() - {deployment.regional.region})
    return f" in all regions but {', '.join(unreported)}" if unreported else " in all regions"


def attach_upload_bytes(rows: Iterable[Bucket]) -> None:
    """Set `upload_bytes` to the size of the parts of unfinished uploads, which quotas count. Attach usage first."""
    local = _local(row for row in rows if usage_of(row) is not None)
    parts = (
        UploadPartRow.objects.filter(upload_row_id=OuterRef("pk")).values("upload_row_id").annotate(total=Sum("size"))
    )
    uploads = UploadRow.objects.filter(bucket_id__in=local, completed=None).values_list("bucket_id")
    try:
        sizes = dict(uploads.annotate(total=Sum(Subquery(parts.values("total")))))
    except DatabaseError, InterfaceError:
        logger.warning(USAGE_UNAVAILABLE, exc_info=True)
        return
    for bucket_id, row in local.items():
        row.upload_bytes = sizes.get(bucket_id) or 0  # type: ignore[attr-defined]


def attach_object_counts(rows: Iterable[Bucket]) -> None:
    """Set `object_count` to the number of current objects, except for large versioned buckets. Attach usage first."""
    totals = {row: usage.versions for row in _local(rows).values() if (usage := usage_of(row)) is not None}
    states = BucketStateRow.objects.filter(pk__in=[row.pk for row in totals])
    try:
        versioned = set(states.exclude(versioning=Versioning.UNVERSIONED).values_list("pk", flat=True))
        small = [row.pk for row, total in totals.items() if row.pk in versioned and total <= MAX_COUNTED_VERSIONS]
        current = ObjectVersionRow.objects.filter(bucket_id__in=small, is_current=True, delete_marker=False)
        counts = dict.fromkeys(small, 0) | dict(current.values_list("bucket_id").annotate(Count("id")))
    except DatabaseError, InterfaceError:
        logger.warning(USAGE_UNAVAILABLE, exc_info=True)
        return
    for row, total in totals.items():
        row.object_count = counts.get(row.pk) if row.pk in versioned else total  # type: ignore[attr-defined]


def usage_of(row: Bucket) -> BucketUsageRow | None:
    return getattr(row, "usage", None)


def attach_savings(rows: Iterable[Bucket]) -> None:
    """Attach the bytes that compression saves, with one regional query. Buckets in other regions are skipped."""
    if (deployment := get_deployment_or_none()) is None:
        return
    local = {row.pk: row for row in rows if row.region.name == deployment.regional.region}
    try:
        saved = dict(CompressionSavingRow.objects.filter(pk__in=local).values_list("pk", "saved_bytes"))
    except DatabaseError, InterfaceError:
        logger.warning(USAGE_UNAVAILABLE, exc_info=True)
        return
    for bucket_id, row in local.items():
        row.saved_bytes = max(saved.get(bucket_id, 0), 0)  # type: ignore[attr-defined]


def saving_of(row: Bucket) -> int | None:
    return getattr(row, "saved_bytes", None)


def own_usage_rows(tenant: Tenant | None) -> QuerySet[BucketUsageRow]:
    """Return the usage rows of a tenant's or of all buckets in this region, without the standbys of other regions'."""
    deployment = get_deployment()
    if tenant is not None:
        return usage_rows(tenant.buckets.filter(region__name=deployment.regional.region).values_list("pk", flat=True))
    if not deployment.other_regions:
        return BucketUsageRow.objects.all()
    standbys = BucketStandby.objects.filter(region__name=deployment.regional.region)
    return BucketUsageRow.objects.exclude(pk__in=list(standbys.values_list("bucket_id", flat=True)))


def usage_rows(bucket_ids: Iterable[int]) -> QuerySet[BucketUsageRow]:
    """Return the buckets' usage rows. The IDs are one parameter, because the ORM is slow to bind thousands."""
    ids = RawSQL("SELECT unnest(string_to_array(%s, ',')::bigint[])", [",".join(map(str, bucket_ids))])
    return BucketUsageRow.objects.filter(pk__in=ids)
