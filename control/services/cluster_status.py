"""How the cluster stands: its nodes with their stores, what is healed and moved, and what is not as it should be.

Put together from the rows of nodes and stores, from what the node here hears of the others, and from `repair_status`.
Must not know: files, how members are found.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime

from control.deployment import installed
from control.embedded_database import EmbeddedDatabase
from control.models import Node, NodeState, Store
from control.services.repair import healing_tally, repair_status
from control.services.repair.healing_pause import Pause
from control.services.repair.healing_tally import Tally
from control.services.repair.redundancy import Redundancy, redundancy
from control.services.repair.repair_status import RepairStatus, StoreStatus
from control.services.topology import held_shards
from control.services.topology.held_shards import Count
from control.services.topology.room import Room, room_of
from dataplane.contracts import RepairReason, StoreState
from dataplane.metadata.redundancy import held_shards as counting
from dataplane.metadata.redundancy.held_shards import Amount


@dataclass(frozen=True, slots=True)
class NodeStatus:
    row: Node
    member: str
    """`alive`, `suspect` (it does not answer), `dead`, `left` (stopped in order), `apart` (it runs, and is not reached
    from here), `unknown` (nobody here has heard of it); "" for a node that runs alone, or is of another region."""
    stores: Sequence[Store]
    """Without those that were removed, unless it was drained."""
    room: Room
    held: Amount | None
    """On its stores, as counted last; None where that is not known."""

    @property
    def name(self) -> str:
        return self.row.hostname or self.row.node_id

    @property
    def state(self) -> str:
        """`active`, `draining`, `drained` (it may be removed), `removed`."""
        if self.row.state == NodeState.DRAINING and all(store.state == StoreState.REMOVED for store in self.stores):
            return "drained"
        return self.row.state


@dataclass(frozen=True, slots=True)
class Healing:
    """Of this region."""

    pause: Pause | None
    waiting: Mapping[RepairReason, Amount]
    """Shards by what was reported of them, without those on lost stores."""
    lost: Amount
    """On stores that cannot be reached, as counted last."""
    leaving: Amount
    """On stores that give theirs away."""
    rebalancing: Amount
    """Still to be moved onto stores that were added or weigh more now, as far as the pass can tell."""
    done: Tally
    left_seconds: float | None
    """Until nothing waits and nothing moves, at the rate of late; None where that is not known."""

    def shards(self, *reasons: RepairReason) -> int:
        return sum(self.waiting.get(reason, Amount()).shards for reason in reasons)

    @property
    def short(self) -> Amount:
        """What is lost, out of reach, or was never written: without what only moves."""
        return _short(self.waiting) + self.lost

    @property
    def left(self) -> Amount:
        return self.short + self.leaving + self.rebalancing


@dataclass(frozen=True, slots=True)
class ClusterStatus:
    nodes: Sequence[NodeStatus]
    """Of this region, without those that were removed and are gone."""
    room: Room
    """Of all stores that take shards."""
    healing: Healing
    repair: RepairStatus
    redundancy: Redundancy
    database: EmbeddedDatabase | None

    @property
    def stores(self) -> Mapping[str, Sequence[int]]:
        """The numbers of those that are `full`, `away`, `leaving` or `read-only`."""
        found: dict[str, list[int]] = {"full": [], "away": [], "leaving": [], "read-only": []}
        for store in self.repair.stores:
            if (state := unusual(store)) in found:
                found[state].append(store.number)
        return found

    @property
    def troubles(self) -> list[str]:
        """What keeps the cluster from being as it should be; a drain or a rebalance is none."""
        found = [_member_trouble(node) for node in self.nodes]
        said = {
            store.number for node, trouble in zip(self.nodes, found, strict=True) if trouble for store in node.stores
        }
        # Repairs that have been tried know of some of the unreadable objects only.
        known = self.repair.unreadable_concern if self.redundancy.short.unreadable else None
        concerns = [concern for concern in self.repair.concerns if concern.away not in said and concern != known]
        found += [each.text if each.away is None else f"{each.text} {each.advice}" for each in concerns]
        if self.database is not None:
            found += self.database.problems
        if self.healing.short.shards:
            found.append(f"{self.healing.short.shards:,} shards are missing, corrupt or unreachable.")
        if text := str(self.redundancy):
            found.append(f"{text}.")
        return [trouble for trouble in found if trouble]


def unusual(store: StoreStatus) -> str:
    """`full`, `away`, `leaving`, `read-only`, or "" for a store that works as it should."""
    if store.state != StoreState.ACTIVE:
        return store.state
    if store.read_only or store.lost is not None:
        return "read-only"
    return "full" if store.is_full else ""


def nodes(region: str | None = None) -> list[NodeStatus]:
    """Of one region, or of all; also those that were removed."""
    home = installed().regional.region
    rows = Node.objects.select_related("region", "cell").order_by("region__name", "hostname", "node_id")
    if region is not None:
        rows = rows.filter(region__name=region)
    view, count = installed().members(), held_shards.last()
    states = None
    if view is not None:
        states = {member.node_id: member.state for member in view.members} | dict.fromkeys(view.apart, "apart")
    return [
        _node(row, states, count) if row.region.name == home else _node(row, None, None)
        for row in rows.prefetch_related("stores")
    ]


def node(row: Node) -> NodeStatus:
    return next(each for each in nodes(row.region.name) if each.row.pk == row.pk)


def _node(row: Node, states: Mapping[str, str] | None, count: Count | None) -> NodeStatus:
    stores = sorted(row.stores.all(), key=lambda store: store.number)
    if row.state == NodeState.ACTIVE:
        stores = [store for store in stores if store.state != StoreState.REMOVED]
    held = count.on([store.number for store in stores]) if count is not None else None
    member = "" if states is None else states.get(row.node_id, "unknown")
    return NodeStatus(row, member, stores, room_of(stores), held)


def status() -> ClusterStatus:
    """Of the region of this node. Raises django.db.Error where a database does not answer."""
    region = installed().regional.region
    repair = repair_status.status(region)
    found = [node for node in nodes(region) if node.state != "removed" or node.member in ("alive", "suspect")]
    taking = [store for node in found for store in node.stores if store.state == StoreState.ACTIVE]
    lost, count = [store.number for store in repair.away], held_shards.last()
    healing = _healing(repair, count, lost)
    return ClusterStatus(found, room_of(taking), healing, repair, redundancy(lost, count), installed().database())


def _healing(repair: RepairStatus, count: Count | None, lost: Sequence[int]) -> Healing:
    leaving = [store.number for store in repair.stores if store.state == StoreState.LEAVING]
    moving, rebalance_seconds = _rebalancing(repair, count)
    waiting = counting.waiting(lost)
    on_leaving, on_lost = (count.on(numbers) if count is not None else Amount() for numbers in (leaving, lost))
    return Healing(
        pause=repair.pause,
        waiting=waiting,
        lost=on_lost,
        leaving=on_leaving,
        rebalancing=moving,
        done=healing_tally.last(),
        left_seconds=_left_seconds(
            (_short(waiting) + on_lost + on_leaving).shards, repair.repairs_per_second, rebalance_seconds
        ),
    )


def _short(waiting: Mapping[RepairReason, Amount]) -> Amount:
    return sum((amount for reason, amount in waiting.items() if reason != RepairReason.MOVED), Amount())


def _left_seconds(shards: int, per_second: float | None, rebalance_seconds: float | None) -> float | None:
    """Repairs mend one shard of a blob mostly, and go on beside the rebalance."""
    if (shards and not per_second) or rebalance_seconds is None:
        return None
    return max(shards / per_second if per_second else 0.0, rebalance_seconds)


def _rebalancing(repair: RepairStatus, count: Count | None) -> tuple[Amount, float | None]:
    """What the pass under way has yet to move, judged by what it has moved so far; and how long that takes."""
    one, everything = repair.rebalance, count.all if count is not None else Amount()
    if one.began is None or one.state not in ("running", "waiting") or not everything.shards:
        return Amount(), 0.0
    share = min(1.0, one.count("shards") / everything.shards)
    if not share:
        return Amount(), None
    shards = round(one.count("moved") * (1 - share) / share)
    seconds = (datetime.now(one.began.tzinfo) - one.began).total_seconds() * (1 - share) / share
    return Amount(shards, round(shards * everything.bytes / everything.shards)), seconds


def _member_trouble(node: NodeStatus) -> str:
    # Nodes on one machine share its name, and `cluster status` lists their ids.
    who = f"{node.row.hostname} ({node.row.node_id})" if node.row.hostname else node.row.node_id
    if node.state == "removed":
        return f"The node {who} was removed and still runs: stop it."
    if node.member in ("", "alive") or node.state == "drained":
        return ""
    if node.member == "suspect":
        return f"The node {who} does not answer."
    if node.member == "apart":
        where = " or ".join(node.row.cluster_addresses)
        return (
            f"The node {who} is running but unreachable from this one at {where}: allow UDP and TCP in both "
            "directions, and give both the same CLUSTER_SECRET."
        )
    how = "has not been seen" if node.member == "unknown" else "was stopped" if node.member == "left" else "is dead"
    return f"The node {who} {how}: start it, or drain and remove it."
