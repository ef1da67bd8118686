"""Finds the buckets that must be in the same region as another, because access logs go between them."""

from __future__ import annotations

import json

from django.db.models import Q

from control.models import Bucket, BucketDocument, Region, StandbyPhase
from control.naming import first_names
from control.services.standbys import roles
from dataplane.contracts.buckets import DocumentKind
from dataplane.errors import Conflict


def find(bucket: Bucket) -> list[Bucket]:
    """Return the linked buckets in the region that `bucket` names."""
    documents = BucketDocument.objects.filter(
        Q(bucket=bucket) | Q(text__contains=f'"{bucket.name}"'),
        kind=DocumentKind.LOGGING,
    )
    names: set[str] = set()
    for source, text in documents.values_list("bucket__name", "text"):
        target = json.loads(text)["target_bucket"]
        if source == bucket.name:
            names.add(target)
        elif target == bucket.name:
            names.add(source)
    linked = Bucket.objects.filter(name__in=names - {bucket.name}, region=bucket.region)
    return list(linked.select_related("standby").order_by("name"))


def describe_left(bucket: Bucket, region: Region) -> str:
    """Describe the linked buckets that cannot follow the bucket to the region, or return "" if there are none."""

    def can_follow(other: Bucket) -> bool:
        standby = roles.standby_of(other)
        return standby is not None and (standby.region_id, standby.phase) == (region.pk, StandbyPhase.FOLLOWING)

    if not (names := first_names(each.name for each in find(bucket) if not can_follow(each))):
        return ""
    return (
        f"Access logs go between {bucket.name!r} and these buckets, which works only within a region: "
        f"{names}. Give them a standby in {region.name!r} too, or remove those rules."
    )


def require_none_left(bucket: Bucket, region: Region) -> None:
    if problem := describe_left(bucket, region):
        raise Conflict(problem)
