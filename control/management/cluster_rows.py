"""Formats node and cluster status as dictionaries for the commands and the REST API."""

from __future__ import annotations

from dataclasses import asdict
from typing import Any

from control.embedded_database import ClusterDatabase
from control.management.region_rows import region_row
from control.management.store_rows import database_row, lost_store_row
from control.services.cluster_status import ClusterStatus, HealingProgress, NodeStatus
from control.services.repair.protection import Protection
from control.services.repair.redundancy import Redundancy
from control.services.repair.repair_pause import RepairPauseInfo
from control.services.topology.striping import Striping
from control.sizes import in_units
from dataplane.contracts.storage import RepairReason
from dataplane.placement.survival import Survival
from dataplane.placement.tolerance import Tolerance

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


def survival_row(survival: Survival) -> dict[str, int]:
    return asdict(survival)


def protection_row(protection: Protection) -> dict[str, Any]:
    return {
        "summary": str(protection),
        **survival_row(protection.overall),
        "shards": survival_row(protection.shards),
        "metadata": None if protection.metadata is None else survival_row(protection.metadata),
    }


def striping_row(striping: Striping) -> dict[str, Any]:
    policy, sizing = striping.policy, striping.sizing
    return {
        "profile": str(sizing.profile) if sizing else None,
        "tolerated_machines": policy.goal.nodes,
        "tolerated_drives": policy.goal.drives,
        "is_default": policy.configured is None,
        "usable_bytes": sizing.usable_bytes if sizing else 0,
        "stranded_bytes": sizing.stranded_bytes if sizing else 0,
        "objects_by_profile": striping.blobs_by_profile,
        "notices": striping.notices,
    }


def striping_table(row: dict[str, Any]) -> dict[str, Any]:
    """Return the result of `striping_row` with labels and units for people."""
    tolerance = Tolerance(row["tolerated_machines"], row["tolerated_drives"])
    return {
        "profile": row["profile"],
        "tolerance": f"{tolerance}{' (default)' if row['is_default'] else ''}" if tolerance.nodes else None,
        "usable capacity": in_units(row["usable_bytes"]),
        "objects by profile": ", ".join(f"{count:,} at {name}" for name, count in row["objects_by_profile"].items())
        or None,
    }


def cluster_document(status: ClusterStatus) -> dict[str, Any]:
    return {
        "well": not status.troubles,
        "troubles": status.troubles,
        "notices": list(status.notices),
        "protection": protection_row(status.protection),
        "striping": striping_row(status.striping),
        "room": {"capacity_bytes": status.room.capacity_bytes, "free_bytes": status.room.free_bytes},
        "redundancy": redundancy_row(status.redundancy),
        "healing": healing_row(status.healing),
        "stores": {state.replace("-", "_"): list(numbers) for state, numbers in status.stores.items()},
        "nodes": [node_row(node) for node in status.nodes],
        "regions": [region_row(region) for region in status.regions],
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
