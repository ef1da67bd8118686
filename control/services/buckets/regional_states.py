"""Brings the regional state of buckets into line with the global database, after one of the two was restored."""

from __future__ import annotations

from typing import Final

from django.db import connections, router, transaction
from django.db.models import F

from control.models import Bucket, BucketPhase
from control.services.accounts import key_deletion
from control.services.buckets import bucket_phases, unclaimed_buckets
from control.services.invalidations import InvalidationKind, publish_invalidation
from dataplane.metadata.buckets.bucket_states import LABEL, REVIVE, state_parameters
from dataplane.metadata.models import BucketStateRow, StandbyPairRow

_PAGE_SIZE: Final = 5000


def reconcile(region: str) -> None:
    """Record each bucket's name and owner in the region, and give an empty state to a bucket that has none.

    A bucket has none if it was created after the regional database's copy, or deleted after the global one's.
    Encryption keys that were deleted after the global one's copy take objects again.
    """
    key_deletion.reopen_restored()
    buckets = Bucket.objects.filter(region__name=region).exclude(state=BucketPhase.CREATING).order_by("pk")
    rows, after = buckets.values_list("pk", "name", "tenant__name", "tenant_id"), 0
    while page := list(rows.filter(pk__gt=after)[:_PAGE_SIZE]):
        after = page[-1][0]
        ids, names, tenants, tenant_ids = map(list, zip(*page, strict=True))
        with connections[router.db_for_write(BucketStateRow)].cursor() as cursor:
            cursor.execute(LABEL.decode(), {"ids": ids, "names": names, "tenants": tenants, "tenant_ids": tenant_ids})
            stateless = [bucket_id for (bucket_id,) in cursor.fetchall()]
        for bucket_id in stateless:
            _revive(bucket_id)
    unclaimed_buckets.announce(region)


def problem(region: str) -> str:
    """Return a message about the buckets whose objects were in a database that the region has left, or ""."""
    earlier = Bucket.objects.filter(region__name=region, created_at__lt=F("region__database_since"))
    names = dict(earlier.filter(state=BucketPhase.READY).values_list("pk", "name"))
    present = set(BucketStateRow.objects.filter(pk__in=names).values_list("pk", flat=True))
    if not (missing := [name for pk, name in names.items() if pk not in present]):
        return ""
    return (
        f"The regional database is not the one that holds the objects of some buckets ({len(missing):,}), such as "
        f"{missing[0]!r}. Check REGIONAL_DATABASE_URL, or run `anvil backup restore PLACE --region-only`."
    )


def _revive(bucket_id: int) -> None:
    with transaction.atomic():
        rows = Bucket.objects.select_for_update(of=("self",)).select_related("tenant", "region")
        if (bucket := rows.filter(pk=bucket_id, state=BucketPhase.READY).first()) is None:
            return
        if StandbyPairRow.objects.filter(pk=bucket_id, term__gt=bucket.term).exists():
            return  # The bucket has moved, and its new region corrects the global row.
        # The objects of such a bucket were in another database. A restore brings them back, and needs an empty region.
        is_from_before = bucket.created_at < (bucket.region.database_since or bucket.created_at)
        if is_from_before and not BucketStateRow.objects.filter(pk=bucket_id).exists():
            return
        with connections[router.db_for_write(BucketStateRow)].cursor() as cursor:
            cursor.execute(REVIVE.decode(), state_parameters(bucket_phases.new_state(bucket)))
            if cursor.rowcount:
                publish_invalidation(InvalidationKind.BUCKET, bucket.name)
