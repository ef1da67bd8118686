"""Counts the shards and bytes on each store in this region, in the background or on demand.

The last background count is stored in a lease row that is never acquired.
"""

from __future__ import annotations

import time
from collections.abc import Collection, Mapping
from dataclasses import astuple, dataclass, field, replace
from datetime import UTC, datetime
from typing import Any, Final

from django.db import DatabaseError, InterfaceError

from control.deployment import get_deployment
from control.models import Store
from dataplane.metadata.models import LeaseRow
from dataplane.metadata.redundancy import shard_counts
from dataplane.metadata.redundancy.shard_counts import (
    NONE_DEGRADED,
    DegradedCounts,
    LayoutCount,
    ShardTotal,
    count_shards,
    degraded_awaiting_repair,
)
from dataplane.placement.domains import SMALLEST_CLUSTER

NAME = "held-shards"
INTERVAL_SECONDS = 15.0
HEALTHY_INTERVAL_SECONDS = 60.0
"""The interval between counts while no store is lost."""
PAUSE_FACTOR = 100.0
"""The minimum pause after a count, as a multiple of its duration. This limits counting to 1% of database time."""
DEGRADED_PAUSE_FACTOR = 10.0
"""The pause factor while stores are lost, when the number of degraded objects is needed sooner."""
CHEAP_SECONDS = 0.02
"""The duration below which an unchanged count is not stored.

Each node then counts for itself, which avoids writes to an idle database.
"""
ON_DEMAND_SECONDS = 0.25
"""The duration below which a status request counts again, instead of using the last count."""

_confirmed: Final[dict[float, float]] = {}
"""The time at which this process last confirmed the stored count, keyed by that count's timestamp."""


@dataclass(frozen=True, slots=True)
class ShardCount:
    at: float
    """The time of the count, in Unix seconds."""
    took_seconds: float
    stores: Mapping[int, ShardTotal] = field(default_factory=dict)
    parity: Mapping[int, Mapping[int, int]] = field(default_factory=dict)
    """The shard counts of each store, grouped by the number of shards that their objects can lose."""
    lost: frozenset[int] = frozenset()
    """The numbers of the stores that were unreachable."""
    short: DegradedCounts = NONE_DEGRADED
    """The counts of objects degraded by the unreachable stores."""
    concentrated: int = 0
    """The number of objects that have too many shards on one node to survive its loss."""
    layouts: tuple[LayoutCount, ...] = ()

    def on(self, numbers: Collection[int]) -> ShardTotal:
        return sum((self.stores.get(number, ShardTotal()) for number in numbers), ShardTotal())

    @property
    def all(self) -> ShardTotal:
        return sum(self.stores.values(), ShardTotal())


def refresh(lost: frozenset[int] = frozenset()) -> ShardCount:
    """Recount the shards if a count is due, and return the latest count.

    Each node's background process calls this every `INTERVAL_SECONDS`, and they share the result. `lost` holds the
    numbers of the unreachable stores.
    """
    before, now = last(), datetime.now(UTC)
    if before is not None:
        is_healthy = not (lost or before.lost or before.concentrated)
        interval, factor = (
            (HEALTHY_INTERVAL_SECONDS, PAUSE_FACTOR) if is_healthy else (INTERVAL_SECONDS, DEGRADED_PAUSE_FACTOR)
        )
        pause_seconds = max(interval - INTERVAL_SECONDS / 2, factor * before.took_seconds)
        if 0 <= now.timestamp() - _confirmed.get(before.at, before.at) < pause_seconds:
            return before
    cursor = _measure(lost, now)
    count = _read(cursor)
    _confirmed.clear()
    if before is not None and count.took_seconds < CHEAP_SECONDS and _is_same(before, count):
        _confirmed[before.at] = count.at
        return before
    LeaseRow.objects.update_or_create(name=NAME, defaults={"holder": "", "token": 0, "expires": now, "cursor": cursor})
    return count


def current(lost: Collection[int]) -> ShardCount | None:
    """Return a new count if counting is quick, and otherwise the last one."""
    count = last()
    if count is None or count.took_seconds > ON_DEMAND_SECONDS:
        return count
    return _read(_measure(lost, datetime.now(UTC)))


def _measure(lost: Collection[int], now: datetime) -> dict[str, Any]:
    """Count the shards, and return the result in its stored form."""
    began = time.monotonic()
    stores = Store.objects.filter(region__name=get_deployment().regional.region)
    node_by_store = dict(stores.values_list("number", "node__pk"))
    held, layouts = shard_counts.count_shards(lost), shard_counts.count_layouts(node_by_store, lost)
    is_cluster = len(set(node_by_store.values())) >= SMALLEST_CLUSTER
    return {
        "concentrated": sum(
            each.blobs for each in layouts if is_cluster and 0 < each.m < max(each.per_node, default=0)
        ),
        "layouts": layouts,
        "at": now.timestamp(),
        "took_seconds": time.monotonic() - began,
        "stores": {str(number): [amount.shards, amount.bytes] for number, amount in held.stores.items()},
        "parity": {str(number): list(shards.items()) for number, shards in held.parity.items()},
        "lost": sorted(lost),
        "short": astuple(held.short),
    }


def _is_same(before: ShardCount, count: ShardCount) -> bool:
    return before == replace(count, at=before.at, took_seconds=before.took_seconds)


def last() -> ShardCount | None:
    """Return the last stored count, or None if there is none."""
    row = LeaseRow.objects.filter(name=NAME).first()
    return None if row is None or row.cursor is None else _read(row.cursor)


def _read(found: dict[str, Any]) -> ShardCount:
    return ShardCount(
        found["at"],
        found["took_seconds"],
        {int(number): ShardTotal(*amount) for number, amount in found["stores"].items()},
        # Counts from earlier versions lack these fields.
        {int(number): dict(shards) for number, shards in found.get("parity", {}).items()},
        frozenset(found.get("lost", ())),
        DegradedCounts(*found.get("short", ())),
        found.get("concentrated", 0),
        tuple(LayoutCount(k, m, tuple(per_node), *totals) for k, m, per_node, *totals in found.get("layouts", ())),
    )


def count_now(numbers: Collection[int], *, region: str) -> ShardTotal | None:
    """Count the data on the given stores now. Return None for another region or if the database is unavailable."""
    if region != get_deployment().regional.region:
        return None
    try:
        return ShardCount(0.0, 0.0, shard_counts.count_shards().stores).on(numbers)
    except DatabaseError, InterfaceError:
        return None


def count_unreadable(lost: Collection[int]) -> int:
    """Count the blobs that cannot be read without these stores. This scans the blob table."""
    return count_shards(lost).short.unreadable + degraded_awaiting_repair(lost).unreadable


def count_repairable(lost: Collection[int]) -> int:
    """Count the blobs that have shards on these stores, and enough others to rebuild them. This scans the table."""
    short = count_shards(lost).short
    return short.degraded - short.unreadable
