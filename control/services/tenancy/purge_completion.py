"""Deletes a purged tenant's global rows once every region has finished, and writes the audit entry. Any region can."""

from __future__ import annotations

from typing import Final

from django.db import transaction
from django.utils import timezone

from control.models import AdminUser, AppliedFile, DeletedName, PendingRewrite, Region, Relation, Tenant, TenantPurge
from control.services import audit
from control.services.accounts import admin_users, apps, tenants
from control.services.buckets import bucket_phases
from control.services.origin import AuditOrigin
from control.services.tenancy import purge, purge_traces
from control.services.tenancy.purge_traces import Lifetimes
from dataplane.access.policy.former_names import NameKind

_BATCH_SIZE: Final = 10


def advance(seen: TenantPurge) -> bool:
    """Delete some rows if it is time and no other region is doing that, and return whether it was."""
    with transaction.atomic():
        row = TenantPurge.objects.select_for_update(skip_locked=True).filter(pk=seen.pk).first()
        regions = purge.involved_regions()
        if row is None or not all(purge.report_of(row, region).get("is_done") for region in regions):
            return False
        tenant, origin = Tenant.objects.get(pk=row.tenant_id), AuditOrigin(row.actor, row.reason, row.request_id)
        Relation.objects.filter(tenant=tenant).delete()
        if buckets := list(tenant.buckets.select_for_update(of=("self",)).order_by("pk")[:_BATCH_SIZE]):
            for bucket in buckets:
                bucket_phases.forget(bucket, origin=origin)
        elif user := tenant.admins.first():
            # A former member of another tenant still has an app there, which would be deleted with the user.
            AdminUser.objects.filter(pk=user.pk).exclude(app__tenant=tenant).update(app=None)
            admin_users.delete(user, origin=origin)
        elif app := tenant.apps.first():
            apps.delete(app, origin=origin)
        else:
            _finish(row, tenant, regions, origin)
    return True


def _finish(row: TenantPurge, tenant: Tenant, regions: list[Region], origin: AuditOrigin) -> None:
    name, now = tenant.name, timezone.now()
    reports = {region: purge.report_of(row, region) for region in regions}
    tenants.remove(tenants.lock(tenant), origin=origin)
    # The tenant's own name stays, because objects in other tenants' buckets may name it.
    DeletedName.objects.filter(tenant=name).exclude(kind=NameKind.TENANT).delete()
    PendingRewrite.objects.filter(tenant_id=row.tenant_id).delete()
    for file in AppliedFile.objects.select_for_update().filter(access__has_keys=[str(row.tenant_id)]):
        del file.access[str(row.tenant_id)]
        file.save(update_fields=["access"])
    deleted = {"accounts": row.accounts, "regions": {region.name: each["counts"] for region, each in reports.items()}}
    lifetimes = {region: Lifetimes(**report["lifetimes"]) for region, report in reports.items()}
    audit.record(
        origin, purge.ACTION, name, tenant=name, before=deleted, after={"traces": purge_traces.describe(lifetimes, now)}
    )
    row.delete()
