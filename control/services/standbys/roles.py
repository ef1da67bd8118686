"""Brings this region's side of each pair into line with the global database.

Every exchange of the roles raises the bucket's term. If a region has a higher term than the global database, that
database has been restored, and the region corrects it. Each step reads the pair before the global row, and is
applied only if the pair is unchanged, so any process may take it at any time.
"""

from __future__ import annotations

import logging
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from datetime import timedelta
from typing import Any, Final

from django.db import transaction
from django.db.models import BigIntegerField, Count, Func, Q, Sum, TextField
from django.db.models.functions import Cast, Concat, Now

from control.global_copy.link import LINK
from control.models import Bucket, BucketDocument, BucketPhase, BucketStandby, Region, StandbyPhase
from control.services import audit
from control.services.buckets import bucket_phases, regional_states
from control.services.invalidations import InvalidationKind, publish_invalidation
from control.services.origin import AuditOrigin
from control.services.standbys.status import involving
from control.services.topology import regions
from dataplane.contracts.buckets import DocumentKind
from dataplane.contracts.standby import Role
from dataplane.errors import DomainError
from dataplane.metadata.buckets.bucket_states import REVIVE, RegionalBucketStates, state_parameters
from dataplane.metadata.models import BucketStateRow, ReturnedVersionRow, StandbyChangeRow, StandbyPairRow
from dataplane.metadata.standby import pair_states
from dataplane.metadata.tasks.task_admin import RegionalTasks
from dataplane.replication.backfill import bucket_task

logger = logging.getLogger("control.services.standbys.roles")

ORIGIN: Final = AuditOrigin("system:standbys")
LIFETIME: Final = timedelta(days=90)
PASSIVE: Final = (Role.FOLLOWING, Role.RETURNING)
GONE: Final = (Role.DROPPING, Role.DROPPED)


class _Outdated(Exception):
    """Another process has changed the pair since it was read."""


def standby_of(bucket: Bucket) -> BucketStandby | None:
    return getattr(bucket, "standby", None)


def digest(region: str) -> dict[str, Any]:
    """Return a value that changes with the standbys that involve the region."""
    described = Concat(Cast("pk", TextField()), "phase", Cast("bucket__term", TextField()), output_field=TextField())
    hashed = Func(described, function="hashtext", output_field=BigIntegerField())
    return involving(region).aggregate(count=Count("pk"), hash=Sum(hashed))


def reconcile(region: str, bucket_id: int | None = None) -> None:
    """Take the steps that are due for one bucket, or else for all. Only the former raises a step's `DomainError`."""
    selected = {} if bucket_id is None else {"pk": bucket_id}
    pairs = StandbyPairRow.objects.filter(**selected).in_bulk()
    concerned = Q(pk__in=list(pairs)) | Q(pk__in=involving(region).values("bucket_id"))
    rows = Bucket.objects.filter(concerned, **selected).exclude(state=BucketPhase.CREATING)
    buckets = list(rows.select_related("tenant", "region", "standby__region"))
    LINK.secure_reads()  # In a cut, requests must not be routed by roles that are older than the pairs.
    for bucket in buckets:
        try:
            with suppress(_Outdated):
                _reconcile(bucket, pairs.get(bucket.pk), region)
        except DomainError as error:
            if bucket_id is not None:
                raise
            logger.warning("A bucket's role must wait", extra={"bucket": bucket.name, "reason": str(error)})


def partners() -> set[str]:
    """Return the regions with which this one exchanges changes."""
    pairs = StandbyPairRow.objects.exclude(pairing=None).exclude(role__in=GONE)
    return set(pairs.values_list("partner", flat=True).distinct())


def awaiting_clearance() -> list[StandbyPairRow]:
    """Return the buckets of this region whose other copy waits to be deleted."""
    return list(StandbyPairRow.objects.filter(role=Role.SERVING, is_ending=True, is_cleared=False))


def record_clearance(pair: StandbyPairRow, unreadable_key: str | None) -> None:
    rows = StandbyPairRow.objects.filter(pk=pair.pk, term=pair.term, pairing=pair.pairing, is_ending=True)
    if unreadable_key is None:
        rows.update(is_cleared=True, problem="")
        return
    rows.update(
        problem=f"The copy in {pair.partner} is kept, because {unreadable_key!r} is unreadable in the bucket's region. "
        f"Move the bucket to {pair.partner}, or repair or delete what `anvil verify` reports."
    )


def drop_some(region: str) -> bool:
    """Delete a part of a standby that has been removed, and return whether there was one."""
    if (pair := StandbyPairRow.objects.filter(role=Role.DROPPING).first()) is None:
        return False
    with suppress(_Outdated), _changing(pair.pk, pair):
        if pair_states.drop_some(pair.pk) and RegionalBucketStates().retire(pair.pk):
            StandbyChangeRow.objects.filter(bucket_id=pair.pk).delete()
            StandbyPairRow.objects.filter(pk=pair.pk).update(role=Role.DROPPED)
    if StandbyPairRow.objects.filter(pk=pair.pk, role=Role.DROPPED).exists():
        reconcile(region, pair.pk)
    return True


def forget_old_rows() -> None:
    """Delete some old reports, and some changes that have waited in vain for a region that was given up."""
    expired = StandbyPairRow.objects.filter(role=Role.SERVING, pairing=None, abandoned__lt=Now() - LIFETIME)
    for old in (
        ReturnedVersionRow.objects.filter(created__lt=Now() - LIFETIME),
        StandbyChangeRow.objects.filter(bucket_id__in=expired.values("pk")),
    ):
        if found := list(old.values_list("pk", flat=True)[:10_000]):
            old.filter(pk__in=found).delete()


def finish_switch(bucket: Bucket, pair: StandbyPairRow, origin: AuditOrigin) -> bool:
    """Hand a yielded bucket to its standby, and return True. If that has just been removed, take writes again."""
    with transaction.atomic():
        bucket = bucket_phases.lock_bucket(bucket)
        if bucket.term != pair.term:
            return True
        standby = BucketStandby.objects.filter(bucket=bucket).exclude(phase=StandbyPhase.DROPPING).first()
        if standby is None or standby.pk != pair.pairing:
            with suppress(_Outdated), _changing(pair.pk, pair):
                StandbyPairRow.objects.filter(pk=pair.pk).update(role=Role.SERVING)
            return False
        is_move, region, standby.region = standby.phase == StandbyPhase.MOVING, standby.region, bucket.region
        standby.phase = StandbyPhase.DROPPING if is_move else standby.phase
        standby.save()
        _set_region(bucket, region, pair.term + 1, "bucket.move" if is_move else "standby.switch", origin)
    return True


def _reconcile(bucket: Bucket, pair: StandbyPairRow | None, region: str) -> None:
    is_here = bucket.region.name == region
    if pair is not None and pair.bucket_created != bucket.created_at:
        return
    if pair is not None and pair.term > bucket.term and pair.role != Role.DROPPED:
        _correct_global_row(bucket, pair, region)
    elif not is_here:
        _follow(bucket, pair, region)
    elif pair is not None and (pair.role, pair.term) == (Role.YIELDED, bucket.term):
        finish_switch(bucket, pair, ORIGIN)
    else:
        _serve(bucket, pair)


def _pairing_of(standby: BucketStandby | None, partner: str) -> dict[str, Any]:
    if standby is None:
        return {"pairing": None, "is_lasting": False, "is_ending": False}
    phase = {"is_lasting": standby.phase == StandbyPhase.FOLLOWING, "is_ending": standby.phase == StandbyPhase.DROPPING}
    return {"pairing": standby.pk, "partner": partner, **phase}


def _serve(bucket: Bucket, pair: StandbyPairRow | None) -> None:
    standby = standby_of(bucket)
    wanted = {"role": Role.SERVING, "term": bucket.term, **_pairing_of(standby, standby.region.name if standby else "")}
    if _has(pair, wanted) or (pair is not None and pair.role in GONE) or _live_state(bucket) is None:
        return
    pair_states.install_triggers()
    with _changing(bucket.pk, pair):
        complete = {"was_complete": True, "has_gaps": False, "compare_after": None, "is_outdated": False}
        fresh = {"held_until": None, "is_cleared": False, "problem": ""}
        may_return = standby is None and pair is not None and not pair.is_ending
        _save(bucket, **wanted, **complete, **fresh, abandoned=Now() if may_return else None)
        if standby is None and not may_return:
            StandbyChangeRow.objects.filter(bucket_id=bucket.pk).delete()
        elif standby is not None and (pair is None or pair.pairing != standby.pk):
            pair_states.start_scan(bucket.pk)
        if pair is not None and pair.role != Role.SERVING:
            _take_over(bucket)


def _take_over(bucket: Bucket) -> None:
    """Tell the other region that this one serves, and resume the replication that was pending there."""
    if standby_of(bucket) is not None:
        pair_states.request_round(bucket.pk)
    if BucketDocument.objects.filter(bucket=bucket, kind=DocumentKind.REPLICATION).exists():
        task = bucket_task(bucket.pk)
        RegionalTasks().add(task.kind, task.payload, task.key or "")
    logger.info("This region now serves a bucket of which it had the standby", extra={"bucket": bucket.name})


def _follow(bucket: Bucket, pair: StandbyPairRow | None, region: str) -> None:
    standby = standby_of(bucket)
    standby = standby if standby is not None and standby.region.name == region else None
    wanted = {"term": bucket.term, **_pairing_of(standby, bucket.region.name)}
    if pair is not None and pair.role == Role.DROPPING:
        return
    if pair is None or pair.role == Role.DROPPED:
        if standby is not None:
            _begin_standby(bucket, pair, standby, wanted)
    elif pair.role not in PASSIVE or not _has(pair, wanted):
        with _changing(bucket.pk, pair):
            # Without a pairing, this region has not tracked its writes, and the other has forgotten its own.
            was_untracked = pair.role == Role.SERVING and pair.pairing is None
            if pair.role not in PASSIVE:
                has_changes = was_untracked or StandbyChangeRow.objects.filter(bucket_id=bucket.pk).exists()
                wanted["role"] = Role.RETURNING if has_changes else Role.FOLLOWING
            is_outdated = pair.is_outdated or pair.pairing is None or pair.pairing != wanted["pairing"]
            _save(
                bucket,
                **wanted,
                held_until=None,
                is_cleared=False,
                has_gaps=pair.has_gaps or pair.pairing != wanted["pairing"],
                is_outdated=is_outdated and wanted.get("role", pair.role) == Role.RETURNING,
            )
            if was_untracked:
                pair_states.start_scan(bucket.pk)


def _begin_standby(bucket: Bucket, pair: StandbyPairRow | None, standby: BucketStandby, wanted: dict[str, Any]) -> None:
    """Begin to follow. A region that holds the bucket already, as after its restore, first returns all it has."""
    state = _live_state(bucket)
    if state is None and standby.phase == StandbyPhase.DROPPING:
        BucketStandby.objects.filter(pk=standby.pk, region=standby.region, phase=StandbyPhase.DROPPING).delete()
        return
    is_other_bucket = state is not None and (state.tenant_id, state.name) != (bucket.tenant_id, bucket.name)
    if is_other_bucket or regional_states.problem(standby.region.name):  # A restore needs an empty region.
        return
    pair_states.install_triggers()
    with _changing(bucket.pk, pair):
        pair_states.execute(REVIVE, state_parameters(bucket_phases.new_state(bucket)))
        role = Role.FOLLOWING if state is None else Role.RETURNING
        fresh = {"round_begun": 0, "round_done": 0, "comparison": 0, "compare_after": None, "was_complete": False}
        _save(bucket, **wanted, **fresh, role=role, is_outdated=state is not None)
        if state is not None:
            pair_states.start_scan(bucket.pk)


def _correct_global_row(bucket: Bucket, pair: StandbyPairRow, region: str) -> None:
    """Give a restored global database the roles that this region has seen. The other may have been restored too."""
    own, partner = Region.objects.get(name=region), regions.find(pair.partner)
    if pair.role in (Role.SERVING, Role.YIELDED):
        serving, other, term = own, partner, pair.term
    elif pair.role in PASSIVE and partner is not None:
        serving, other, term = partner, own, pair.term
    elif pair.role in PASSIVE and bucket.region == own:
        serving, other, term = own, None, pair.term + 1
    else:
        return
    with transaction.atomic():
        bucket = bucket_phases.lock_bucket(bucket)
        if bucket.term >= pair.term:
            return
        _set_region(bucket, serving, term, "bucket.correct_region", ORIGIN)
        BucketStandby.objects.filter(bucket=bucket).delete()
        if pair.pairing is not None and other is not None:
            phase = StandbyPhase.FOLLOWING if pair.is_lasting else StandbyPhase.MOVING
            phase = StandbyPhase.DROPPING if pair.is_ending else phase
            BucketStandby.objects.create(pk=pair.pairing, bucket=bucket, region=other, phase=phase)
    logger.warning("The global database had an earlier region for a bucket", extra={"bucket": bucket.name})


def _set_region(bucket: Bucket, region: Region, term: int, action: str, origin: AuditOrigin) -> None:
    states: dict[str, Any] = {"before": {"region": bucket.region.name}, "after": {"region": region.name}}
    bucket.region, bucket.term, bucket.generation = region, term, bucket.generation + 1
    bucket.save(update_fields=["region", "term", "generation"])
    audit.record(origin, action, bucket.name, tenant=bucket.tenant.name, **states)
    publish_invalidation(InvalidationKind.BUCKET, bucket.name)
    publish_invalidation(InvalidationKind.TENANT, bucket.tenant_id)  # Quotas count the tenant's buckets by region.


def _live_state(bucket: Bucket) -> BucketStateRow | None:
    return BucketStateRow.objects.filter(pk=bucket.pk, deleted=False).first()


def _has(pair: StandbyPairRow | None, wanted: dict[str, Any]) -> bool:
    return pair is not None and all(getattr(pair, name) == value for name, value in wanted.items())


def _save(bucket: Bucket, **values: Any) -> None:
    StandbyPairRow.objects.update_or_create(pk=bucket.pk, defaults={"bucket_created": bucket.created_at, **values})


@contextmanager
def _changing(bucket_id: int, seen: StandbyPairRow | None) -> Iterator[None]:
    """Lock the bucket in this region. Raise `_Outdated` unless its pair is still as it was seen."""
    with pair_states.locked(bucket_id) as pair:
        before, now = (row and (row.role, row.term, row.pairing) for row in (seen, pair))
        if before != now:
            raise _Outdated
        yield
