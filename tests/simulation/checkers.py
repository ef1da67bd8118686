"""What must hold in every simulated cluster, whatever the seed. Looks at events and tables; changes nothing."""

from __future__ import annotations

from collections.abc import Collection

from gossip.core.config import MAX_MEMBERS
from gossip.core.events import GossipEvent, MemberChanged
from gossip.core.messages import MemberStatus
from tests.simulation.world import SimulatedNode, World

SUSPECTED_SECONDS = 2.0
DEAD_SECONDS = 10.0


class Violation(AssertionError):
    """`str()` says who believed what, and when."""


class Watcher:
    """Sees every event of every node."""

    def __init__(self, world: World) -> None:
        self._world = world
        self._incarnations: dict[tuple[int, bytes], int] = {}
        self._left: set[bytes] = set()
        self.false_deaths = 0
        """Of members that lived: allowed where they were cut off or stood still, and counted."""
        self.false_suspicions = 0
        self.told: list[int] = []
        """Who received a broadcast."""
        world.on_event = self._see

    def has_left(self, node: SimulatedNode) -> None:
        self._left.add(node.id)

    def has_started(self, node: SimulatedNode) -> None:
        """Again, with an empty memory."""
        self._left.discard(node.id)
        for key in [key for key in self._incarnations if key[0] == id(node)]:
            del self._incarnations[key]

    def _see(self, observer: SimulatedNode, event: GossipEvent) -> None:
        if not isinstance(event, MemberChanged):
            self.told.append(observer.index)
            return
        member, key = event.member, (id(observer), event.member.id)
        if member.incarnation < self._incarnations.get(key, 0):
            raise Violation(self._tell(observer, f"went back to incarnation {member.incarnation} of", member.id))
        self._incarnations[key] = member.incarnation
        if member.status is MemberStatus.DEAD and member.id in self._left:
            raise Violation(self._tell(observer, "calls dead, though it left,", member.id))
        if self._world.by_id[member.id].swim is not None:
            self.false_deaths += member.status is MemberStatus.DEAD
            self.false_suspicions += member.status is MemberStatus.SUSPECT

    def _tell(self, observer: SimulatedNode, what: str, member: bytes) -> str:
        return f"{self._world.now:.3f} s: node {observer.index} {what} node {self._world.by_id[member].index}"


def require_no_island(world: World) -> None:
    """Once all have started, most know each; the last ones may still wait for an exchange of states."""
    for node in world.nodes:
        known_to = sum(
            any(member.id == node.id for member in other.swim.members) for other in world.running if other.swim
        )
        if 2 * known_to < len(world.nodes) - 1:
            raise Violation(f"{world.now:.3f} s: only {known_to} of {len(world.nodes)} nodes know node {node.index}")


def require_believed(world: World, crashed: Collection[SimulatedNode], least: MemberStatus) -> None:
    """All that run believe at least so badly of those that crashed."""
    for observer in world.running:
        assert observer.swim is not None
        assert observer.swim.pending_updates <= world.config.max_news
        believed = {member.id: member.status for member in observer.swim.members}
        for node in crashed:
            if node.id in believed and believed[node.id] < least:
                raise Violation(
                    f"{world.now:.3f} s: node {observer.index} believes that node {node.index}, which crashed, is "
                    f"{believed[node.id].name}, not yet {least.name}"
                )


def require_no_false_death(world: World, watcher: Watcher) -> None:
    """Until anybody is cut off or stands still; loss alone kills nobody."""
    if watcher.false_deaths:
        raise Violation(
            f"{world.now:.3f} s: {watcher.false_deaths} times a member that lived and heard was called dead"
        )


def disagreement(world: World, left: Collection[SimulatedNode]) -> str:
    """Who still believes something that is not so; "" where all know who runs, who died and who left."""
    truth = {node.id: MemberStatus.ALIVE if node.swim else MemberStatus.DEAD for node in world.nodes}
    truth |= {node.id: MemberStatus.LEFT for node in left}
    for observer in world.running:
        assert observer.swim is not None
        members = observer.swim.members
        assert len(members) < MAX_MEMBERS
        believed = {member.id: member.status for member in members}
        for node in world.nodes:
            status = believed.get(node.id)
            # Who started after another was gone need not have heard of it.
            forgotten = status is None and truth[node.id].gone
            if node is not observer and status is not truth[node.id] and not forgotten:
                name = "unknown" if status is None else status.name
                return f"node {observer.index} believes that node {node.index} is {name}; it is {truth[node.id].name}"
    return ""
