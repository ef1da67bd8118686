"""Makes this region serve the buckets of a lost one, of which it has the standbys."""

from __future__ import annotations

import time
from datetime import datetime, timedelta
from typing import Final, NamedTuple

from django.db import transaction
from django.db.models.functions import Now

from control.deployment import get_deployment
from control.global_copy.link import LINK
from control.models import Bucket, BucketStandby, Region, StandbyPhase
from control.services import audit
from control.services.invalidations import InvalidationKind, publish_invalidation
from control.services.origin import AuditOrigin
from control.services.standbys import roles
from dataplane.errors import Conflict, InvalidArgument
from dataplane.metadata.models import StandbyContactRow, StandbyPairRow

_SILENCE: Final = timedelta(seconds=5)
"""A running region answers every two seconds."""


class Takeover(NamedTuple):
    standby: BucketStandby
    obstacle: str = ""
    """The reason why this region cannot take the bucket."""
    term: int = 0
    last_answer: datetime | None = None
    complete_until: datetime | None = None
    """The time up to which the standby has every change, or None if it may lack changes of any age."""


def plan(lost: Region) -> list[Takeover]:
    """Describe each of the region's buckets that has a standby. Raises `Conflict` if that region still answers."""
    regional = get_deployment().regional
    regional.require(regional.region)
    if lost.name == regional.region:
        raise InvalidArgument(
            "region", lost.name, "that is this node's region. Name the lost one, on a node of another."
        )
    if LINK.is_cut_off:
        raise Conflict(
            "This region is cut off from the global database. If that is lost too, run `anvil admin regions promote` "
            "first."
        )
    contact = _await_silence(lost)
    roles.reconcile(regional.region)  # A promoted copy may lack the last switch.
    standbys = BucketStandby.objects.filter(bucket__region=lost).exclude(phase=StandbyPhase.DROPPING)
    rows = list(standbys.select_related("region", "bucket__tenant").order_by("bucket__name"))
    pairs = StandbyPairRow.objects.filter(role__in=roles.PASSIVE, was_complete=True).in_bulk()
    return [_describe(each, pairs.get(each.bucket_id), contact, regional.region) for each in rows]


def take_over(lost: Region, planned: list[Takeover], *, origin: AuditOrigin) -> None:
    """Exchange the roles of the buckets without an obstacle. The number of statements does not depend on theirs."""
    region = get_deployment().regional.region
    chosen = {each.standby.bucket_id: each for each in planned if not each.obstacle}
    with transaction.atomic():
        rows = list(Bucket.objects.select_for_update().filter(pk__in=list(chosen), region=lost).order_by("pk"))
        standbys = BucketStandby.objects.filter(
            pk__in=[each.standby.pk for each in chosen.values()], region__name=region
        )
        exchanged = standbys.exclude(phase=StandbyPhase.DROPPING).update(region=lost)
        if not len(chosen) == len(rows) == exchanged:
            raise Conflict("The standbys have changed meanwhile, so nothing was done. Run the command again.")
        for row in rows:
            takeover = chosen[row.pk]
            row.region, row.term = takeover.standby.region, max(row.term, takeover.term) + 1
            row.generation += 1
        Bucket.objects.bulk_update(rows, ["region", "term", "generation"], batch_size=1000)
        if rows:
            taken = {each.standby.bucket.name: each.complete_until for each in chosen.values()}
            after = {"region": region, "complete_until": {name: str(moment) for name, moment in taken.items()}}
            audit.record(origin, "region.failover", lost.name, after=after)
            publish_invalidation(InvalidationKind.EVERYTHING, lost.name)
    roles.reconcile(region)
    if waiting := StandbyPairRow.objects.filter(pk__in=list(chosen), role__in=roles.PASSIVE).count():
        raise Conflict(
            f"The buckets belong to this region now, but {waiting:,} do not take writes yet. See the node's log."
        )


def _await_silence(lost: Region) -> StandbyContactRow | None:
    contacts = StandbyContactRow.objects.filter(region__in=[lost.name, *lost.former_names]).order_by("-answered")
    first = contacts.first()
    while first is not None and contacts.filter(answered__range=(Now() - _SILENCE, Now())).exists():
        time.sleep(0.2)
        if contacts.filter(answered__gt=first.answered).exists():
            raise Conflict(
                f"The region {lost.name!r} is not lost: it has just answered. To hand a bucket over without losing "
                "anything, run `anvil admin standbys switch` on one of its nodes."
            )
    return first


def _describe(
    standby: BucketStandby, pair: StandbyPairRow | None, contact: StandbyContactRow | None, region: str
) -> Takeover:
    if standby.region.name != region:
        return Takeover(standby, f"its standby is in {standby.region.name}: run the command there too")
    if pair is None or pair.bucket_created != standby.bucket.created_at:
        return Takeover(standby, "its standby has never had all of it")
    if contact is None or pair.has_gaps:
        return Takeover(standby, "", pair.term, contact.answered if contact else None)
    seconds = contact.delays.get(str(standby.bucket_id), 0.0)
    return Takeover(standby, "", pair.term, contact.answered, contact.answered - timedelta(seconds=seconds))
