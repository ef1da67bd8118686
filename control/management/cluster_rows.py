"""Formats node and cluster status as dictionaries for the commands and the REST API."""

from __future__ import annotations

from typing import Any

from control.embedded_database import ClusterDatabase
from control.management.store_rows import database_row, lost_store_row
from control.services.cluster_status import ClusterStatus, HealingProgress, NodeStatus
from control.services.repair.redundancy import Redundancy
from control.services.repair.repair_pause import RepairPauseInfo
from dataplane.contracts.storage import RepairReason

NODE_COLUMNS = ("name", "node_id", "region", "cell", "state", "member", "stores", "held_bytes", "free_bytes", "version")


def node_row(node: NodeStatus) -> dict[str, Any]:
    row = node.row
    return {
        "name": node.name,
        "node_id": row.node_id,
        "region": row.region.name,
        "cell": row.cell.name if row.cell else None,
        "state": node.state,
        "member": node.member or None,
        "stores": [store.number for store in node.stores],
        "held_shards": node.held.shards if node.held is not None else None,
        "held_bytes": node.held.bytes if node.held is not None else None,
        "capacity_bytes": node.room.capacity_bytes,
        "free_bytes": node.room.free_bytes,
        "api_address": row.api_address,
        "version": row.version,
        "started_at": row.started_at,
        "created_at": row.created_at,
    }


def healing_row(healing: HealingProgress) -> dict[str, Any]:
    """Describe the progress of shard repairs and moves. Counts are in shards unless the field name gives a unit."""
    return {
        "paused": healing.pause is not None,
        "missing": healing.shards(RepairReason.MISSING, RepairReason.OWED),
        "corrupt": healing.shards(RepairReason.CORRUPT),
        "unreachable": healing.shards(RepairReason.UNREACHABLE) + healing.lost.shards,
        "to_move": healing.leaving.shards + healing.rebalancing.shards,
        "repaired": healing.done.repaired,
        "moved": healing.done.moved,
        "written_bytes": healing.done.written_bytes,
        "since": healing.done.since,
        "bytes_left": healing.left.bytes,
        "seconds_left": None if healing.left_seconds is None else round(healing.left_seconds),
    }


def redundancy_row(found: Redundancy) -> dict[str, Any]:
    """Return the counts of objects and parts that lack shards.

    `degraded` includes `no_redundancy`, which includes `unreadable`.
    """
    return {
        "degraded": found.short.degraded,
        "no_redundancy": found.short.no_redundancy,
        "unreadable": found.short.unreadable,
        "exact": found.is_exact,
    }


def cluster_document(status: ClusterStatus) -> dict[str, Any]:
    return {
        "well": not status.troubles,
        "troubles": status.troubles,
        "room": {"capacity_bytes": status.room.capacity_bytes, "free_bytes": status.room.free_bytes},
        "redundancy": redundancy_row(status.redundancy),
        "healing": healing_row(status.healing),
        "stores": {state.replace("-", "_"): list(numbers) for state, numbers in status.stores.items()},
        "nodes": [node_row(node) for node in status.nodes],
        "lost_stores": [lost_store_row(lost) for lost in status.repair.lost],
        "database": database_row(status.database),
        "cluster_database": cluster_database_row(status.cluster_database),
    }


def cluster_database_row(database: ClusterDatabase | None) -> dict[str, Any] | None:
    if database is None:
        return None
    return {
        "primary": database.primary,
        "summary": database.summary,
        "members": [
            {
                "name": member.name,
                "address": member.address,
                "role": member.role,
                "synchronous": member.is_synchronous,
                "lag_bytes": member.lag_bytes,
                "voter": member.is_voter,
                "leaving": member.is_leaving,
            }
            for member in database.members
        ],
        "strict": database.is_strict,
        "tolerated_failures": database.tolerated_failures,
        "not_survived": list(database.not_survived),
        "problems": list(database.problems),
        "certificates": [{"name": name, "expires_at": at} for name, at in database.certificate_expiries.items()],
    }


def pause_row(pause: RepairPauseInfo | None) -> dict[str, Any]:
    return {
        "paused": pause is not None,
        "since": pause.since if pause else None,
        "by": pause.by if pause else None,
        "reason": pause.reason if pause else None,
    }
