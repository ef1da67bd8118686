"""Determines which machines and drives may fail now without data loss, for shards and metadata together.

The result is the worst case over all objects, including those that would be written next. Where the facts are
incomplete, it errs on the low side.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Sequence
from dataclasses import dataclass, replace

from control.deployment import get_deployment
from control.models import Store
from control.services.topology import shard_counts
from control.services.topology.failure_tolerance import current_policy
from control.services.topology.lost_stores import lost_stores
from control.services.topology.shard_counts import ShardCount
from dataplane.contracts.storage import StoreState
from dataplane.metadata.redundancy.shard_counts import layouts_awaiting_repair
from dataplane.placement.policy import StripePolicy
from dataplane.placement.stripe import Topology
from dataplane.placement.survival import Distribution, Survival
from dataplane.placement.tolerance import failures_survived, format_count

MAX_LOST_SECONDS = 15
"""The greatest lag of a database copy that counts: 10 s on the primary's clock, plus the delay of the status."""


@dataclass(frozen=True, slots=True)
class Protection:
    shards: Survival
    metadata: Survival | None
    """The failures that the database survives, or None if Anvil does not run it."""
    shared_hardware: str = ""
    """A clause that says which stores or nodes fail together, if that lowers the result."""
    failover_drives: int | None = None
    """The number of a replicated database's drives that may fail together without a recovery."""

    @property
    def overall(self) -> Survival:
        return self.shards if self.metadata is None else self.shards.limited_by(self.metadata)

    def __str__(self) -> str:
        text = f"Now, {self.overall} may fail without data loss"
        if self.shared_hardware:
            text += f", because {self.shared_hardware}"
        if self.metadata is None:
            return f"{text}; this does not cover your own PostgreSQL."
        if self.overall != self.shards:
            text += f"; the database sets this limit, and the shards survive {self.shards}"
        if self.failover_drives is not None and self.failover_drives < self.overall.drives:
            text += (
                f". There is one exception: if {self.failover_drives + 1} or more database nodes lose their database's "
                f"drive, you must run `anvil cluster recover`, and the last {MAX_LOST_SECONDS} s of writes can be lost"
            )
        return f"{text}."


def current_protection(region: str) -> Protection:
    """Return the protection of this node's region. Raises django.db.Error."""
    lost = lost_stores(region)
    return protection(current_policy(region), lost, shard_counts.current(lost))


def protection(policy: StripePolicy, lost: Collection[int], count: ShardCount | None) -> Protection:
    """Return the protection, given the unreachable stores and the latest count. Raises django.db.Error."""
    stores = list(Store.objects.filter(region__name=get_deployment().regional.region))
    working = [store for store in stores if store.number not in lost and store.state != StoreState.REMOVED]
    nodes = {store.node_id: _machine(store) for store in sorted(working, key=lambda store: bool(store.drive))}
    nodes_per_machine = list(Counter(nodes.values()).values())
    stores_per_drive = list(Counter(map(_drive, working)).values())
    logical = Survival.of(_distributions(policy, stores, lost, count))
    shards = logical.on_hardware(nodes_per_machine, stores_per_drive)
    shared = ""
    if shards.drives < logical.drives and len(stores_per_drive) < len(working):
        shared = f"{len(working)} data directories share {format_count(len(stores_per_drive), 'drive')}"
    elif shards.machines < logical.machines and len(nodes_per_machine) < len(nodes):
        shared = f"{len(nodes)} nodes share {format_count(len(nodes_per_machine), 'machine')}"
    metadata, failover_drives = _metadata_survival(working, nodes_per_machine)
    return Protection(shards, metadata, shared, failover_drives)


def _distributions(
    policy: StripePolicy, stores: Sequence[Store], lost: Collection[int], count: ShardCount | None
) -> list[Distribution]:
    node_by_store = {store.number: store.node_id for store in stores}
    counted = [Distribution(each.spare, each.per_node) for each in count.layouts] if count is not None else []
    newly_lost = Counter(node_by_store.get(number) for number in lost if count is None or number not in count.lost)
    if newly_lost and policy.target is not None:
        counted.append(Distribution.of(policy.target, policy.topology))  # This covers writes since the count.
    found = [each.after_losing(newly_lost.values()) for each in counted]
    found += [Distribution(each.spare, each.per_node) for each in layouts_awaiting_repair(node_by_store, lost)]
    available = Topology(store for store in policy.stores if store.number not in lost)
    if (stripe := next(policy.stripes(available, floor=policy.floor), None)) is not None:
        found.append(Distribution.of(stripe, available))
    return found or [Distribution(0, ())]


def _metadata_survival(
    working: Sequence[Store], nodes_per_machine: Sequence[int]
) -> tuple[Survival | None, int | None]:
    """Return the values for `Protection.metadata` and `Protection.failover_drives`."""
    deployment = get_deployment()
    if (embedded := deployment.database()) is not None:
        paths = {embedded.path, *(mirror.path for mirror in embedded.mirrors if mirror.state == "current")}
        copies = {(store.node_id, _drive(store)) for store in working if store.path in paths}
        # Other nodes may use the same paths, so only the copies of one node count.
        return Survival(0, 0, min(Counter(node for node, _ in copies).values(), default=1) - 1), None
    if (replicated := deployment.cluster_database()) is None:
        return None, None
    nodes_per_drive = Counter(drive for drive, _ in {(_drive(store), store.node_id) for store in working})
    spare = replicated.tolerated_failures
    machines, drives = failures_survived(spare, nodes_per_machine), failures_survived(spare, nodes_per_drive.values())
    holders = {(_machine(store), _drive(store)) for store in working if store.store_id in replicated.copy_stores}
    survival = Survival.of_copies(machines, list(Counter(machine for machine, _ in holders).values()))
    return replace(survival, drives=max(survival.drives, drives)), drives


def _machine(store: Store) -> str:
    return store.drive.partition("/")[0] or f"node {store.node_id}"


def _drive(store: Store) -> str:
    return f"{_machine(store)}/{store.disk}" if store.disk else store.drive or f"store {store.pk}"
