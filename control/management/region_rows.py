"""Formats regions for the commands and REST."""

from __future__ import annotations

from typing import Any

from control.services.region_status import RegionStatus

REGION_COLUMNS = ("name", "nodes", "stores", "buckets", "created_at", "state", "last_seen_at", "free_bytes", "versions")


def region_row(region: RegionStatus) -> dict[str, Any]:
    return {
        "name": region.name,
        "state": region.state.value,
        "last_seen_at": region.last_seen_at,
        "nodes": len(region.nodes),
        "stores": region.stores,
        "lost_stores": region.lost_stores,
        "buckets": region.buckets,
        "capacity_bytes": region.room.capacity_bytes,
        "free_bytes": region.room.free_bytes,
        "versions": region.versions,
        "endpoints": region.endpoints,
        "former_names": region.row.former_names,
        "created_at": region.row.created_at,
    }
