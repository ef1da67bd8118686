"""Orders the purge of a tenant, and waits for the regions. `regional_purge` does each region's part.

A `TenantPurge` row carries the order and the regions' reports. In a *survey*, the regions only count. In a *check*,
they also close the tenant's buckets to new object locks, so that what they find stays true. Both lapse without their
command. Once every region has found no obstacle, the command sets the phase *deleting*: the regions finish by
themselves, and `purge_completion` then deletes the global rows. Only a restore of the global database stops that, or
the operator if a region is blocked. See `accounts.purge_stops`.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from datetime import timedelta
from typing import Any, Final

from django.db import transaction
from django.db.models import QuerySet
from django.db.models.functions import Now

from control.models import (
    AuditEntry,
    BucketPhase,
    BucketStandby,
    Credential,
    OutboxEntry,
    PurgePhase,
    Region,
    Relation,
    Tenant,
    TenantPurge,
)
from control.services import audit
from control.services.accounts import purge_stops, tenants
from control.services.invalidations import InvalidationKind, publish_invalidation
from control.services.origin import AuditOrigin
from control.services.topology import former_regions, regions
from control.services.topology.node_versions import exclude_last_release
from dataplane.errors import Conflict

ACTION: Final = "tenant.purge"
_LIFETIME: Final = timedelta(seconds=30)
"""The time for which a survey or a check outlasts its command."""
_PATIENCE_SECONDS: Final = 45.0
"""The time to wait for a region that shows no sign of life. Another node takes over its work after 30 s."""
_POLL_SECONDS: Final = 0.2
_REPORT_SECONDS: Final = 10.0

type Progress = Callable[[str], None]


def involved_regions() -> list[Region]:
    """Return the regions that have to answer. Any of them may have vector buckets or unclaimed buckets."""
    return [region for region in Region.objects.all() if former_regions.was_used(region)]


def report_of(purge: TenantPurge, region: Region) -> dict[str, Any]:
    """Return the region's report on the purge's present phase, which is empty until it has one."""
    report: dict[str, Any] = purge.reports.get(str(region.pk), {})
    return report if report.get("phase") == purge.phase else {}


def obstacles(purge: TenantPurge) -> list[str]:
    found = ((region, report_of(purge, region).get("obstacles", ())) for region in involved_regions())
    return [f"In the region {region.name!r}: {text}" for region, texts in found for text in texts]


def accounts(tenant: Tenant) -> dict[str, int]:
    """Count what the tenant has in the global database, apart from its buckets."""
    rows: dict[str, Any] = {
        "apps": tenant.apps,
        "access_keys": Credential.objects.filter(app__tenant=tenant),
        "console_users": tenant.admins,
        "groups": tenant.iam_groups,
        "roles": tenant.iam_roles,
        "policies": tenant.iam_policies,
        "identity_providers": tenant.open_id_providers,
        "encryption_keys": tenant.encryption_keys,
        "webhooks": tenant.webhooks,
        "remotes": tenant.remotes,
        "relationships": Relation.objects.filter(tenant=tenant),
    }
    return {name: found.count() for name, found in rows.items()}


def survey(tenant: Tenant, *, origin: AuditOrigin, progress: Progress) -> TenantPurge:
    """Have every region count what would go. Raises `Conflict` if one does not answer."""
    with _asking(tenant, PurgePhase.SURVEY, origin) as purge:
        return _await_answers(purge, progress)


def run(tenant: Tenant, *, origin: AuditOrigin, progress: Progress) -> AuditEntry:
    """Purge a disabled tenant, or wait for its purge, and return the audit entry, or else raise `Conflict`."""
    if (purge := _resume(tenant)) is None:
        with _asking(tenant, PurgePhase.CHECK, origin) as asked:
            purge = _await_answers(asked, progress)
            if found := obstacles(purge):
                raise Conflict(" ".join(["Nothing was deleted.", *found]))
            _begin_deleting(tenant, purge, origin)
    for current in _watch(purge, progress, "The purge is not finished, and goes on in the background."):
        if found := obstacles(current):
            if current.is_blocked:
                found.append(
                    "To stop the purge and get at what is left, such as to remove a hold, run "
                    f"`anvil admin tenants enable --name {tenant.name}`."
                )
            raise Conflict(" ".join(["The purge is not finished, and goes on in the background.", *found]))
    if (entry := completed(tenant.name)) is None:
        raise Conflict(f"The purge of {tenant.name!r} is not finished, because a restore or enabling has stopped it.")
    return entry


def completed(name: str) -> AuditEntry | None:
    """Return the audit entry of a purge, if that is how the last tenant of this name has ended."""
    entries = AuditEntry.objects.filter(tenant=name, action__in=(ACTION, "tenant.create", "tenant.delete"))
    entry = entries.order_by("created_at", "pk").last()
    return entry if entry is not None and entry.action == ACTION else None


def _orders(tenant: Tenant) -> QuerySet[TenantPurge]:
    return TenantPurge.objects.filter(tenant_id=tenant.pk).exclude(phase=PurgePhase.SURVEY)


def _resume(tenant: Tenant) -> TenantPurge | None:
    """Return the purge that is deleting, without the obstacles that the regions have yet to confirm."""
    with transaction.atomic():
        if (purge := _orders(tenant).select_for_update().filter(phase=PurgePhase.DELETING).first()) is not None:
            purge.reports = {region: report | {"obstacles": []} for region, report in purge.reports.items()}
            purge.save(update_fields=["reports"])
    return purge


@contextmanager
def _asking(tenant: Tenant, phase: PurgePhase, origin: AuditOrigin) -> Iterator[TenantPurge]:
    """Put a question to the regions, and withdraw it afterwards unless the deletion has begun."""
    tenants.refuse_operator(tenant)
    with transaction.atomic():
        row = tenants.lock(tenant)
        if row.enabled:
            raise Conflict(
                f"The tenant {row.name!r} is enabled. Run `anvil admin tenants disable --name {row.name}` first, and "
                "check that no client fails."
            )
        row.refuse_if_purged()
        if phase == PurgePhase.CHECK:
            _orders(row).delete()  # It is left from an interrupted command.
            for region in Region.objects.all():
                exclude_last_release(region.name)
        if old := sorted(regions.outdated()):
            raise Conflict(f"Nodes of version 0.4 cannot purge a tenant. Upgrade the regions {', '.join(old)} first.")
        purge = TenantPurge.objects.create(
            tenant_id=row.pk,
            phase=phase,
            expires_at=Now() + _LIFETIME,
            actor=origin.actor,
            reason=origin.reason,
            request_id=origin.request_id,
        )
    try:
        yield purge
    finally:
        TenantPurge.objects.filter(pk=purge.pk, phase=phase).delete()


def _await_answers(purge: TenantPurge, progress: Progress) -> TenantPurge:
    for current in _watch(purge, progress, "Nothing was deleted."):
        if all(report_of(current, region).get("is_done") for region in involved_regions()):
            return current
    raise _withdrawn()


def _withdrawn() -> Conflict:
    return Conflict("This command has deleted nothing, because another has taken over or enabled the tenant.")


def _watch(purge: TenantPurge, progress: Progress, outcome: str) -> Iterator[TenantPurge]:
    """Yield the purge again and again while it exists. Raises `Conflict` once a region that owes work is silent."""
    rows, reported_at = TenantPurge.objects.filter(pk=purge.pk), time.monotonic()
    heard: dict[int, tuple[object, float]] = {}
    while (current := rows.first()) is not None:
        yield current
        now, everywhere = time.monotonic(), involved_regions()
        busy = [region for region in everywhere if not report_of(current, region).get("is_done")]
        for region in everywhere:
            sign = current.reports.get(str(region.pk))
            if region.pk not in heard or heard[region.pk][0] != sign:
                heard[region.pk] = sign, now
        silent = [region.name for region in busy or everywhere if now - heard[region.pk][1] > _PATIENCE_SECONDS]
        if silent and (busy or len(silent) == len(everywhere)):
            raise Conflict(
                f"{outcome} These regions have not answered for {_PATIENCE_SECONDS:g} seconds: {', '.join(silent)}. "
                "Start their nodes or restore their link, and run the command again. Give a lost region up with "
                "`anvil admin regions delete --lost`."
            )
        if now - reported_at >= _REPORT_SECONDS:
            reported_at = now
            rows.exclude(expires_at=None).update(expires_at=Now() + _LIFETIME)
            progress(f"Waiting for {', '.join(region.name for region in busy) or 'the deletion of the accounts'}.")
        time.sleep(_POLL_SECONDS)


def _begin_deleting(tenant: Tenant, checked: TenantPurge, origin: AuditOrigin) -> None:
    with transaction.atomic():
        # Changes of a bucket lock it before its tenant.
        list(tenant.buckets.select_for_update().order_by("pk").values_list("pk"))
        row = tenants.lock(tenant)
        purge = TenantPurge.objects.select_for_update().filter(pk=checked.pk).first()
        if purge is None or row.enabled:
            raise _withdrawn()
        purge.phase, purge.expires_at, purge.accounts = PurgePhase.DELETING, None, accounts(row)
        purge.save()
        row.buckets.update(state=BucketPhase.DELETING)  # A start would give a ready bucket its state back.
        OutboxEntry.objects.filter(bucket__tenant=row).delete()
        BucketStandby.objects.filter(bucket__tenant=row).delete()
        audit.record(origin, purge_stops.BEGIN_ACTION, row.name, tenant=row.name, before=purge.accounts)
        publish_invalidation(InvalidationKind.EVERYTHING, row.name)
