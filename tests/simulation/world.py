"""A cluster of membership cores in virtual time: one heap, no sockets, no threads, and one seed for all that is chance.

Does for each core what a node's agent does: delivers, keeps its timer, opens the streams it asks for, tries to join
until it has joined. Must not know: what is right; `tests.simulation.checkers` does.
"""

from __future__ import annotations

import heapq
import random
from collections.abc import Callable
from typing import Any

from gossip.core.codec import MAX_DATAGRAM_BYTES
from gossip.core.config import SwimConfig
from gossip.core.events import GossipEvent
from gossip.core.metadata import MemberMetadata
from gossip.core.swim import Swim
from tests.simulation.links import Links, Weather

JOIN_RETRY_SECONDS = 1.0
SOCKET_DATAGRAMS = 512
"""What waits for a node that stands still; more are lost, as in a socket's buffer."""


class SimulatedNode:
    """A host. Its process (`swim`) may be gone, or stand still."""

    def __init__(self, index: int, chance: random.Random) -> None:
        self.index = index
        self.id = chance.randbytes(16)
        self.clock_rate = 1 + chance.uniform(-0.01, 0.01)
        self.clock_offset = chance.uniform(0, 1e6)
        self.swim: Swim | None = None
        self.stands_still = False
        self.missed: list[Callable[[], None]] = []
        self.wakes_at = float("inf")
        self.sent = 0
        self.sent_bytes = 0

    def clock(self, now: float) -> float:
        return self.clock_offset + now * self.clock_rate

    def time_of(self, clock: float) -> float:
        return (clock - self.clock_offset) / self.clock_rate


class World:
    def __init__(self, seed: int, size: int, weather: Weather, config: SwimConfig | None = None) -> None:
        self.chance = random.Random(f"{seed}/{size}")
        self.links = Links(weather, self.chance)
        self.config = config or SwimConfig()
        self.nodes = [SimulatedNode(index, self.chance) for index in range(size)]
        self.by_id = {node.id: node for node in self.nodes}
        self.now = 0.0
        self.on_event: Callable[[SimulatedNode, GossipEvent], None] = lambda node, event: None
        self._heap: list[tuple[float, int, Callable[..., None], tuple[Any, ...]]] = []
        self._count = 0

    @property
    def running(self) -> list[SimulatedNode]:
        return [node for node in self.nodes if node.swim is not None]

    def after(self, seconds: float, call: Callable[..., None], *arguments: object) -> None:
        self._count += 1
        heapq.heappush(self._heap, (self.now + seconds, self._count, call, arguments))

    def run(self, until: float) -> None:
        heap = self._heap
        while heap and heap[0][0] <= until:
            self.now, _, call, arguments = heapq.heappop(heap)
            call(*arguments)
        self.now = until

    # --- What happens to nodes ----------------------------------------------------------------------------------------

    def start(self, node: SimulatedNode) -> None:
        """With nothing but its identity, as after a crash."""
        metadata = MemberMetadata(
            (f"/dns4/anvil{node.index}/udp/7443/quic-v1",), "eu", f"rack{node.index % 7}", "0.1.0"
        )
        chance = random.Random(self.chance.getrandbits(64))
        node.swim = Swim(node.id, metadata, chance, node.clock(self.now), self.config)
        node.stands_still = False
        node.wakes_at = float("inf")
        self._join(node, node.swim)
        self._serve(node)

    def crash(self, node: SimulatedNode) -> None:
        node.swim = None
        node.missed.clear()

    def broadcast(self, node: SimulatedNode, payload: bytes) -> None:
        assert node.swim is not None
        node.swim.broadcast(payload, node.clock(self.now))
        self._serve(node)

    def leave(self, node: SimulatedNode) -> None:
        assert node.swim is not None
        node.swim.leave(node.clock(self.now))
        self._serve(node)
        self.after(1.0, self.crash, node)

    def stand_still(self, node: SimulatedNode, seconds: float) -> None:
        node.stands_still = True
        self.after(seconds, self._go_on, node, node.swim)

    def _go_on(self, node: SimulatedNode, swim: Swim) -> None:
        if node.swim is swim:
            node.stands_still = False
            missed, node.missed = node.missed, []
            for call in missed:
                call()
            self._wake(node, node.wakes_at)

    # --- What an agent does -------------------------------------------------------------------------------------------

    def _join(self, node: SimulatedNode, swim: Swim) -> None:
        others = [other for other in self.running if other is not node]
        if node.swim is swim and others and not any(not member.status.gone for member in swim.members):
            self._exchange(node, self.chance.choice(others))
            self.after(JOIN_RETRY_SECONDS, self._join, node, swim)

    def _exchange(self, node: SimulatedNode, other: SimulatedNode) -> None:
        delay = self.links.stream_delay(node.index, other.index)
        if delay is not None and node.swim is not None:
            self.after(delay, self._answer_exchange, node, other, node.swim.state(node.clock(self.now)))

    def _answer_exchange(self, node: SimulatedNode, other: SimulatedNode, state: bytes) -> None:
        if other.swim is None or other.stands_still:
            return
        other.swim.receive_state(state, node.id, other.clock(self.now))
        delay = self.links.stream_delay(other.index, node.index)
        if delay is not None:
            self.after(delay, self._end_exchange, node, other, other.swim.state(other.clock(self.now)))
        self._serve(other)

    def _end_exchange(self, node: SimulatedNode, other: SimulatedNode, state: bytes) -> None:
        if node.swim is not None and not node.stands_still:
            node.swim.receive_state(state, other.id, node.clock(self.now))
            self._serve(node)

    def _deliver(self, node: SimulatedNode, data: bytes, sender: bytes) -> None:
        if node.swim is None:
            return
        if node.stands_still:
            if len(node.missed) < SOCKET_DATAGRAMS:
                node.missed.append(lambda: self._deliver(node, data, sender))
            return
        node.swim.receive_datagram(data, sender, node.clock(self.now))
        self._serve(node)

    def _wake(self, node: SimulatedNode, due: float) -> None:
        if due == node.wakes_at and node.swim is not None and not node.stands_still:
            node.wakes_at = float("inf")
            node.swim.handle_timer(node.clock(self.now))
            self._serve(node)

    def _serve(self, node: SimulatedNode) -> None:
        """Fetches all that a core wants after a call."""
        swim = node.swim
        assert swim is not None
        for target, data in swim.datagrams_to_send():
            assert len(data) <= MAX_DATAGRAM_BYTES, f"a datagram of {len(data)} bytes"
            node.sent += 1
            node.sent_bytes += len(data)
            other = self.by_id[target]
            for delay in self.links.delays(node.index, other.index):
                self.after(delay, self._deliver, other, data, node.id)
        while (event := swim.next_event()) is not None:
            self.on_event(node, event)
        while (peer := swim.next_exchange()) is not None:
            self._exchange(node, self.by_id[peer])
        clock = swim.get_timer()
        assert clock is not None
        # A microsecond late rather than a rounding error early.
        due = max(self.now, node.time_of(clock) + 1e-6)
        if due < node.wakes_at:
            node.wakes_at = due
            self._count += 1
            heapq.heappush(self._heap, (due, self._count, self._wake, (node, due)))
