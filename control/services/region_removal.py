"""Retires an empty region, or gives up a lost one with its buckets.

Only global rows are deleted. The region's own database and drives stay as they are, so `former_regions.reinstate` can
bring it back. Its buckets are then unclaimed, as after the restore of an older global database.
"""

from __future__ import annotations

from typing import Final

from django.db import transaction
from django.db.models.functions import Now
from django.utils.timezone import localtime

from control.deployment import get_deployment
from control.models import BucketStandby, Cell, ClusterToken, Node, Region, RegionCopy, StandbyPhase, Store, UsageLedger
from control.naming import first_names
from control.services import audit, region_status
from control.services.buckets import bucket_phases, unclaimed_buckets
from control.services.invalidations import InvalidationKind, publish_invalidation
from control.services.origin import AuditOrigin
from control.services.region_status import RegionState, RegionStatus
from control.services.topology import event_targets, former_regions, guest_clusters
from control.services.topology.node_names import name_of
from control.services.topology.node_versions import LAST_RELEASE
from control.services.topology.nodes import LOST_AFTER_SECONDS
from dataplane.errors import Conflict, InUse
from dataplane.metadata.models import TaskRow, TierCopyRow, VectorBucketRow
from dataplane.metadata.models.vector import SYNTHETIC_TENANT_BASE
from dataplane.metadata.tasks.kinds import TaskKind

LOSS_WARNING: Final = (
    "Its buckets go with it, also those with Object Lock, and so do its backup schedules and its vector buckets, which "
    "cannot be listed from here. Others can then take the buckets' names, and their encryption keys can be deleted. "
    "To keep them, restore the region's backup or recover it instead."
)
_RUNNING: Final = (RegionState.UP, RegionState.DEGRADED)
_DELIVERIES: Final = (TaskKind.NOTIFY_WEBHOOK, TaskKind.PUBLISH_EVENTS, TaskKind.REPLICATE_OBJECT)


def retire(region: Region, *, origin: AuditOrigin) -> None:
    """Delete a region that holds nothing, with its nodes, which stop. Raises `Conflict` if it may hold anything."""
    with transaction.atomic():
        status = _lock(region)
        check_retirement(status)
        _delete(status, "region.delete", origin)


def give_up(region: Region, *, origin: AuditOrigin) -> None:
    """Delete a region with all its buckets, whose names become free. Raises `Conflict` if it is running."""
    with transaction.atomic():
        status = _lock(region)
        check_loss(status)
        buckets = status.row.buckets.select_for_update(of=("self",)).select_related("tenant").order_by("pk")
        for bucket in buckets.iterator(100):
            bucket_phases.forget(bucket, origin=origin)
        _delete(status, "region.give_up", origin)


def may_be_lost(status: RegionStatus) -> bool:
    """Return whether the region may hold data, and only `give_up` can delete it."""
    return (
        not status.is_local
        and status.state not in _RUNNING
        and bool(status.buckets or former_regions.was_used(status.row))
    )


def check_retirement(status: RegionStatus) -> None:
    """Raise the `Conflict` for which `retire` would refuse the region."""
    name = status.name
    _refuse_home(status)
    if may_be_lost(status):
        raise Conflict(
            f"The region {name!r} is not running, so it cannot confirm that it is empty. Start one of its nodes, or "
            f"give it up with `anvil admin regions delete --name {name} --lost`."
        )
    if status.buckets:
        raise InUse("region", name, f"buckets ({status.buckets:,})")
    if count := status.row.standbys.count():
        raise InUse("region", name, f"standbys of other regions' buckets ({count:,})")
    if not former_regions.was_used(status.row):
        return
    if not status.is_local:
        hosts = map(name_of, status.nodes)
        raise Conflict(
            f"Only the nodes of the region {name!r} can confirm that it is empty, because its vector buckets are in "
            f"its own database. Use the command or the console on one of them: {first_names(hosts) or 'start one'}."
        )
    if not any(each.state in _RUNNING and not each.is_local for each in region_status.describe_all()):
        raise Conflict(f"The region {name!r} cannot be deleted, because no other region is running.")
    if old := [name_of(node) for node in status.nodes if node.version.startswith(LAST_RELEASE)]:
        raise Conflict(f"These nodes of version 0.4 would keep running. Upgrade them first: {', '.join(old)}.")
    _require_empty_database(name)


def check_loss(status: RegionStatus) -> None:
    """Raise the `Conflict` for which `give_up` would refuse the region."""
    _refuse_home(status)
    if status.is_local:
        raise Conflict(f"This node belongs to the region {status.name!r}. Give it up through another region.")
    if status.state in _RUNNING:
        raise Conflict(
            f"The region {status.name!r} is not lost: it was seen at {localtime(status.last_seen_at):%H:%M:%S %Z}. It "
            f"can be given up once it has been silent for {LOST_AFTER_SECONDS / 60:g} minutes."
        )
    elsewhere = BucketStandby.objects.filter(bucket__region=status.row, phase=StandbyPhase.FOLLOWING)
    if names := first_names(elsewhere.order_by("bucket__name").values_list("bucket__name", flat=True)):
        raise Conflict(
            f"These buckets have a standby: {names}. Take them over with `anvil admin regions failover --name "
            f"{status.name}`, or remove their standbys, which leaves those copies as unclaimed buckets."
        )


def _refuse_home(status: RegionStatus) -> None:
    if guest_clusters.is_home(status.row):
        raise Conflict(f"The region {status.name!r} cannot be deleted, because it runs the global database.")


def _require_empty_database(name: str) -> None:
    """Raise `Conflict` if this node's region has data or unfinished work that the global database does not show."""
    get_deployment().regional.require(name)
    if problem := unclaimed_buckets.problem(name):
        raise Conflict(problem)
    if count := VectorBucketRow.objects.filter(tenant_id__lt=SYNTHETIC_TENANT_BASE).count():
        raise InUse("region", name, f"vector buckets ({count:,})")
    if count := TierCopyRow.objects.count():
        raise Conflict(
            f"The region {name!r} has yet to delete its copies on remote tiers ({count:,}). Wait for that, and "
            "check with `anvil admin tiers list` that no tier is paused."
        )
    if count := TaskRow.objects.filter(kind__in=_DELIVERIES, dead=False).count():
        raise Conflict(
            f"The region {name!r} has yet to deliver events or replicas ({count:,} tasks). Wait for them, or discard "
            "those that `anvil admin tasks list` shows."
        )


def _lock(region: Region) -> RegionStatus:
    """Keep the region from getting buckets, nodes and reports, and return its status."""
    list(Region.objects.select_for_update().filter(pk=region.pk))
    list(Store.objects.select_for_update(of=("self",)).filter(region=region).order_by("number"))
    return region_status.describe(region)


def _delete(status: RegionStatus, action: str, origin: AuditOrigin) -> None:
    row = status.row
    before = {
        "name": row.name,
        "buckets": status.buckets,
        "nodes": [node.node_id for node in status.nodes],
        "backup_places": list(row.backup_schedules.values_list("place", flat=True)),
    }
    if former_regions.was_used(row):
        former_regions.remember(row)
    for model in (Store, Node, Cell):
        model.objects.filter(region=row).delete()
    row.delete()
    ClusterToken.objects.filter(region__in=[status.name, *row.former_names], used_by=None).delete()
    RegionCopy.objects.filter(region=status.name).delete()
    UsageLedger.objects.filter(region=status.name, ended_at=None).update(ended_at=Now())
    audit.record(origin, action, status.name, before=before)
    publish_invalidation(InvalidationKind.EVERYTHING, status.name)
    event_targets.disable_undefined(origin=origin)
