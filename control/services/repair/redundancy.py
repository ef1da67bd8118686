"""Counts the objects that are missing shards, and those that have no redundancy left.

When a store (a node's data directory) is lost, the figures are available immediately from its saved shard counts, which
are grouped by the objects' number of parity shards. With several lost stores they are an upper bound until
`shard_counts.refresh` has examined each object again. An object counts as unreadable only when that is certain.
Objects awaiting repair for other reasons are added.

The console, the REST API, the commands and the metrics all take their figures from `redundancy`.
"""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import astuple, dataclass

from django.db.models import Count, Q

from control.services.repair.protection import protection
from control.services.topology import shard_counts
from control.services.topology.failure_tolerance import current_policy
from control.services.topology.lost_stores import lost_stores
from control.services.topology.shard_counts import ShardCount
from dataplane.jobs.redundancy.repair_plan import RepairFailureReason
from dataplane.metadata.models import TaskRow
from dataplane.metadata.redundancy import shard_counts as counting
from dataplane.metadata.redundancy.shard_counts import NONE_DEGRADED, DegradedCounts
from dataplane.metadata.tasks.kinds import TaskKind
from dataplane.telemetry import metrics

_UNREADABLE = Q(last_error__contains=RepairFailureReason.TOO_FEW_GOOD.value)
"""A filter for repairs that found too few good shards. Their error gives that reason for each shard not rebuilt."""


@dataclass(frozen=True, slots=True)
class Redundancy:
    short: DegradedCounts = NONE_DEGRADED
    is_exact: bool = True
    """Whether the counts are exact. Otherwise `unreadable` is a lower bound, and the others are upper bounds."""

    @property
    def without_spare(self) -> int:
        """The number of readable objects that one more lost shard would make unreadable."""
        return self.short.no_redundancy - self.short.unreadable

    def __str__(self) -> str:
        """Describe the degraded objects, or return "" if there are none."""
        if not self.short.degraded:
            return ""
        qualifier = "" if self.is_exact else "up to "
        singular = self.short.degraded == 1
        text = (
            f"{qualifier}{self.short.degraded:,} {'object or part is' if singular else 'objects or parts are'} degraded"
        )
        if self.short.unreadable:
            return f"{text}; {'' if self.is_exact else 'at least '}{self.short.unreadable:,} of them cannot be read now"
        if self.short.no_redundancy:
            return f"{text}; {qualifier}{self.short.no_redundancy:,} of them have no redundancy left"
        return f"{text}; all have redundancy left"


def redundancy(lost: Collection[int], count: ShardCount | None) -> Redundancy:
    """Return the current redundancy, given the numbers of the unreachable stores. Raises django.db.Error."""
    known = _from_shards(lost, count)
    return Redundancy(
        DegradedCounts(*map(max, astuple(known.short), astuple(_from_failed_repairs()), strict=True)), known.is_exact
    )


def _from_failed_repairs() -> DegradedCounts:
    """Count the repairs that were given up, or found too few good shards and thus damage that nobody has reported."""
    found = TaskRow.objects.filter(_UNREADABLE | Q(dead=True), kind=TaskKind.REPAIR_BLOB).aggregate(
        degraded=Count("id"),
        no_redundancy=Count("id", filter=_UNREADABLE | Q(priority__lte=0)),
        unreadable=Count("id", filter=_UNREADABLE),
    )
    return DegradedCounts(**found)


def _from_shards(lost: Collection[int], count: ShardCount | None) -> Redundancy:
    waiting = counting.degraded_awaiting_repair(lost)
    if not lost or count is None:
        return Redundancy(waiting, is_exact=not lost)
    if count.lost == frozenset(lost):
        return Redundancy(waiting + count.short)
    bound = waiting + _estimate(lost, count)
    no_redundancy = min(bound.degraded, bound.no_redundancy)
    return Redundancy(
        DegradedCounts(bound.degraded, no_redundancy, min(no_redundancy, bound.unreadable)), is_exact=len(lost) == 1
    )


def refresh_metrics(region: str) -> None:
    """Refresh the shard count and redundancy metrics.

    Each node's background process calls this every `repair_rate.INTERVAL_SECONDS`, or less often while it is idle.
    """
    lost = lost_stores(region)
    count = shard_counts.refresh(lost)
    short, survival = redundancy(lost, count).short, protection(current_policy(region), lost, count).overall
    metrics.TOLERATED_FAILURES.labels("machine").set(survival.machines)
    metrics.TOLERATED_FAILURES.labels("drive").set(survival.drives)
    metrics.DEGRADED_OBJECTS.labels("some").set(short.degraded - short.no_redundancy)
    metrics.DEGRADED_OBJECTS.labels("none").set(short.no_redundancy - short.unreadable)
    metrics.DEGRADED_OBJECTS.labels("unreadable").set(short.unreadable)


def _estimate(lost: Collection[int], count: ShardCount) -> DegradedCounts:
    """Return bounds on the objects affected by the lost stores.

    They are exact for one lost store, because an object has one shard on each of its stores.
    """
    held = [(parity, shards) for number in lost for parity, shards in count.parity.get(number, {}).items()]
    return DegradedCounts(
        degraded=sum(shards for _, shards in held),
        no_redundancy=sum(shards for parity, shards in held if parity <= len(lost)),
        unreadable=max(
            sum(shards for parity, shards in held if not parity),
            count.short.unreadable if count.lost.issubset(lost) else 0,
        ),
    )
