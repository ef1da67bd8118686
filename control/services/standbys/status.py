"""Tells how the standbys are doing, as far as this node's region can know."""

from __future__ import annotations

from collections.abc import Iterator
from datetime import timedelta
from typing import Final, NamedTuple

from django.db.models import F, Q, QuerySet
from django.db.models.functions import Now

from control.models import Bucket, BucketStandby, StandbyPhase
from control.naming import first_names
from dataplane.contracts.standby import ItemKind, Role
from dataplane.metadata.models import ReturnedVersionRow, StandbyChangeRow, StandbyContactRow, StandbyPairRow
from dataplane.metadata.standby import pair_states
from dataplane.metadata.standby.change_rows import BACKLOGS, Backlog

LATE_SECONDS: Final = 300.0
"""The delay from which a standby is a problem. The alert has the same value."""
_ANSWER_SECONDS: Final = 5.0
_SILENT_SECONDS: Final = 45.0
_NOTICE_LIFETIME: Final = timedelta(days=7)


class StandbyStatus(NamedTuple):
    standby: BucketStandby
    state: str
    """One of `copying`, `following`, `returning`, `moving` and `dropping`, or "" if only other regions know."""
    behind_seconds: float | None = None
    problem: str = ""


def involving(region: str) -> QuerySet[BucketStandby]:
    return BucketStandby.objects.filter(Q(region__name=region) | Q(bucket__region__name=region))


def describe(standbys: QuerySet[BucketStandby], region: str) -> list[StandbyStatus]:
    rows = list(standbys.select_related("region", "bucket__region", "bucket__tenant"))
    if not rows:
        return []
    pairs = StandbyPairRow.objects.in_bulk([row.bucket_id for row in rows])
    backlogs = {each.bucket_id: each for each in map(Backlog._make, pair_states.execute(BACKLOGS, {}))}
    contacts = StandbyContactRow.objects.annotate(silence=Now() - F("answered")).in_bulk()
    found = []
    for row in rows:
        pair = pairs.get(row.bucket_id) if region in (row.region.name, row.bucket.region.name) else None
        if pair is None or pair.pairing != row.pk:
            status = StandbyStatus(row, "copying" if row.region.name == region else "")
        else:
            status = _describe(row, pair, backlogs.get(row.bucket_id), contacts.get(pair.partner))
        found.append(status if row.phase == StandbyPhase.FOLLOWING else status._replace(state=row.phase))
    return found


def longest_delay(region: str) -> float:
    return max((each.behind_seconds or 0.0 for each in describe(involving(region), region)), default=0.0)


def problems(region: str) -> Iterator[str]:
    found = describe(involving(region), region)
    if failing := [each for each in found if each.problem or (each.behind_seconds or 0) > LATE_SECONDS]:
        names = first_names(each.standby.bucket.name for each in failing)
        yield f"The standbys of these buckets fail or are far behind: {names}. See `anvil admin standbys list`."


def notices() -> Iterator[str]:
    recent = ReturnedVersionRow.objects.filter(created__gt=Now() - _NOTICE_LIFETIME)
    if bucket_ids := list(recent.values_list("bucket_id", flat=True).distinct()):
        names = first_names(Bucket.objects.filter(pk__in=bucket_ids).values_list("name", flat=True))
        if names:
            yield f"Changes of these buckets were merged: {names}. See `anvil admin standbys list-returned`."


def _describe(
    row: BucketStandby, pair: StandbyPairRow, backlog: Backlog | None, contact: StandbyContactRow | None
) -> StandbyStatus:
    reported = contact.delays.get(str(row.bucket_id)) if contact else None
    silence = contact.silence.total_seconds() if contact else 0.0  # type: ignore[attr-defined]
    if pair.role == Role.FOLLOWING:
        state = "following" if pair.was_complete and not pair.has_gaps and pair.compare_after is None else "copying"
        if contact is None:
            return StandbyStatus(row, state, None, pair.problem or f"The region {pair.partner} has not answered yet.")
        return StandbyStatus(
            row, state, (reported or 0.0) + (silence if silence > _ANSWER_SECONDS else 0), pair.problem
        )
    changes = StandbyChangeRow.objects.filter(bucket_id=row.bucket_id)
    state, problem = "following", pair.problem
    if pair.role == Role.RETURNING or (reported is not None and backlog is not None):
        state = "returning"
    elif backlog is not None and changes.filter(kind=ItemKind.SCAN).exists():
        state = "copying"
    copied = changes.exclude(kind=ItemKind.PUT_TOKEN).order_by("created")  # A token waits for its version.
    if backlog is not None and (oldest := copied.first()) and oldest.problem:
        problem = f"{oldest.key!r} cannot be copied. {oldest.problem}"
    if not problem and silence > _SILENT_SECONDS:
        problem = f"The region {pair.partner} has not answered for {silence:,.0f} seconds."
    return StandbyStatus(row, state, backlog.seconds if backlog else 0.0, problem)
