"""Finds the buckets that a region holds but the global database lacks, and gives them back to their owners.

They appear when the global database is restored from an older copy. Nothing deletes them, and no client reaches them.
"""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime
from typing import Final

from django.db import IntegrityError, transaction
from django.db.models import Count, Q, Sum

from control.deployment import RegionalServices
from control.models import Bucket, BucketDocument, BucketPhase, Region, Tenant
from control.naming import validate_bucket_name
from control.services import audit
from control.services.buckets import public_access
from control.services.invalidations import InvalidationKind, publish_invalidation
from control.services.lookup import get_region
from control.services.origin import AuditOrigin
from dataplane.access.acl import Ownership
from dataplane.access.rules import BLOCK_SETTINGS
from dataplane.contracts.buckets import DocumentKind
from dataplane.errors import Conflict, InvalidArgument, NoSuchResource, TooManyBuckets
from dataplane.metadata.models import BucketStateRow, StandbyPairRow, VectorBucketRow
from dataplane.metadata.models.vector import SYNTHETIC_TENANT_BASE

_VECTORS: Final = "vectors/"
_MAX_NAMED: Final = 5
PRIVATE_SETTINGS: Final = {
    DocumentKind.OWNERSHIP: Ownership.ENFORCED.value,
    DocumentKind.PUBLIC_ACCESS_BLOCK: (
        '<PublicAccessBlockConfiguration xmlns="http://s3.amazonaws.com/doc/2006-03-01/">'
        + "".join(f"<{setting}>true</{setting}>" for setting in BLOCK_SETTINGS)
        + "</PublicAccessBlockConfiguration>"
    ),
}
"""The settings of a reclaimed bucket. Its own are lost, and may have been what kept its objects' ACLs from applying."""


@dataclass(frozen=True, slots=True)
class UnclaimedBucket:
    number: int
    is_for_vectors: bool
    name: str
    """The name, or "" if the region never recorded it."""
    tenant_id: int | None
    tenant_name: str
    created: datetime

    @property
    def id(self) -> str:
        return f"{_VECTORS if self.is_for_vectors else ''}{self.number}"

    @property
    def label(self) -> str:
        return self.name or self.id


def find(region: str) -> list[UnclaimedBucket]:
    """Return the unclaimed buckets and vector buckets of this node's region."""
    return [*_object_buckets(region), *_vector_buckets()]


def _object_buckets(region: str) -> list[UnclaimedBucket]:
    states = BucketStateRow.objects.filter(deleted=False)
    buckets = Bucket.objects.filter(Q(region__name=region) | Q(standby__region__name=region))
    digest = {"count": Count("pk"), "sum": Sum("pk")}
    if states.aggregate(**digest) == buckets.aggregate(**digest):
        return []
    # A bucket's global row is created before its state and deleted after it. Reading the states before and after the
    # global rows therefore excludes the buckets that are being created or deleted.
    missing = set(states.values_list("pk", flat=True))
    missing -= set(buckets.order_by().values_list("pk", flat=True))
    return [
        UnclaimedBucket(row.bucket_id, False, row.name or "", row.tenant_id, row.tenant_name or "", row.created)
        for row in states.filter(pk__in=missing).order_by("pk")
    ]


def _vector_buckets() -> list[UnclaimedBucket]:
    rows = VectorBucketRow.objects.filter(tenant_id__lt=SYNTHETIC_TENANT_BASE)
    missing = set(rows.values_list("tenant_id", flat=True).distinct())
    missing -= set(Tenant.objects.filter(pk__in=missing).values_list("pk", flat=True))
    return [
        UnclaimedBucket(row.pk, True, row.name, row.tenant_id, "", row.created)
        for row in rows.filter(tenant_id__in=missing).order_by("pk")
    ]


def announce(region: str) -> None:
    """Record whether this node's region has unclaimed buckets, so that other regions keep the keys that they need."""
    has_any = bool(_object_buckets(region))
    Region.objects.filter(name=region).exclude(has_unclaimed_buckets=has_any).update(has_unclaimed_buckets=has_any)


def problem(region: str) -> str:
    """Return a message that names the unclaimed buckets, or "" if there are none."""
    if not (found := find(region)):
        return ""
    names = ", ".join(each.label for each in found[:_MAX_NAMED]) + (", ..." if len(found) > _MAX_NAMED else "")
    return (
        f"The region holds buckets that the global database does not know ({len(found):,}): {names}. Their data is "
        "kept, but not served. List them with `anvil admin buckets list-unclaimed`, and give them back with "
        "`anvil admin buckets reclaim`."
    )


def reclaim(
    name_or_id: str, *, tenant: Tenant | None, new_name: str | None, origin: AuditOrigin, regional: RegionalServices
) -> tuple[str, Tenant]:
    """Give an unclaimed bucket to its owner, or to `tenant` if the owner is gone. Return its name and its tenant."""
    regional.require(regional.region)
    found = _select(name_or_id, regional.region)
    owner, name = _owner(found, tenant), found.name if new_name is None else new_name
    if not name:
        raise InvalidArgument("bucket", name_or_id, "its name is not known. Choose one with --into.")
    validate_bucket_name(name)
    try:
        with transaction.atomic():
            owner = Tenant.objects.select_for_update(no_key=True).get(pk=owner.pk)
            owner.require_region(get_region(regional.region))
            after = {"name": name, "region": regional.region, "id": found.id}
            audit.record(origin, "bucket.reclaim", name, tenant=owner.name, after=after)
            if found.is_for_vectors:
                VectorBucketRow.objects.filter(pk=found.number).update(tenant_id=owner.pk, name=name, policy=None)
            else:
                _create_global_row(found, name, owner, regional.region)
    except IntegrityError as error:
        raise Conflict(f"The bucket name {name!r} is taken. Choose another with --into.") from error
    announce(regional.region)
    return name, owner


def _select(name_or_id: str, region: str) -> UnclaimedBucket:
    found = [each for each in find(region) if name_or_id in (each.id, each.label)]
    if not found:
        raise NoSuchResource("unclaimed bucket", name_or_id)
    if len(found) > 1:
        ids = ", ".join(each.id for each in found)
        raise InvalidArgument("bucket", name_or_id, f"several unclaimed buckets have this name. Give an ID: {ids}.")
    return found[0]


def _owner(found: UnclaimedBucket, chosen: Tenant | None) -> Tenant:
    """Return the recorded owner if it exists. A tenant that only has its name may be another customer."""
    recorded = Tenant.objects.filter(pk=found.tenant_id).first() if found.tenant_id is not None else None
    if recorded is not None and chosen not in (None, recorded):
        raise Conflict(f"The bucket {found.label!r} belongs to the tenant {recorded.name!r}. Omit --tenant-name.")
    if (owner := recorded or chosen) is None:
        former = f"the tenant {found.tenant_name!r}" if found.tenant_name else "a tenant"
        raise Conflict(
            f"The bucket {found.label!r} belonged to {former}, which the global database does not have. If a tenant "
            "is the same customer, name it with --tenant-name."
        )
    return owner


def _create_global_row(found: UnclaimedBucket, name: str, owner: Tenant, region: str) -> None:
    if owner.buckets.count() >= owner.bucket_limit:
        raise TooManyBuckets(owner.bucket_limit)
    pair = StandbyPairRow.objects.filter(pk=found.number).first()
    other = Bucket.objects.filter(pk=found.number).select_related("region").first()
    if other is not None and pair is not None and pair.bucket_created == other.created_at:
        raise Conflict(
            f"The region {other.region.name!r} has taken over the bucket {other.name!r}. To give it what only this "
            f"region has, run `anvil admin standbys add --bucket {other.name} --region {region}` on one of its nodes."
        )
    if other is not None:
        raise Conflict(
            f"The bucket {other.name!r} of the region {other.region.name!r} has the ID {found.number} too. Move its "
            "objects to a new bucket and delete it first."
        )
    state = BucketStateRow.objects.filter(pk=found.number)
    bucket = Bucket.objects.create(
        pk=found.number,
        name=name,
        tenant=owner,
        region=get_region(region),
        object_lock=state.get().object_lock,
        state=BucketPhase.READY,
        created_at=pair.bucket_created if pair else found.created,
        term=pair.term + 1 if pair else 0,
    )
    BucketDocument.objects.bulk_create(
        BucketDocument(bucket=bucket, kind=kind, name="", text=text) for kind, text in PRIVATE_SETTINGS.items()
    )
    public_access.assess(bucket)
    publish_invalidation(InvalidationKind.BUCKET, name)
    state.update(name=name, tenant_id=owner.pk, tenant_name=owner.name)
