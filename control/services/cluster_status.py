"""Reports the status of the cluster: its nodes, stores, healing progress and problems.

The report combines the node and store rows, this node's view of the membership, and `repair_status`.
"""

from __future__ import annotations

import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import datetime

from control.deployment import get_deployment
from control.embedded_database import ClusterDatabase, EmbeddedDatabase
from control.models import Node, NodeState, Store
from control.services import copy_pause, destination_health, import_records, region_status, skipped_settings, tiers
from control.services.accounts import unconfirmed_people, webhooks
from control.services.buckets import regional_states, unclaimed_buckets
from control.services.region_status import RegionStatus
from control.services.repair import lost_objects, repair_status, repair_totals, stuck_removals
from control.services.repair.protection import Protection, protection
from control.services.repair.redundancy import Redundancy
from control.services.repair.repair_pause import RepairPauseInfo
from control.services.repair.repair_status import HealthIssue, RepairStatus, StoreStatus
from control.services.repair.repair_totals import RepairTotals
from control.services.standbys import status as standby_status
from control.services.tenancy import confinement
from control.services.topology import (
    clock_skew,
    database_health,
    drive_performance,
    secret_rotation,
    shard_counts,
    striping,
)
from control.services.topology.capacity import Capacity, total_capacity
from control.services.topology.lost_stores import recorded_loss, usable_stores
from control.services.topology.node_names import name_of
from control.services.topology.shard_counts import ShardCount
from control.services.topology.striping import Striping
from dataplane.contracts.storage import RepairReason, StoreState
from dataplane.metadata.redundancy.shard_counts import ShardTotal
from dataplane.placement.domains import SMALLEST_CLUSTER
from gossip.health.impairment import Impairment

_RESTART_SECONDS = 120.0
"""The time for which a node that has stopped cleanly may be restarting, as it does after a fault of its drive."""


@dataclass(frozen=True, slots=True)
class NodeStatus:
    row: Node
    member: str
    """The node's membership state as seen from this node.

    It is `alive`, `suspect` (not responding), `dead`, `left` (stopped cleanly), `apart` (running but unreachable from
    here) or `unknown` (never seen). It is "" for a standalone node or a node in another region.
    """
    stores: Sequence[Store]
    """The node's stores. Removed stores are omitted while the node is active."""
    room: Capacity
    held: ShardTotal | None
    """The data on the node's stores at the last count, or None if unknown."""

    @property
    def name(self) -> str:
        return self.row.hostname or self.row.node_id

    @property
    def label(self) -> str:
        """The name for messages. It includes the ID, because nodes on one machine share its name."""
        name = name_of(self.row)
        return name if name == self.row.node_id else f"{name} ({self.row.node_id})"

    @property
    def state(self) -> str:
        """The lifecycle state: `active`, `draining`, `drained` (ready for removal) or `removed`."""
        if self.row.state == NodeState.DRAINING and all(store.state == StoreState.REMOVED for store in self.stores):
            return "drained"
        return self.row.state


@dataclass(frozen=True, slots=True)
class HealingProgress:
    """The progress of shard repairs and moves in this region."""

    pause: RepairPauseInfo | None
    waiting: Mapping[RepairReason, ShardTotal]
    """The shards queued for repair, by reported reason, excluding those on lost stores."""
    lost: ShardTotal
    """The shards on unreachable stores at the last count."""
    leaving: ShardTotal
    """The shards on stores that are being decommissioned."""
    rebalancing: ShardTotal
    """An estimate of the shards still to be moved to added or reweighted stores."""
    done: RepairTotals
    left_seconds: float | None
    """The estimated time until all repairs and moves finish at the recent rate, or None if unknown."""
    concentrated: int = 0
    """The number of objects that have too many shards on one node, at the last count."""

    def shards(self, *reasons: RepairReason) -> int:
        return sum(self.waiting.get(reason, ShardTotal()).shards for reason in reasons)

    @property
    def short(self) -> ShardTotal:
        """The shards that are lost, unreachable or were never written, excluding those that only need to move."""
        return _missing_amount(self.waiting) + self.lost

    @property
    def left(self) -> ShardTotal:
        return self.short + self.leaving + self.rebalancing


@dataclass(frozen=True, slots=True)
class ClusterStatus:
    nodes: Sequence[NodeStatus]
    """The nodes in this region, excluding removed nodes that have stopped."""
    room: Capacity
    """The combined capacity of the active stores that are not lost."""
    healing: HealingProgress
    repair: RepairStatus
    redundancy: Redundancy
    database: EmbeddedDatabase | None
    cluster_database: ClusterDatabase | None
    striping: Striping
    protection: Protection
    clock_offsets: Mapping[str, float]
    """The seconds by which each node's clock is ahead of the database's, by node ID."""
    secret_rotation_problem: str
    notices: Sequence[str]
    """The messages about slow drives, distant nodes and incomplete imports, which do not endanger data."""
    tier_problems: Sequence[str] = ()
    lost_objects_problem: str = ""
    database_problems: Sequence[str] = ()
    impairments: Sequence[Impairment] = ()
    just_stopped: Sequence[str] = ()
    """The IDs of the nodes that may be restarting."""
    bucket_problem: str = ""
    standby_problems: Sequence[str] = ()
    webhook_problems: Sequence[str] = ()
    start_problems: Sequence[str] = ()
    """The messages about what a starting node has paused or skipped."""
    sign_in_problems: Sequence[str] = ()
    regions: Sequence[RegionStatus] = ()
    """All regions, including this one. The other fields describe only this one."""

    @property
    def stores(self) -> Mapping[str, Sequence[int]]:
        """The numbers of the stores that are `full`, `away`, `leaving` or `read-only`, by condition."""
        found: dict[str, list[int]] = {"full": [], "away": [], "leaving": [], "read-only": []}
        for store in self.repair.stores:
            if (state := store_condition(store)) in found:
                found[state].append(store.number)
        return found

    @property
    def troubles(self) -> list[str]:
        """The messages that describe the cluster's problems. A drain or rebalance is not a problem."""
        reached = self.cluster_database.reached if self.cluster_database is not None else ()
        found = [_member_problem(node, reached, self.just_stopped) for node in self.nodes]
        reported = {
            store.number for node, trouble in zip(self.nodes, found, strict=True) if trouble for store in node.stores
        }
        # The description of the redundancy below includes the unreadable objects.
        known = self.repair.unreadable_issue if self.redundancy.short.unreadable else None
        concerns = [concern for concern in self.repair.concerns if concern.away not in reported and concern != known]
        found += [f"{each.text} {each.advice}" if _needs_advice(each) else each.text for each in concerns]
        if self.database is not None:
            found += self.database.problems
        if self.cluster_database is not None:
            found += self.cluster_database.problems
        found += [*self.database_problems, *self.striping.problems, *self.tier_problems, self.lost_objects_problem]
        found += [self.bucket_problem, self.secret_rotation_problem, *self.webhook_problems, *self.start_problems]
        found += [*self.standby_problems, *self.sign_in_problems, *region_status.problems_elsewhere(self.regions)]
        measured = [node for node in self.nodes if node.row.node_id in self.clock_offsets]
        found.append(clock_skew.problem({node.label: self.clock_offsets[node.row.node_id] for node in measured}))
        if shards := self.healing.short.shards:
            found.append(f"{shards:,} {'shard is' if shards == 1 else 'shards are'} missing, corrupt or unreachable.")
        active_nodes = sum(node.state == NodeState.ACTIVE for node in self.nodes)
        if (count := self.healing.concentrated) and active_nodes >= SMALLEST_CLUSTER:
            found.append(
                f"{count:,} {'object or part has' if count == 1 else 'objects or parts have'} too many shards on one "
                "node to survive its loss. Keep all nodes running until rebalancing has spread the shards."
            )
        if text := str(self.redundancy):
            found.append(f"{text}.")
        return [*(str(each) for each in self.impairments if not each.is_accepted), *filter(None, found)]


def _needs_advice(concern: HealthIssue) -> bool:
    return concern.away is not None or concern.advice == stuck_removals.ADVICE


def store_condition(store: StoreStatus) -> str:
    """Return a store's abnormal condition (`full`, `away`, `leaving` or `read-only`), or "" if it has none."""
    if store.state != StoreState.ACTIVE:
        return store.state
    if store.read_only or store.lost is not None:
        return "read-only"
    return "full" if store.is_full else ""


def nodes(region: str | None = None) -> list[NodeStatus]:
    """Return the status of the nodes in one region or all regions, including removed nodes."""
    local_region = get_deployment().regional.region
    rows = Node.objects.select_related("region", "cell").order_by("region__name", "hostname", "node_id")
    if region is not None:
        rows = rows.filter(region__name=region)
    view, count = get_deployment().members(), shard_counts.last()
    states = None
    if view is not None:
        states = {member.node_id: member.state for member in view.members} | dict.fromkeys(view.apart, "apart")
    return [
        _node(row, states, count) if row.region.name == local_region else _node(row, None, None)
        for row in rows.prefetch_related("stores")
    ]


def node(row: Node) -> NodeStatus:
    return next(each for each in nodes(row.region.name) if each.row.pk == row.pk)


def _node(row: Node, states: Mapping[str, str] | None, count: ShardCount | None) -> NodeStatus:
    stores = sorted(row.stores.all(), key=lambda store: store.number)
    if row.state == NodeState.ACTIVE:
        stores = [store for store in stores if store.state != StoreState.REMOVED]
    held = count.on([store.number for store in stores]) if count is not None else None
    member = "" if states is None else states.get(row.node_id, "unknown")
    return NodeStatus(row, member, stores, total_capacity(each for each in stores if recorded_loss(each) is None), held)


def status() -> ClusterStatus:
    """Return the cluster status for this node's region. Raises django.db.Error if a database is unavailable."""
    region = get_deployment().regional.region
    repair = repair_status.status(region)
    found = [node for node in nodes(region) if node.state != "removed" or node.member in ("alive", "suspect")]
    lost, count = [store.number for store in repair.away], repair.count
    stripes = striping.describe(region, count)
    healing = _healing(repair, count)
    impairments, just_stopped = current_impairments(), _just_stopped()
    regions = region_status.describe_all()
    return ClusterStatus(
        found,
        total_capacity(usable_stores(store for node in found for store in node.stores)),
        healing,
        repair,
        repair.redundancy,
        get_deployment().database(),
        _without_removal_of_running(get_deployment().cluster_database(), found, just_stopped),
        stripes,
        protection(stripes.policy, lost, count),
        clock_skew.offsets(),
        secret_rotation.problem(),
        [
            *drive_performance.slow_notices(region),
            *import_records.notices(),
            *standby_status.notices(),
            *unconfirmed_people.notices(),
            *destination_health.problems(),
            *region_status.notices_elsewhere(regions),
            *(str(each) for each in impairments if each.is_accepted),
        ],
        tiers.problems(),
        lost_objects.problem(),
        database_health.measure().problems,
        impairments,
        just_stopped,
        bucket_problem=regional_states.problem(region)
        or unclaimed_buckets.problem(region)
        or confinement.problem(region),
        standby_problems=list(standby_status.problems(region)),
        webhook_problems=webhooks.problems(),
        sign_in_problems=unconfirmed_people.problems(),
        start_problems=[copy_pause.problem(region), *skipped_settings.problems()],
        regions=regions,
    )


def _just_stopped() -> list[str]:
    members = () if (view := get_deployment().members()) is None else view.members
    return [each.node_id for each in members if each.state == "left" and time.time() - each.since < _RESTART_SECONDS]


def current_impairments() -> Sequence[Impairment]:
    """Return the impaired machines and links of this node's region."""
    view = get_deployment().members()
    return () if view is None else view.impairments


def _healing(repair: RepairStatus, count: ShardCount | None) -> HealingProgress:
    leaving = [store.number for store in repair.stores if store.state == StoreState.LEAVING]
    moving, rebalance_seconds = _rebalancing(repair, count)
    waiting, on_lost = repair.waiting, repair.on_lost
    on_leaving = count.on(leaving) if count is not None else ShardTotal()
    shards = (_missing_amount(waiting) + on_lost + on_leaving).shards
    return HealingProgress(
        pause=repair.pause,
        concentrated=count.concentrated if count is not None else 0,
        waiting=waiting,
        lost=on_lost,
        leaving=on_leaving,
        rebalancing=moving,
        done=repair_totals.last(),
        left_seconds=None if repair.unreadable else _left_seconds(shards, repair.repairs_per_second, rebalance_seconds),
    )


def _missing_amount(waiting: Mapping[RepairReason, ShardTotal]) -> ShardTotal:
    return sum((amount for reason, amount in waiting.items() if reason != RepairReason.MOVED), ShardTotal())


def _left_seconds(shards: int, per_second: float | None, rebalance_seconds: float | None) -> float | None:
    """Estimate the remaining healing time, assuming one shard per repair and a concurrent rebalance."""
    if (shards and not per_second) or rebalance_seconds is None:
        return None
    return max(shards / per_second if per_second else 0.0, rebalance_seconds)


def _rebalancing(repair: RepairStatus, count: ShardCount | None) -> tuple[ShardTotal, float | None]:
    """Estimate the data and seconds remaining in the current rebalance from its progress so far."""
    scan, total = repair.rebalance, count.all if count is not None else ShardTotal()
    if scan.began is None or scan.state not in ("running", "waiting") or not total.shards:
        return ShardTotal(), 0.0
    share = scan.share if scan.count("blobs") else min(1.0, scan.count("shards") / total.shards)
    if not share:
        return ShardTotal(), None
    shards = round(scan.count("moved") * (1 - share) / share)
    seconds = (datetime.now(scan.began.tzinfo) - scan.began).total_seconds() * (1 - share) / share
    return ShardTotal(shards, round(shards * total.bytes / total.shards)), seconds


def still_running_message(name: str) -> str:
    return f"The node {name} was removed and still runs: stop it."


def _without_removal_of_running(
    database: ClusterDatabase | None, found: Sequence[NodeStatus], just_stopped: Sequence[str]
) -> ClusterDatabase | None:
    """Correct the advice of the database agent, which does not know that gossip still reaches a node."""
    if database is None or not (problems := database.problems):
        return database
    running = [name_of(node.row) for node in found if node.member in ("alive", "apart")]
    stopped = [name_of(node.row) for node in found if node.row.node_id in just_stopped]
    problems = without_removal_advice(problems, stopped, "Start it, unless it is restarting.")
    return replace(database, problems=without_removal_advice(problems, running))


def without_removal_advice(
    problems: Sequence[str], names: Sequence[str], advice: str = "The node runs, so check its log and its firewall."
) -> Sequence[str]:
    """Replace the advice to remove any of the named nodes."""
    for name in names:
        removal = f"Start it, or run `anvil cluster remove {name}` if it is lost."
        problems = [text.replace(removal, advice) for text in problems]
    return problems


def _member_problem(node: NodeStatus, reached: Sequence[str], just_stopped: Sequence[str]) -> str:
    if node.state == "removed":
        return still_running_message(node.label)
    if node.member in ("", "alive") or node.state == "drained":
        return ""
    label = node.label  # It takes a query.
    if node.member == "suspect":
        return f"The node {label} does not answer."
    if node.member == "apart":
        where = " or ".join(node.row.cluster_addresses)
        return (
            f"The node {label} is running but unreachable from this one at {where}: allow UDP and TCP in both "
            "directions, and give both the same CLUSTER_SECRET."
        )
    if reached and name_of(node.row) in reached:
        return (
            f"The node {label} does not answer, but its database agent runs: check its log, its CPU load and the "
            "network."
        )
    if node.row.node_id in just_stopped:
        return f"The node {label} was stopped: start it, unless it is restarting."
    reason = "has not been seen" if node.member == "unknown" else "was stopped" if node.member == "left" else "is dead"
    return f"The node {label} {reason}: start it, or drain and remove it."
