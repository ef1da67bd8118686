"""Describes every region from the global database alone, so that each looks the same from all the others.

A region is seen whenever one of its nodes starts or reports a working store.
"""

from __future__ import annotations

import enum
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from datetime import datetime
from functools import partial
from typing import Final

from django.db.models import Count, Max, Prefetch, QuerySet
from django.db.models.functions import Greatest, Now
from django.utils.timezone import localtime

from control.deployment import get_deployment_or_none
from control.global_copy.link import LINK
from control.models import Node, NodeState, Region, Store
from control.services.topology import region_copies
from control.services.topology.capacity import Capacity, total_capacity
from control.services.topology.lost_stores import down_nodes, loss_of, recorded_loss
from control.services.topology.nodes import LOST_AFTER_SECONDS
from dataplane.contracts.storage import StoreState
from dataplane.errors import NoSuchResource
from dataplane.placement.tolerance import format_count

_SEEN_AT: Final = Greatest(Max("started_at"), Max("stores__last_seen_at"))


class RegionState(enum.StrEnum):
    UP = "up"
    DEGRADED = "degraded"
    """Some of its drives are lost."""
    SILENT = "silent"
    """It has not been seen for `LOST_AFTER_SECONDS`. Its nodes are down, or do not reach the global database."""
    NO_NODES = "no_nodes"


@dataclass(frozen=True, slots=True)
class RegionStatus:
    row: Region
    is_local: bool
    """Whether this process belongs to the region."""
    state: RegionState
    last_seen_at: datetime | None
    nodes: Sequence[Node]
    """The nodes that have not been removed."""
    stores: int
    lost_stores: int
    room: Capacity
    """The capacity of the active stores that are not lost, as of their last reports."""
    buckets: int

    @property
    def name(self) -> str:
        return self.row.name

    @property
    def endpoints(self) -> list[str]:
        return sorted({node.api_address for node in self.nodes} - {""})

    @property
    def versions(self) -> list[str]:
        return sorted({node.version for node in self.nodes} - {""})

    @property
    def problem(self) -> str:
        """The message for other regions if this one cannot serve its buckets, or ""."""
        remedy = (
            "If it is lost, restore its backup, or give it up with "
            f"`anvil admin regions delete --name {self.name} --lost`."
        )
        if self.state is RegionState.SILENT:
            return (
                f"The region {self.name} has been silent since {localtime(self.last_seen_at):%Y-%m-%d %H:%M %Z}. "
                f"Check its nodes and their link to the global database, without which they may still serve. {remedy}"
            )
        if self.state is RegionState.NO_NODES and self.buckets:
            return (
                f"The region {self.name} has {format_count(self.buckets, 'bucket')}, but no node. Start one with "
                f"REGION={self.name}. {remedy}"
            )
        return ""

    @property
    def notice(self) -> str:
        """The message for other regions if this one needs attention but is running, or ""."""
        if self.state is not RegionState.DEGRADED:
            return ""
        return (
            f"The region {self.name} has lost {self.lost_stores:,} of {format_count(self.stores, 'drive')}. Run "
            "`anvil cluster status` on one of its nodes."
        )


def describe_all() -> list[RegionStatus]:
    """Return the status of each region, in the order of their names."""
    return _describe(Region.objects.all())


def describe(region: Region) -> RegionStatus:
    """Return the status of one region. Raises `NoSuchResource` if it has been deleted."""
    for status in _describe(Region.objects.filter(pk=region.pk)):
        return status
    raise NoSuchResource("region", region.name)


def problems_elsewhere(regions: Iterable[RegionStatus]) -> list[str]:
    """Return the problems of the other regions, or of the link. A region that is cut off cannot judge the others."""
    if LINK.is_cut_off:
        return [region_copies.describe_cut()]
    found = [each.problem for each in regions if each.problem and not each.is_local]
    if LINK.region is not None:
        found += [str(each) for each in region_copies.unreached(LINK.region) if each.is_away]
    return found


def notices_elsewhere(regions: Iterable[RegionStatus]) -> list[str]:
    return [each.notice for each in regions if each.notice and not each.is_local]


def last_seen() -> dict[str, datetime]:
    """Return when each region that has nodes was last seen."""
    nodes = Node.objects.exclude(state=NodeState.REMOVED).order_by()
    return dict(nodes.values_list("region__name").annotate(seen_at=_SEEN_AT))


def _describe(regions: QuerySet[Region]) -> list[RegionStatus]:
    deployment, seen, down = get_deployment_or_none(), last_seen(), down_nodes()
    rows = regions.annotate(bucket_count=Count("buckets"), now=Now()).order_by("name")
    nodes = Prefetch("nodes", Node.objects.exclude(state=NodeState.REMOVED))
    stores = Prefetch("stores", Store.objects.select_related("node").exclude(state=StoreState.REMOVED))
    found = []
    for row in rows.prefetch_related(nodes, stores):
        drives, seen_at = list(row.stores.all()), seen.get(row.name)
        if seen_at is None:
            state = RegionState.NO_NODES
        elif (row.now - seen_at).total_seconds() > LOST_AFTER_SECONDS:
            state = RegionState.SILENT
        else:
            state = RegionState.DEGRADED if any(loss_of(store, down) for store in drives) else RegionState.UP
        # Silence says nothing about the drives, so their last reports stand.
        find_loss = recorded_loss if state is RegionState.SILENT else partial(loss_of, down=down)
        working = [store for store in drives if find_loss(store) is None]
        found.append(
            RegionStatus(
                row,
                is_local=deployment is not None and deployment.regional.region == row.name,
                state=state,
                last_seen_at=seen_at,
                nodes=list(row.nodes.all()),
                stores=len(drives),
                lost_stores=len(drives) - len(working),
                room=total_capacity(store for store in working if store.state == StoreState.ACTIVE),
                buckets=row.bucket_count,
            )
        )
    return found
