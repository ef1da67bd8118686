"""Provides the control plane's inputs to the statistics: bucket ownership and drive usage."""

from __future__ import annotations

from typing import NamedTuple

from control.models import Bucket, BucketPhase, Store, Tenant
from control.services.topology.capacity import Capacity, total_capacity
from control.services.topology.lost_stores import usable_stores
from dataplane.telemetry.traffic import REGION, node_subject


class DriveUsage(NamedTuple):
    subject: str
    used_bytes: int
    capacity_bytes: int


def tenants_of_buckets(region: str) -> dict[int, int]:
    """Return the tenant ID of each bucket in the region, by bucket ID."""
    rows = Bucket.objects.filter(region__name=region).exclude(state=BucketPhase.CREATING)
    return dict(rows.order_by("pk").values_list("pk", "tenant_id"))


def tenant_ids() -> list[int]:
    return list(Tenant.objects.values_list("pk", flat=True))


def drive_usage(region: str) -> list[DriveUsage]:
    """Return the reported drive usage and capacity of the region and of each of its nodes, without lost drives."""
    stores = Store.objects.filter(region__name=region, last_seen_at__isnull=False)
    by_node: dict[str, list[Store]] = {}
    for store in usable_stores(stores.select_related("node")):
        by_node.setdefault(node_subject(store.node.node_id), []).append(store)
    all_stores = [store for group in by_node.values() for store in group]
    return [
        _space(subject, total_capacity(group)) for subject, group in [(REGION, all_stores), *by_node.items()] if group
    ]


def _space(subject: str, room: Capacity) -> DriveUsage:
    return DriveUsage(subject, room.used_bytes, room.capacity_bytes)
