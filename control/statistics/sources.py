"""Provides the control plane's inputs to the statistics: bucket ownership and drive usage."""

from __future__ import annotations

from typing import NamedTuple

from control.models import Bucket, BucketPhase, Store
from control.services.topology.capacity import Room, room_of
from dataplane.contracts.values import StoreState
from dataplane.telemetry.traffic import REGION, node_subject


class Space(NamedTuple):
    subject: str
    used_bytes: int
    capacity_bytes: int


def tenants_of_buckets(region: str) -> dict[int, int]:
    """Return the tenant ID of each bucket in the region, by bucket ID."""
    rows = Bucket.objects.filter(region__name=region).exclude(state=BucketPhase.CREATING)
    return dict(rows.order_by("pk").values_list("pk", "tenant_id"))


def drive_spaces(region: str) -> list[Space]:
    """Return the reported drive usage and capacity of the region and of each of its nodes."""
    stores = Store.objects.filter(region__name=region, state=StoreState.ACTIVE, last_seen_at__isnull=False)
    by_node: dict[str, list[Store]] = {}
    for store in stores.select_related("node"):
        by_node.setdefault(node_subject(store.node.node_id), []).append(store)
    everything = [store for its in by_node.values() for store in its]
    return [_space(subject, room_of(its)) for subject, its in [(REGION, everything), *by_node.items()] if its]


def _space(subject: str, room: Room) -> Space:
    return Space(subject, room.used_bytes, room.capacity_bytes)
