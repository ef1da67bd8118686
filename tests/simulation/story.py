"""The life of one simulated cluster: it forms, loses members, is torn and paused, and must agree again.

What happens to whom is drawn from the seed.
"""

from __future__ import annotations

from dataclasses import dataclass

from gossip.core.config import SwimConfig
from gossip.core.messages import MemberStatus
from tests.simulation.checkers import (
    DEAD_SECONDS,
    SUSPECTED_SECONDS,
    Violation,
    Watcher,
    disagreement,
    require_believed,
    require_no_false_death,
    require_no_island,
)
from tests.simulation.links import Weather
from tests.simulation.world import SimulatedNode, World

FORMED_SECONDS = 10.0
QUIET_SECONDS = 5.0
BROADCAST_SECONDS = 1.0
TORN_SECONDS = 12.0
AGREED_SECONDS = 90.0
"""Three exchanges of states with random members."""


@dataclass(frozen=True, slots=True)
class Outcome:
    datagrams: int
    """Sent by all, from the first to the last moment."""
    datagrams_per_second: float
    """Sent by one node, while nothing happens to anybody."""
    bytes_per_second: float
    missed_broadcasts: int
    """Nodes that had not heard of it a second later."""
    false_suspicions: int
    false_deaths: int
    agreed_after_seconds: float
    """After the last fault was mended."""


class Story:
    def __init__(self, seed: int, size: int, loss: float, config: SwimConfig | None = None) -> None:
        self.world = World(seed, size, Weather(loss=loss), config)
        self.watcher = Watcher(self.world)
        self.left: list[SimulatedNode] = []
        self._chance = self.world.chance

    def tell(self) -> Outcome:
        """Raises `Violation`."""
        self._form()
        rates = self._measure()
        missed = self._broadcast()
        self._lose_members()
        self._tear()
        agreed = self._agree()
        return Outcome(
            sum(node.sent for node in self.world.nodes),
            *rates,
            missed_broadcasts=missed,
            false_suspicions=self.watcher.false_suspicions,
            false_deaths=self.watcher.false_deaths,
            agreed_after_seconds=agreed,
        )

    def _form(self) -> None:
        for node in self.world.nodes:
            self.world.after(self._chance.uniform(0, 2), self.world.start, node)
        self.world.run(FORMED_SECONDS)
        require_no_island(self.world)

    def _measure(self) -> tuple[float, float]:
        nodes = self.world.nodes
        before = sum(node.sent for node in nodes), sum(node.sent_bytes for node in nodes)
        self.world.run(self.world.now + QUIET_SECONDS)
        node_seconds = QUIET_SECONDS * len(nodes)
        sent, sent_bytes = sum(node.sent for node in nodes), sum(node.sent_bytes for node in nodes)
        return (sent - before[0]) / node_seconds, (sent_bytes - before[1]) / node_seconds

    def _broadcast(self) -> int:
        """Nobody hears it twice; who does not hear it at all, chance has left out."""
        world = self.world
        caller = self._chance.choice(world.running)
        world.broadcast(caller, b"bucket 7 changed")
        world.run(world.now + BROADCAST_SECONDS)
        told = self.watcher.told
        if len(set(told)) < len(told) or caller.index in told:
            raise Violation(f"{world.now:.3f} s: a broadcast of node {caller.index} was told to {sorted(told)}")
        return len(world.running) - 1 - len(told)

    def _lose_members(self) -> None:
        """One or a few at the same moment, and one that says goodbye."""
        world, running = self.world, self.world.running
        count = self._chance.randint(1, max(1, min(3, len(running) // 3)))
        *crashed, leaver = self._chance.sample(running, min(count + 1, len(running) - 1))
        world.run(world.now + self._chance.random())
        started = world.now
        for node in crashed:
            world.crash(node)
        world.run(started + SUSPECTED_SECONDS)
        require_believed(world, crashed, MemberStatus.SUSPECT)
        if len(running) > 3:
            self.left.append(leaver)
            self.watcher.has_left(leaver)
            world.leave(leaver)
        world.run(started + DEAD_SECONDS)
        require_believed(world, crashed, MemberStatus.DEAD)
        require_no_false_death(world, self.watcher)

    def _tear(self) -> None:
        """Two parts that do not hear each other, or one that is not heard; one that stands still; one that restarts."""
        world = self.world
        everybody = range(len(world.nodes))
        part = set(self._chance.sample(everybody, self._chance.randint(1, len(everybody) // 2)))
        one_way = self._chance.random() < 0.5
        world.links.cut = {
            (source, target)
            for source in everybody
            for target in everybody
            if (source in part) > (target in part) or (not one_way and (source in part) < (target in part))
        }
        world.stand_still(self._chance.choice(world.running), self._chance.uniform(1, TORN_SECONDS))
        gone = [node for node in world.nodes if node.swim is None and node not in self.left]
        self._restart(self._chance.choice(gone))
        world.run(world.now + TORN_SECONDS / 2)
        crashed = self._chance.choice(world.running)
        world.crash(crashed)
        self._restart(crashed)
        world.run(world.now + TORN_SECONDS / 2)
        world.links.cut = set()

    def _restart(self, node: SimulatedNode) -> None:
        self.watcher.has_started(node)
        self.world.start(node)

    def _agree(self) -> float:
        started = self.world.now
        while wrong := disagreement(self.world, self.left):
            if self.world.now - started > AGREED_SECONDS:
                raise Violation(f"{self.world.now:.3f} s: {AGREED_SECONDS:.0f} s after all was mended {wrong}")
            self.world.run(self.world.now + 1)
        return self.world.now - started
