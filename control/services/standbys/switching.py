"""Hands a bucket to its standby without losing anything. This runs in the region that serves the bucket.

Writes are held only once the standby is close behind, and the hold ends by itself. When the standby has confirmed
everything, the region *yields*: it refuses writes for good, and only then changes the global database. If the process
ends between the two, a steward completes the switch.
"""

from __future__ import annotations

import time
from collections.abc import Callable
from datetime import timedelta
from typing import Final

from django.db.models.functions import Now

from control.deployment import get_deployment
from control.models import Bucket, StandbyPhase
from control.naming import first_names
from control.services.origin import AuditOrigin
from control.services.standbys import linked_buckets, pairing, roles
from dataplane.contracts.standby import ItemKind, Role
from dataplane.errors import Conflict
from dataplane.metadata.models import StandbyChangeRow, StandbyContactRow, StandbyPairRow
from dataplane.metadata.standby import pair_states
from dataplane.runtime.failpoints import hit

HOLD: Final = timedelta(seconds=3)
_CLOSE_BEHIND: Final = timedelta(seconds=2)
_ATTEMPTS: Final = 5
_PATIENCE_SECONDS: Final = 45.0
"""The time to wait for a standby that shows no sign of life. Another node takes over its work after 30 s."""
_POLL_SECONDS: Final = 0.05
_REPORT_SECONDS: Final = 10.0


def switch(bucket: Bucket, *, origin: AuditOrigin, report: Callable[[str], None]) -> str:
    """Exchange the roles, and return the region that now serves. Raises `Conflict` if nothing has changed."""
    standby, region = pairing.require_standby(bucket), bucket.region.name
    get_deployment().regional.require(region)
    if standby.phase == StandbyPhase.DROPPING:
        raise Conflict(f"The standby of the bucket {bucket.name!r} has been removed.")
    bucket.tenant.require_region(standby.region)
    linked_buckets.require_none_left(bucket, standby.region)
    roles.reconcile(region, bucket.pk)
    for _ in range(_ATTEMPTS):
        _await_standby(bucket, standby.region.name, report)
        if (pair := _hold_and_yield(bucket)) is not None:
            break
        report("The standby did not catch up while writes were held. They have resumed.")
        time.sleep(HOLD.total_seconds())
    else:
        raise Conflict(
            f"The standby cannot keep up with the writes to {bucket.name!r}. Try again when there are fewer."
        )
    hit("standby.yielded")
    if not roles.finish_switch(bucket, pair, origin):
        raise Conflict(f"The standby of the bucket {bucket.name!r} has been removed.")
    roles.reconcile(region, bucket.pk)
    _await_takeover(bucket, pair, standby.region.name)
    if names := first_names(each.name for each in linked_buckets.find(bucket)):
        report(f"Access logs between this bucket and these wait until you switch them too: {names}.")
    return standby.region.name


def await_clearance(bucket: Bucket, report: Callable[[str], None]) -> None:
    """Wait until the new region of a moved bucket has verified it, and this one deletes its copy."""
    waiting, reported_at = StandbyPairRow.objects.filter(pk=bucket.pk, role__in=roles.PASSIVE), time.monotonic()
    answers = StandbyContactRow.objects.filter(answered__gt=Now() - timedelta(seconds=_PATIENCE_SECONDS))
    while (pair := waiting.first()) is not None:
        if pair.problem or not answers.filter(region=pair.partner).exists():
            reason = pair.problem or "That region has stopped answering."
            raise Conflict(f"The bucket belongs to {pair.partner!r} now, which has not verified it. {reason}")
        if time.monotonic() - reported_at >= _REPORT_SECONDS:
            reported_at = time.monotonic()
            report(f"The bucket is served by {pair.partner}, which verifies it before the old copy is deleted.")
        time.sleep(4 * _POLL_SECONDS)


def _await_standby(bucket: Bucket, region: str, report: Callable[[str], None]) -> None:
    """Wait until the standby has confirmed a new round, has the whole bucket, and is close behind."""
    changes = StandbyChangeRow.objects.filter(bucket_id=bucket.pk)
    pair_states.request_round(bucket.pk)
    seen, seen_at, reported_at = None, time.monotonic(), time.monotonic()
    while (
        changes.filter(kind__in=(ItemKind.SCAN, ItemKind.SETTINGS)).exists()
        or changes.filter(created__lt=Now() - _CLOSE_BEHIND).exists()
    ):
        if (progress := _serving_pair(bucket).round_done) != seen:
            seen, seen_at = progress, time.monotonic()
        if time.monotonic() - seen_at > _PATIENCE_SECONDS:
            raise Conflict(
                f"The standby in {region!r} has not followed for {_PATIENCE_SECONDS:g} seconds, so the bucket stays "
                f"in {bucket.region.name!r}. `anvil admin standbys list` on a node of that region shows why."
            )
        if time.monotonic() - reported_at >= _REPORT_SECONDS:
            if failed := changes.exclude(problem=None).order_by("created").first():
                raise Conflict(f"The bucket stays, because {failed.key!r} cannot be copied. {failed.problem}")
            reported_at = time.monotonic()
            scan = changes.filter(kind=ItemKind.SCAN).exclude(position=None).first()
            copying = f" It has reached the key {scan.position[1]!r}." if scan and scan.position else ""
            report(f"Waiting for the standby in {region}.{copying}")
        time.sleep(4 * _POLL_SECONDS)


def _hold_and_yield(bucket: Bucket) -> StandbyPairRow | None:
    """Hold the writes until the standby has everything, and return the yielded pair, or None if that takes too long."""
    pairs, changes = StandbyPairRow.objects.filter(pk=bucket.pk), StandbyChangeRow.objects.filter(bucket_id=bucket.pk)
    with pair_states.locked(bucket.pk):
        _serving_pair(bucket)
        pairing.require_portable(bucket)
        pairs.update(held_until=Now() + HOLD)
    deadline = time.monotonic() + HOLD.total_seconds()
    while time.monotonic() < deadline:
        if not changes.exists():
            with pair_states.locked(bucket.pk):
                _serving_pair(bucket)
                if not changes.exists():
                    pairs.update(role=Role.YIELDED, held_until=None)
                    return pairs.get()
        time.sleep(_POLL_SECONDS)
    return None


def _serving_pair(bucket: Bucket) -> StandbyPairRow:
    pairs = StandbyPairRow.objects.filter(pk=bucket.pk, role=Role.SERVING, term=bucket.term, is_ending=False)
    if (pair := pairs.exclude(pairing=None).first()) is None:
        raise Conflict(f"The standby of {bucket.name!r} has changed meanwhile. See `anvil admin standbys list`.")
    return pair


def _await_takeover(bucket: Bucket, yielded: StandbyPairRow, region: str) -> None:
    """Wait for a round in the new direction, which shows that the other region takes writes."""
    waiting = StandbyPairRow.objects.filter(
        pk=bucket.pk, role__in=(Role.YIELDED, Role.FOLLOWING), round_begun=yielded.round_begun
    )
    deadline = time.monotonic() + _PATIENCE_SECONDS
    while waiting.exists():
        if time.monotonic() >= deadline:
            raise Conflict(
                f"The bucket {bucket.name!r} now belongs to {region!r}, which has not confirmed that it takes writes. "
                f"Check that region. If it is lost, run `anvil admin regions failover --name {region}` in "
                f"{bucket.region.name!r}."
            )
        time.sleep(_POLL_SECONDS)
