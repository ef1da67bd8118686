"""Adds and removes a bucket's standby."""

from __future__ import annotations

from django.db import transaction

from control.deployment import get_deployment
from control.models import Bucket, BucketPhase, BucketStandby, Region, StandbyPhase
from control.services import audit
from control.services.buckets import bucket_phases
from control.services.origin import AuditOrigin
from control.services.standbys import linked_buckets, roles
from control.services.topology import regions
from control.services.topology.node_versions import exclude_last_release
from dataplane.contracts.buckets import Versioning
from dataplane.errors import Conflict, InvalidArgument, NoSuchBucket, OperationAborted
from dataplane.metadata.models import BucketStateRow, IcebergNamespaceRow, PersonalDbGroupRow, StandbyPairRow


def add(bucket: Bucket, region: Region, phase: StandbyPhase, *, origin: AuditOrigin) -> None:
    """Give a bucket of this node's region a standby, or change the phase of the one that it has in `region`."""
    with transaction.atomic():
        region = Region.objects.select_for_update(no_key=True).get(pk=region.pk)  # It must not be given up meanwhile.
        row = bucket_phases.lock_bucket(bucket)
        _check_regions(row, region)
        require_portable(row, needs_versions=phase == StandbyPhase.FOLLOWING)
        if phase == StandbyPhase.MOVING:
            linked_buckets.require_none_left(row, region)
        standby = roles.standby_of(row) or BucketStandby(bucket=row, region=region, phase="")
        is_kept = standby.region == region and StandbyPairRow.objects.filter(pk=row.pk, is_cleared=False).exists()
        if standby.phase == StandbyPhase.DROPPING and not is_kept:
            raise Conflict(
                f"The region {standby.region.name!r} has yet to delete its copy of the bucket {row.name!r}. Try again "
                "once `anvil admin standbys list` no longer shows it. If that region is lost, give it up first."
            )
        if standby.region != region:
            raise Conflict(
                f"The bucket {row.name!r} has its standby in {standby.region.name!r}. Remove that first with "
                f"`anvil admin standbys remove --bucket {row.name}`."
            )
        if standby.phase != phase:
            standby.phase = phase
            standby.save()
            after = {"region": region.name, "phase": phase.value}
            audit.record(origin, "standby.add", row.name, tenant=row.tenant.name, after=after)
    roles.reconcile(row.region.name, row.pk)


def remove(bucket: Bucket, *, origin: AuditOrigin) -> BucketStandby:
    """Have the standby's region delete its copy, which it does once the bucket's region has verified its own."""
    with transaction.atomic():
        row = bucket_phases.lock_bucket(bucket)
        standby = require_standby(row)
        if standby.phase != StandbyPhase.DROPPING:
            standby.phase = StandbyPhase.DROPPING
            standby.save()
            audit.record(
                origin, "standby.remove", row.name, tenant=row.tenant.name, before={"region": standby.region.name}
            )
    roles.reconcile(get_deployment().regional.region, row.pk)
    return standby


def require_standby(bucket: Bucket) -> BucketStandby:
    if (standby := roles.standby_of(bucket)) is None:
        raise Conflict(f"The bucket {bucket.name!r} has no standby. `anvil admin standbys add` gives it one.")
    return standby


def require_portable(bucket: Bucket, *, needs_versions: bool = False) -> None:
    """Raise `Conflict` if the bucket has data that would be left behind."""
    if (state := BucketStateRow.objects.filter(pk=bucket.pk, deleted=False).first()) is None:
        raise NoSuchBucket(bucket.name)
    for model, what in ((IcebergNamespaceRow, "Iceberg namespaces"), (PersonalDbGroupRow, "PersonalDB groups")):
        if model._default_manager.filter(bucket_id=bucket.pk).exists():
            raise Conflict(f"The bucket {bucket.name!r} has {what}, which cannot follow it to another region.")
    if needs_versions and state.versioning != Versioning.ENABLED:
        raise Conflict(
            f"Enable versioning on the bucket {bucket.name!r} first. After a failover, both regions may have written "
            "the same key, and only versions can keep both objects."
        )


def _check_regions(bucket: Bucket, region: Region) -> None:
    get_deployment().regional.require(bucket.region.name)
    if bucket.state != BucketPhase.READY:
        raise OperationAborted(f"the bucket {bucket.name!r}")
    if region == bucket.region:
        raise InvalidArgument("region", region.name, f"the bucket {bucket.name!r} is there. Name another region.")
    if advice := regions.missing_node_advice(region.name):
        raise InvalidArgument("region", region.name, advice)
    if old := exclude_last_release(bucket.region.name) + exclude_last_release(region.name):
        raise Conflict(f"Upgrade these nodes of version 0.4 first: {', '.join(old)}.")
