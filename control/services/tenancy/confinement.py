"""Confines a tenant to some regions. `Tenant.require_region` enforces that wherever a bucket or a standby begins.

The tenant keeps names instead of references, so the deletion of a region never widens its choice.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator

from django.db import transaction

from control.deployment import get_deployment
from control.models import Bucket, BucketStandby, Region, Tenant
from control.naming import first_names
from control.services import audit
from control.services.accounts import tenants
from control.services.invalidations import InvalidationKind, publish_invalidation
from control.services.origin import AuditOrigin
from control.services.topology import regions
from control.services.topology.node_versions import exclude_last_release
from dataplane.errors import Conflict, InvalidArgument, NoSuchResource
from dataplane.metadata.models import VectorBucketRow
from dataplane.metadata.models.vector import SYNTHETIC_TENANT_BASE


def resolve(tenant: Tenant, names: Collection[str] | None) -> list[str] | None:
    """Return the present names of the regions, sorted. The tenant may keep the name of one that has been deleted."""
    if names is None:
        return None
    if not names and tenant.regions != []:  # A merge can leave a tenant without any.
        raise InvalidArgument("regions", [], "name at least one region, or allow all of them with null.")
    found = set()
    for name in names:
        if (region := regions.find(name)) is None and name not in (tenant.regions or ()):
            raise NoSuchResource("region", name)
        found.add(name if region is None else region.name)
    return sorted(found)


def set_regions(tenant: Tenant, names: Collection[str] | None, *, origin: AuditOrigin) -> Tenant:
    """Let the tenant keep data only in these regions, or in all for None. Raises `Conflict` if it has any elsewhere."""
    with transaction.atomic():
        row = tenants.lock(tenant)
        before, row.regions = row.regions, resolve(row, names)
        if row.regions == before:
            return row
        forbidden = [region for region in Region.objects.all() if not row.allows(region)]
        for region in forbidden:
            if found := first_names(_data_in(row, region)):
                raise Conflict(
                    f"The tenant {row.name!r} has data in the region {region.name!r}: {found}. Allow that region for "
                    "now, and move the buckets with `anvil admin buckets move`, or delete them. Remove standbys with "
                    "`anvil admin standbys remove`."
                )
        if old := [node for region in forbidden for node in exclude_last_release(region.name)]:
            raise Conflict(f"These nodes of version 0.4 would ignore the setting. Upgrade them: {', '.join(old)}.")
        row.save(update_fields=["regions"])
        states = {"before": {"regions": before}, "after": {"regions": row.regions}}
        audit.record(origin, "tenant.set_regions", row.name, tenant=row.name, **states)
        publish_invalidation(InvalidationKind.TENANT, row.pk)
    return row


def follow_renaming(name: str, new_name: str) -> None:
    """Give the confined tenants a region's new name, in the transaction that renames it."""
    for row in Tenant.objects.select_for_update(no_key=True).filter(regions__contains=[name]):
        row.regions = sorted({*(row.regions or ()), new_name} - {name})
        row.save(update_fields=["regions"])


def announce_vector_tenants(region: str) -> None:
    """Record which tenants have vector buckets in this node's region, which other regions cannot see."""
    rows = VectorBucketRow.objects.filter(tenant_id__lt=SYNTHETIC_TENANT_BASE).order_by("tenant_id")
    ids = list(rows.values_list("tenant_id", flat=True).distinct())
    Region.objects.filter(name=region).exclude(vector_tenants=ids).update(vector_tenants=ids)


def problem(region_name: str) -> str:
    """Name the tenants that have data in this node's region against their confinement, as after a merge or restore."""
    if (region := regions.find(region_name)) is None:
        return ""
    barred = Tenant.objects.filter(regions__isnull=False).exclude(
        regions__has_any_keys=[region.name, *region.former_names]
    )
    if not (names := dict(barred.values_list("pk", "name"))):
        return ""
    holders = {
        *Bucket.objects.filter(region=region, tenant__in=barred).values_list("tenant_id", flat=True),
        *BucketStandby.objects.filter(region=region, bucket__tenant__in=barred).values_list(
            "bucket__tenant", flat=True
        ),
        *VectorBucketRow.objects.filter(tenant_id__in=names).values_list("tenant_id", flat=True),
    }
    if not (found := first_names(name for pk, name in names.items() if pk in holders)):
        return ""
    return (
        f"These tenants have buckets, standbys or vector buckets in this region, but are confined to others: {found}. "
        "Move or delete them, or allow the region with `anvil admin tenants set-regions`."
    )


def _data_in(tenant: Tenant, region: Region) -> Iterator[str]:
    for name in tenant.buckets.filter(region=region).values_list("name", flat=True):
        yield f"the bucket {name}"
    for name in region.standbys.filter(bucket__tenant=tenant).values_list("bucket__name", flat=True):
        yield f"the standby of {name}"
    if region.name == get_deployment().regional.region:
        for name in VectorBucketRow.objects.filter(tenant_id=tenant.pk).values_list("name", flat=True):
            yield f"the vector bucket {name}"
    elif tenant.pk in region.vector_tenants:
        yield "vector buckets"
