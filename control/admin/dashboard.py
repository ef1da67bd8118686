"""The console's overview page, which shows redundancy, stored data, free space and recent changes."""

from __future__ import annotations

from datetime import timedelta
from typing import Any

from django.contrib import admin
from django.db import DatabaseError, InterfaceError
from django.db.models import QuerySet, Sum
from django.http import HttpRequest
from django.urls import reverse
from django.utils import timezone

from control.admin.base import count_label
from control.admin.charts import charts_of, region_charts
from control.admin.getting_started import SETUP_COLLAPSE_VERSIONS, setup_context
from control.admin.operations.repair import repair_card
from control.admin.tenancy import tenant_of
from control.admin.usage import in_own_region
from control.deployment import get_deployment
from control.models import App, AuditEntry, Bucket, Credential, Store, Tenant
from control.services import (
    backup_schedules,
    copy_pause,
    destination_health,
    import_records,
    last_backup,
    region_status,
)
from control.services.buckets import unclaimed_buckets
from control.services.buckets.public_access import public_ids
from control.services.cluster_status import current_impairments
from control.services.topology.capacity import total_capacity
from control.services.topology.drive_performance import slow_notices
from control.services.topology.failure_tolerance import current_policy
from control.services.topology.lost_stores import usable_stores
from control.sizes import in_units
from control.statistics.bucket_usage import coverage, held_elsewhere, own_usage_rows
from dataplane.telemetry.auth_events import ACTION_PREFIX

LAST_CHANGES = 10
MANUAL_BACKUP_WARNING_AGE = timedelta(days=7)
"""The age from which the last backup is shown as a warning, if no schedule says when the next one is due."""


def fill(request: HttpRequest, context: dict[str, Any]) -> dict[str, Any]:
    """Add the overview's data to the template context. This is django-unfold's DASHBOARD_CALLBACK."""
    bucket_admin = admin.site.get_model_admin(Bucket)
    context["offers_first_bucket"] = (
        bucket_admin.has_add_permission(request) and not bucket_admin.get_queryset(request).exists()
    )
    if (tenant_id := tenant_of(request)) is not None:
        return context | _tenant_context(request, Tenant.objects.get(pk=tenant_id))
    usage = _usage_totals(None)
    context["cards"] = [_stored_card(usage), _free_space_card(), _buckets_card(Bucket.objects.all()), _tenants_card()]
    context |= setup_context(request)
    context["setup_is_open"] = usage is not None and usage["versions"] < SETUP_COLLAPSE_VERSIONS
    context["redundancy"] = repair_card()
    region = get_deployment().regional.region
    context["stripe"] = current_policy(region).target
    context["backup"] = _backup_status(region)
    context["notices"] = [*map(str, current_impairments()), *slow_notices(region), *import_records.notices()]
    context["notices"] += [*_restore_notices(region), *destination_health.problems()]
    regions = region_status.describe_all()
    context["notices"] += [*region_status.problems_elsewhere(regions), *region_status.notices_elsewhere(regions)]
    context["database"] = get_deployment().database()
    context["cluster_database"] = get_deployment().cluster_database()
    context |= region_charts(request)
    context["last_changes"] = AuditEntry.objects.exclude(action__startswith=ACTION_PREFIX)[:LAST_CHANGES]
    return context


def _tenant_context(request: HttpRequest, tenant: Tenant) -> dict[str, Any]:
    """Return the overview's context for a tenant administrator."""
    usage = _usage_totals(tenant)
    keys = Credential.objects.filter(enabled=True, app__tenant=tenant).count()
    return {
        "notices": destination_health.problems(tenant),
        "cards": [
            _stored_card(usage),
            _buckets_card(tenant.buckets.all(), tenant.bucket_limit),
            _card(_in_all_regions("Apps"), f"{tenant.apps.count():,}", count_label(keys, "credential"), "app"),
        ],
        **setup_context(request),
        "setup_is_open": usage is not None and usage["versions"] < SETUP_COLLAPSE_VERSIONS,
        **charts_of(request, tenant),
    }


def _restore_notices(region: str) -> list[str]:
    """Return what a start from a copy or from an older database has left for the operator to do."""
    try:
        return list(filter(None, [unclaimed_buckets.problem(region), copy_pause.problem(region)]))
    except DatabaseError, InterfaceError:
        return []


def _backup_status(region: str) -> dict[str, Any]:
    instant, summary = last_backup.instant_of(region), backup_schedules.summarize(region)
    is_current = instant is not None and (summary.schedules or timezone.now() - instant < MANUAL_BACKUP_WARNING_AGE)
    return {"instant": instant, "summary": summary, "warns": bool(summary.failed or summary.late or not is_current)}


def _card(title: str, value: object, note: str, model: str, query: str = "") -> dict[str, Any]:
    return {"title": title, "value": value, "note": note, "url": reverse(f"admin:control_{model}_changelist") + query}


def _in_all_regions(title: str) -> str:
    return f"{title} in all regions" if get_deployment().other_regions else title


def _usage_totals(tenant: Tenant | None) -> dict[str, int] | None:
    """Return the versions and bytes in all regions, or None if the regional database is unavailable."""
    rows, elsewhere = own_usage_rows(tenant), held_elsewhere(tenant)
    try:
        usage = rows.aggregate(versions=Sum("versions"), bytes=Sum("bytes"))
    except DatabaseError, InterfaceError:
        return None
    return {name: (value or 0) + getattr(elsewhere, name) for name, value in usage.items()}


def _stored_card(usage: dict[str, int] | None) -> dict[str, Any]:
    if usage is None:
        return _card("Stored", "unknown", "the regional database is unreachable", "bucket")
    return _card(
        f"Stored{coverage()}", in_units(usage["bytes"]), count_label(usage["versions"], "object version"), "bucket"
    )


def _free_space_card() -> dict[str, Any]:
    """Return the card that shows the region's free space for new shards, as the status page does."""
    rows = Store.objects.select_related("node").filter(region__name=get_deployment().regional.region)
    stores = usable_stores(rows.filter(capacity_bytes__gt=0).exclude(last_seen_at=None, drive=""))
    capacity = total_capacity(stores)
    if not capacity.capacity_bytes:
        return _card("Free space", "unknown", "drives are measured within a minute of their start", "store")
    note = f"of {in_units(capacity.capacity_bytes)} on {count_label(capacity.drives, 'drive')}"
    if capacity.drives < len(stores):
        note = f"{note} with {len(stores):,} data directories"
    card = _card(f"Free space{in_own_region()}", in_units(capacity.free_bytes), note, "store")
    return card | {"capacity": capacity}


def _buckets_card(buckets: QuerySet[Bucket], limit: int | None = None) -> dict[str, Any]:
    total, public = buckets.count(), sum(1 for _ in public_ids(buckets))
    note = f"{public:,} public" if public else "all private" if total else "none yet"
    if limit is not None:
        note = f"{note}, {limit:,} allowed"
    title = _in_all_regions("Buckets")
    return _card(title, f"{total:,}", note, "bucket", "?access=public" if public else "") | {"warns": bool(public)}


def _tenants_card() -> dict[str, Any]:
    keys = Credential.objects.filter(enabled=True).count()
    note = f"{count_label(App.objects.count(), 'app')}, {count_label(keys, 'credential')}"
    return _card(_in_all_regions("Tenants"), f"{Tenant.objects.count():,}", note, "tenant")
