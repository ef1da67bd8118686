"""Formats store health and the status of the embedded database for the commands and the REST API."""

from __future__ import annotations

from functools import cache, cached_property
from typing import Any

from control.deployment import get_deployment_or_none
from control.embedded_database import EmbeddedDatabase
from control.models import Store
from control.services.repair import stuck_removals
from control.services.topology.lost_stores import HEALTHY, LostStore, down_nodes, loss_of
from control.services.topology.store_labels import rebuilding_stores, store_label
from control.statistics.number_format import seconds_text
from dataplane.contracts.storage import StoreState
from dataplane.shards.store.store_health import FaultReason

STORE_COLUMNS = (
    "number",
    "region",
    "node",
    "state",
    "read_only",
    "weight",
    "capacity_bytes",
    "last_seen_at",
    "store_id",
    "fault",
    "path",
    "database",
    "latency",
    "busy",
    "errors",
    "drive_type",
)


class StoreHealth:
    """A source of store health that reads cluster membership and the embedded database's status only once."""

    def __init__(self) -> None:
        self._rebuilding = cache(rebuilding_stores)

    @cached_property
    def _down(self) -> frozenset[str]:
        return down_nodes()

    @cached_property
    def _database(self) -> EmbeddedDatabase | None:
        deployment = get_deployment_or_none()
        return deployment.database() if deployment is not None else None

    def state(self, store: Store) -> str | None:
        """Return `ok` or the reason why the store is lost, and None for a removed store."""
        if store.state == StoreState.REMOVED:
            return None
        lost = loss_of(store, self._down)
        return HEALTHY if lost is None else lost.reason

    def label(self, store: Store) -> str:
        is_lost = loss_of(store, self._down) is not None
        return store_label(store, is_lost=is_lost, rebuilding=self._rebuilding(store.region.name))

    def problem(self, store: Store) -> str | None:
        lost = loss_of(store, self._down)
        if lost is not None:
            return lost.message
        return f"{stuck} {stuck_removals.ADVICE}" if (stuck := stuck_removals.problem(store)) else None

    def database_role(self, store: Store) -> str | None:
        # A path that now holds another store says nothing about this one.
        if self._database is None or store.fault == FaultReason.DETACHED:
            return None
        if store.path == self._database.path:
            return "primary"
        return next((f"{each.state} mirror" for each in self._database.mirrors if each.path == store.path), None)

    def fields(self, store: Store) -> dict[str, Any]:
        return {
            "path": store.path or None,
            "health": self.state(store),
            "problem": self.problem(store),
            "database": self.database_role(store),
            "read_latency_seconds": store.read_latency_seconds,
            "utilization": store.utilization,
            "io_errors": store.io_errors,
            "is_slow": store.is_slow,
        }


def performance_cells(store: Store) -> dict[str, str | None]:
    """Format a drive's measurements for a table. A lost drive has no current latency or utilization."""
    latency, utilization = (None, None) if store.fault else (store.read_latency_seconds, store.utilization)
    return {
        "latency": None if latency is None else seconds_text(latency),
        "busy": None if utilization is None else f"{utilization:.0%}",
        "errors": None if store.io_errors is None else f"{store.io_errors:,}",
    }


def lost_store_row(lost: LostStore) -> dict[str, Any]:
    return {
        "number": lost.number,
        "node": lost.node,
        "node_id": lost.node_id,
        "path": lost.path or None,
        "reason": lost.reason,
        "detail": lost.detail,
        "advice": lost.advice,
    }


def database_row(database: EmbeddedDatabase | None) -> dict[str, Any] | None:
    if database is None:
        return None
    return {
        "path": database.path,
        "wanted_mirrors": database.wanted_mirrors,
        "current_mirrors": database.current_mirrors,
        "mirrors": [
            {"path": mirror.path, "state": mirror.state, "size_bytes": mirror.size_bytes} for mirror in database.mirrors
        ],
        "problems": list(database.problems),
        "notices": list(database.notices),
    }


def store_row(store: Store, health: StoreHealth | None = None) -> dict[str, Any]:
    """Describe a store. When listing stores, pass the same `health` for all rows."""
    return {
        "number": store.number,
        "region": store.region.name,
        "node": store.node.node_id,
        "state": store.state,
        "read_only": store.read_only,
        "weight": round(store.weight, 3),
        "fixed_weight": store.fixed_weight,
        "drive_type": store.drive_type or None,
        "capacity_bytes": store.capacity_bytes,
        "last_seen_at": store.last_seen_at,
        "store_id": store.store_id,
        **(health or StoreHealth()).fields(store),
    }
