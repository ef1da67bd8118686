"""Does this region's part of the purges that `purge` has ordered. Each step reads the state, and can be repeated."""

from __future__ import annotations

import time
from collections.abc import Callable, Collection, Iterator
from datetime import UTC
from typing import Any, Final

from django.db import connection, transaction
from django.db.models import Q
from django.db.models.functions import Now

from control.deployment import get_deployment
from control.models import Bucket, PurgePhase, Region, Tenant, TenantPurge
from control.naming import first_names
from control.services.accounts import purge_stops, tenants
from control.services.buckets import regional_states, unclaimed_buckets
from control.services.origin import NODE_ACTOR_PREFIX, AuditOrigin
from control.services.tenancy import purge, purge_completion
from control.services.tenancy.purge_traces import Lifetimes
from dataplane.errors import Conflict, OperationAborted
from dataplane.metadata.models import BucketStateRow, ClosedTenantRow, VectorBucketRow, VectorIndexRow
from dataplane.metadata.purge import index_remains, tenant_contents, tenant_locks

_TURN_SECONDS: Final = 2.0
_MAX_OBSTACLES: Final = 10


def is_ordered() -> bool:
    return TenantPurge.objects.exists()


def advance(region_name: str, lifetimes: Callable[[], Lifetimes]) -> bool:
    """Give each purge a turn, and return whether one can go on at once."""
    get_deployment().regional.require(region_name)
    TenantPurge.objects.filter(expires_at__lt=Now()).delete()
    region, has_more = Region.objects.get(name=region_name), False
    for row in TenantPurge.objects.order_by("pk"):
        try:
            has_more |= _take_turn(row, region, lifetimes)
        except OperationAborted:  # A client has held a lock.
            continue
        except Exception as error:
            _report(row, region, is_done=row.phase != PurgePhase.DELETING, obstacles=[f"The work has failed: {error}"])
            raise
    return _end_closures(region_name) or has_more


def show_life(region_name: str) -> None:
    """Tell the waiting commands that a long step is still running."""
    region = Region.objects.get(name=region_name)
    for row in TenantPurge.objects.all():
        _report(row, region)


def _take_turn(row: TenantPurge, region: Region, lifetimes: Callable[[], Lifetimes]) -> bool:
    report = purge.report_of(row, region)
    if (tenant := Tenant.objects.filter(pk=row.tenant_id).first()) is None:
        TenantPurge.objects.filter(pk=row.pk).delete()
        return False
    if row.phase != PurgePhase.DELETING:
        if not report.get("is_done"):
            _answer(row, tenant, region)
        return False
    if tenant.enabled:  # A promoted copy of the global database can have an order that was stopped later.
        with connection.cursor() as cursor:
            purge_stops.stop(
                cursor, tenant.pk, AuditOrigin(f"{NODE_ACTOR_PREFIX}{region.name}", "The tenant is enabled.")
            )
        return False
    states = _label_states(tenant, region)
    has_begun = ClosedTenantRow.objects.filter(pk=tenant.pk, is_deleting=True).exists()
    if not (report.get("is_counted") and has_begun and all(state.deleted for state in states.values())):
        return _retire(row, tenant, region, states)
    if report.get("is_done"):
        deadline = time.monotonic() + _TURN_SECONDS
        while purge_completion.advance(row):
            if time.monotonic() >= deadline:
                _report(row, region)
                return True
        return False
    if not _empty(tenant.pk, states):
        _report(row, region, obstacles=[])
        return True
    tenant_contents.delete_rest(tenant.pk, states, list(tenant.webhooks.values_list("pk", flat=True)))
    tenant_contents.delete_log_lines(tenant.name)
    # The jobs that own the indexes delete their contents.
    is_done = not (index_remains.exist() or VectorIndexRow.objects.filter(bucket=None).exists())
    unclaimed_buckets.announce(region.name)
    _report(row, region, is_done=is_done, obstacles=[], lifetimes=lifetimes()._asdict())
    return is_done


def _answer(row: TenantPurge, tenant: Tenant, region: Region) -> None:
    states = _label_states(tenant, region)
    live = {pk: state for pk, state in states.items() if not state.deleted}
    if row.phase == PurgePhase.CHECK:
        tenant_locks.close(tenant.pk, live)
    served = set(tenant.buckets.filter(region=region).values_list("pk", flat=True))
    followed = set(region.standbys.filter(bucket__tenant=tenant).values_list("bucket_id", flat=True))
    groups = {
        "buckets": live.keys() & served,
        "standbys": live.keys() & followed,
        "unclaimed_buckets": live.keys() - served - followed,
    }
    names = {kind: first_names(sorted(live[pk].name or str(pk) for pk in ids)) for kind, ids in groups.items()}
    vector_buckets = VectorBucketRow.objects.filter(tenant_id=tenant.pk).order_by("name")
    _report(
        row,
        region,
        is_done=True,
        counts={kind: len(ids) for kind, ids in groups.items()} | tenant_contents.count(tenant.pk, live),
        names=names | {"vector_buckets": first_names(vector_buckets.values_list("name", flat=True))},
        obstacles=_obstacles(tenant, region, live),
    )


def _retire(row: TenantPurge, tenant: Tenant, region: Region, states: dict[int, BucketStateRow]) -> bool:
    """End the use of all buckets, and count them for the last time. A restore may have brought locks back."""
    live = {pk: state for pk, state in states.items() if not state.deleted}
    tenant_locks.close(tenant.pk, live)
    if found := _obstacles(tenant, region, live):
        _report(row, region, is_done=False, is_blocked=True, obstacles=found)
        return False
    ClosedTenantRow.objects.filter(pk=tenant.pk).update(is_deleting=True)
    for bucket_id in live:
        tenant_contents.retire(bucket_id)
    counts = dict(row.reports.get(str(region.pk), {}).get("counts", {}))
    for name, number in tenant_contents.count(tenant.pk, states).items():
        counts[name] = max(counts.get(name, 0), number)  # Other jobs, or an earlier attempt, may have begun.
    _report(row, region, is_done=False, is_blocked=False, is_counted=True, counts=counts, obstacles=[])
    return True


def _empty(tenant_id: int, bucket_ids: Collection[int]) -> bool:
    """Empty the retired buckets for one turn, and return whether all are empty."""
    closure, deadline = ClosedTenantRow.objects.get(pk=tenant_id), time.monotonic() + _TURN_SECONDS
    for bucket_id in sorted(pk for pk in bucket_ids if pk > closure.emptied_up_to):
        while time.monotonic() < deadline:
            if tenant_contents.empty_some(bucket_id):
                break
        else:
            return False
        ClosedTenantRow.objects.filter(pk=tenant_id).update(emptied_up_to=bucket_id)
    return True


def _end_closures(region_name: str) -> bool:
    """Open the tenants whose purge was withdrawn, and forget those that are gone. Return whether work is left."""
    ordered = TenantPurge.objects.exclude(phase=PurgePhase.SURVEY).values_list("tenant_id", flat=True)
    for closure in ClosedTenantRow.objects.filter(ended=None).exclude(pk__in=list(ordered)):
        # After a mere check, a missing tenant was lost by a restore, and its data stays unclaimed.
        if not closure.is_deleting or Tenant.objects.filter(pk=closure.pk).exists():
            regional_states.reconcile(region_name)  # A stopped purge has left retired buckets.
            closure.delete()
            continue
        # A region that was given up in the middle of its part, and has come back, still has to finish.
        retired = list(BucketStateRow.objects.filter(tenant_id=closure.pk, deleted=True).values_list("pk", flat=True))
        if not _empty(closure.pk, retired):
            return True
        tenant_contents.delete_rest(closure.pk, retired, ())
        tenant_contents.forget(closure.pk, retired)
        ClosedTenantRow.objects.filter(pk=closure.pk).update(is_deleting=False, ended=Now())
    return False


def _label_states(tenant: Tenant, region: Region) -> dict[int, BucketStateRow]:
    """Return the states of the tenant's buckets, standbys, unclaimed and deleted buckets, all of which name it."""
    here = Bucket.objects.filter(Q(region=region) | Q(standby__region=region))
    own = list(here.filter(tenant=tenant).values_list("pk", flat=True))
    unlabelled = BucketStateRow.objects.filter(pk__in=own, tenant_id=None, deleted=False).values_list("pk", flat=True)
    for pk, name in Bucket.objects.filter(pk__in=list(unlabelled)).values_list("pk", "name"):
        BucketStateRow.objects.filter(pk=pk).update(name=name, tenant_id=tenant.pk, tenant_name=tenant.name)
    states = BucketStateRow.objects.filter(tenant_id=tenant.pk).in_bulk()
    # After a restore by version 0.4, another tenant's bucket may have got the ID of an unclaimed one.
    foreign = set(here.filter(pk__in=list(states)).exclude(tenant=tenant).values_list("pk", flat=True))
    return {pk: state for pk, state in states.items() if pk not in foreign}


def _obstacles(tenant: Tenant, region: Region, live: dict[int, BucketStateRow]) -> list[str]:
    found: list[str] = []
    for text in _find_obstacles(tenant, region, live):
        if len(found) == _MAX_OBSTACLES:
            return [*found, "There are more."]
        found.append(text)
    return found


def _find_obstacles(tenant: Tenant, region: Region, live: dict[int, BucketStateRow]) -> Iterator[str]:
    try:
        tenants.refuse_operator(tenant)
    except Conflict as error:
        yield str(error)
    if problem := regional_states.problem(region.name):
        yield problem
    if unknown := first_names(each.label for each in unclaimed_buckets.find(region.name) if each.tenant_id is None):
        yield f"The unclaimed buckets {unknown} may be the tenant's. See `anvil admin buckets reclaim`."
    served = dict(tenant.buckets.filter(region=region).values_list("pk", "name"))
    shared = BucketStateRow.objects.filter(pk__in=served, deleted=False).exclude(tenant_id=tenant.pk)
    if names := first_names(served[state.pk] for state in shared):
        yield f"The buckets {names} have the IDs of another tenant's. Check whose objects they hold, and delete them."
    for locked in tenant_locks.find(live):
        bucket, example = live[locked.bucket_id].name, f"{locked.key!r} (version {locked.version_id or 'null'})"
        if locked.until is None:
            yield (
                f"The bucket {bucket!r} has versions under a legal hold ({locked.number:,}), such as {example}. A hold "
                "lasts until it is removed."
            )
        else:
            yield (
                f"The bucket {bucket!r} has versions under retention ({locked.number:,}). The last is {example}, in "
                f"{locked.mode} mode until {locked.until.astimezone(UTC):%Y-%m-%dT%H:%M:%SZ}."
            )


def _report(row: TenantPurge, region: Region, **fields: Any) -> None:
    """Add to the region's report on the row's phase, unless that has ended. Each call is a sign of life."""
    with transaction.atomic():
        if (current := TenantPurge.objects.select_for_update().filter(pk=row.pk, phase=row.phase).first()) is None:
            return
        earlier = {"counts": current.reports.get(str(region.pk), {}).get("counts", {})}
        report = purge.report_of(current, region) or earlier
        current.reports[str(region.pk)] = report | fields | {"phase": row.phase, "at": time.time()}
        current.save(update_fields=["reports"])
