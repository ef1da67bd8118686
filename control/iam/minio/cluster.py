"""Describes the region in MinIO's terms: one pool with one erasure set, in which each store is a drive."""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Any, Final
from urllib.parse import quote, urlsplit

from django.db.models import QuerySet
from django.utils.functional import cached_property

from control.compiled_query import CompiledQuery
from control.deployment import get_deployment
from control.models import Node, NodeState, Store
from control.services.repair import repair_totals
from control.services.topology import shard_counts, striping
from control.services.topology.lost_stores import loss_of
from control.services.topology.store_labels import rebuilding_stores
from control.services.topology.striping import Striping
from dataplane.contracts.storage import RepairReason, StoreState
from dataplane.metadata.redundancy.shard_counts import shards_awaiting_repair
from dataplane.shards.store.store_health import FaultReason

# mc counts an `unformatted` drive as online, so an empty drive is `offline` like all reasons that are not listed.
_DRIVE_STATES: Final[Mapping[str, str]] = {
    "": "ok",
    FaultReason.DAMAGED: "corrupt",
    FaultReason.READ_ONLY: "faulty",
    FaultReason.IO_ERROR: "faulty",
    FaultReason.HANGING: "faulty",
}


@dataclass(frozen=True)
class ClusterView:
    nodes: Sequence[Node]
    names: Mapping[str, str]
    """The server names by node ID."""
    offline_nodes: frozenset[str]
    stores: Sequence[Store]
    lost: Mapping[int, str]
    """The reason for each lost store, by number."""
    rebuilding: frozenset[int]
    striping: Striping

    @property
    def parity(self) -> int:
        return self.striping.sizing.profile.m if self.striping.sizing else 0

    @property
    def stripe_width(self) -> int:
        return self.striping.sizing.profile.shards if self.striping.sizing else 1

    def drive_counts(self) -> dict[str, int]:
        return {"onlineDisks": len(self.stores) - len(self.lost), "offlineDisks": len(self.lost)}

    def info(self) -> dict[str, Any]:
        """Return the part of `mc admin info` that describes servers and drives."""
        network = {name: "offline" if node in self.offline_nodes else "online" for node, name in self.names.items()}
        servers: dict[str, dict[str, Any]] = {}
        for node in self.nodes:
            name = self.names[node.node_id]
            server = servers[node.node_id] = {"endpoint": name, "state": network[name], "poolNumber": 1, "drives": []}
            if node.node_id not in self.offline_nodes:
                uptime = int((datetime.now(UTC) - node.started_at).total_seconds())
                server.update(uptime=uptime, version=f"Anvil {node.version}", network=network)
        for index, store in enumerate(self.stores):
            servers[store.node.node_id]["drives"].append(self._drive(index, store))
        layout = {"standardSCParity": self.parity, "totalSets": [1], "totalDrivesPerSet": [self.stripe_width]}
        return {"backend": {"backendType": "Erasure", **self.drive_counts(), **layout}, "servers": [*servers.values()]}

    def heal_status(self) -> dict[str, Any]:
        """Return the response for `mc admin heal`. Each healing drive shows the totals of the whole region."""
        done, now = repair_totals.last(), datetime.now(UTC)
        if now.timestamp() - done.ended > repair_totals.IDLE_RESET_SECONDS:
            done = repair_totals.RepairTotals()
        drives = [self._drive(index, store) for index, store in enumerate(self.stores)]
        if self.rebuilding and (count := shard_counts.current(self.lost.keys())) and count.all.bytes:
            # mc derives the progress from the used space, so that must count only the shards that are in place.
            waiting = shards_awaiting_repair(self.lost.keys())
            missing = sum(total.bytes for reason, total in waiting.items() if reason != RepairReason.MOVED)
            for store, drive in zip(self.stores, drives, strict=True):
                absent = missing // len(self.rebuilding) if drive["healing"] else 0
                drive["usedspace"] = max(0, count.on([store.number]).bytes - absent)
        healing = [drive for drive in drives if drive["healing"]]
        for drive in healing:
            drive["heal_info"] = {
                "started": (done.since or now).isoformat(),
                "last_update": now.isoformat(),
                "items_healed": done.repaired + done.moved,
                "bytes_done": done.written_bytes,
            }
        return {
            "offline_nodes": sorted(self.names[node] for node in self.offline_nodes),
            "HealDisks": [drive["endpoint"] for drive in healing],
            "sets": [{"id": "0-0", "pool_index": 0, "set_index": 0, "disks": drives}],
            "sc_parity": {"STANDARD": self.parity},
        }

    @cached_property
    def _stores_per_drive(self) -> Counter[str]:
        return Counter(store.drive for store in self.stores if store.drive)

    def _drive(self, index: int, store: Store) -> dict[str, Any]:
        scheme = urlsplit(store.node.api_address).scheme or "http"
        sharing = self._stores_per_drive.get(store.drive, 1)  # mc adds up the drives, so stores split a shared one.
        return {
            "endpoint": f"{scheme}://{self.names[store.node.node_id]}{quote(store.path)}",
            "path": store.path,
            "uuid": store.store_id,
            "state": _DRIVE_STATES.get(self.lost.get(store.number, ""), "offline"),
            "healing": store.number in self.rebuilding,
            "totalspace": store.capacity_bytes // sharing,
            "usedspace": max(0, store.capacity_bytes - store.free_bytes) // sharing,
            "availspace": store.free_bytes // sharing,
            "pool_index": 0,
            "set_index": 0,
            "disk_index": index % self.stripe_width,  # mc derives the usable capacity from this.
        }


def read_cluster() -> ClusterView:
    deployment = get_deployment()
    region, members, nodes = deployment.regional.region, deployment.members(), region_nodes()
    offline = frozenset[str]()
    if members is not None:
        present = {member.node_id for member in members.members if member.is_present}
        offline = frozenset(node.node_id for node in nodes) - present
    known = {node.pk for node in nodes}  # A node may have joined since they were read.
    stores = [store for store in _stores(region) if store.node_id in known]
    lost = {store.number: loss.reason for store in stores if (loss := loss_of(store, offline))}
    rebuilding = rebuilding_stores(region) & {store.number for store in stores if store.number not in lost}
    return ClusterView(nodes, server_names(nodes), offline, stores, lost, rebuilding, striping.describe(region, None))


def region_nodes() -> list[Node]:
    return _nodes(get_deployment().regional.region)


@CompiledQuery
def _nodes(region: str) -> QuerySet[Node]:
    return Node.objects.filter(region__name=region).exclude(state=NodeState.REMOVED)


@CompiledQuery
def _stores(region: str) -> QuerySet[Store]:
    rows = Store.objects.select_related("node").filter(node__region__name=region)
    return rows.exclude(state=StoreState.REMOVED).order_by("number")


def server_names(nodes: Sequence[Node]) -> dict[str, str]:
    """Name each node by its API address. Nodes that share one, as behind a load balancer, get their host name or ID."""
    candidates = {node.node_id: (urlsplit(node.api_address).netloc, node.hostname) for node in nodes}
    uses = Counter(name for names in candidates.values() for name in set(names))
    return {
        node: next((name for name in names if name and uses[name] == 1), node) for node, names in candidates.items()
    }
