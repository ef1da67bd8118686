"""Detects failed members with direct and indirect pings.

In each period, a node probes its successors on the ring and one more member, taken from a shuffled list of all members.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field

from gossip.core.config import MAX_MEMBERS, SwimConfig
from gossip.core.local_health import LocalHealth, has_enough_nacks
from gossip.core.members import MemberTable
from gossip.core.messages import Ack, Nack, NodeId, Ping, PingRequest
from gossip.core.outbox import DatagramOutbox
from gossip.core.random_source import RandomSource
from gossip.core.timers import Timers

MAX_RELAYS = 512
"""The maximum number of concurrent pings on behalf of other members. Further requests are ignored."""

MAX_ROUND_TRIP_SECONDS = 2.0
"""The longest plausible round-trip time. A slower response was delayed by something other than distance."""
MAX_LATE_PROBES = 64
"""The maximum number of failed probes retained so that late responses can still yield a round-trip time."""

_INDIRECT_TRIES = (3, 4)
_SEQUENCE_MODULUS = 1 << 32


@dataclass(slots=True)
class _Probe:
    target: NodeId
    began: float
    tries: int = 0
    helpers: list[NodeId] = field(default_factory=list)
    nacks: int = 0


@dataclass(frozen=True, slots=True)
class _Relay:
    """An indirect ping on behalf of `requester`, whose request had the sequence number `number`."""

    target: NodeId
    requester: NodeId
    number: int


class Prober:
    def __init__(
        self,
        config: SwimConfig,
        *,
        members: MemberTable,
        outbox: DatagramOutbox,
        timers: Timers,
        awareness: LocalHealth,
        rng: RandomSource,
        failed: Callable[[NodeId, float], None],
    ) -> None:
        self._config = config
        self._members = members
        self._outbox = outbox
        self._timers = timers
        self._local_health = awareness
        self._rng = rng
        self._on_failure = failed
        self._number = 0
        self._probes: dict[int, _Probe] = {}
        self._relays: dict[int, _Relay] = {}
        self._late: dict[int, _Probe] = {}
        self._round_trips: dict[NodeId, float] = {}
        """The round-trip times in seconds of members for which `tries` times `try_seconds` may be too short."""
        self._round: list[NodeId] = []
        self._stopped = False

    def start_period(self, now: float) -> None:
        """Schedule this period's probes at even intervals, and schedule the next period."""
        if self._stopped:
            return
        targets = self._members.watched(self._config.watchers)
        random_target = self._next_random_target()
        if random_target is not None and random_target not in targets:
            targets.append(random_target)
        for index, target in enumerate(targets):
            self._timers.at(now + index * self._config.period_seconds / len(targets), self._probe, target)
        self._timers.at(now + self._config.period_seconds, self.start_period)

    def stop(self) -> None:
        """Stop probing. The node still sends indirect pings for other members."""
        self._stopped = True
        self._probes.clear()

    def discard_probes(self) -> None:
        """Discard the running probes without failing them, since responses may have arrived during a stall."""
        self._probes.clear()

    def on_ack(self, number: int, sender: NodeId, now: float) -> None:
        probe = self._probes.get(number) or self._late.pop(number, None)
        if probe is not None and sender == probe.target:
            self._measure(sender, now - probe.began)
        probe = self._probes.get(number)
        if probe is not None and (sender == probe.target or sender in probe.helpers):
            del self._probes[number]
            self._local_health.better()
        relay = self._relays.get(number)
        if relay is not None and sender == relay.target:
            del self._relays[number]
            self._outbox.send(relay.requester, Ack(relay.number))

    def on_nack(self, number: int, sender: NodeId) -> None:
        probe = self._probes.get(number)
        if probe is not None and sender in probe.helpers and probe.nacks < len(probe.helpers):
            probe.nacks += 1

    def relay(self, request: PingRequest, requester: NodeId, now: float) -> None:
        is_known = self._members.get(request.target) is not None
        if is_known and request.target != requester and len(self._relays) < MAX_RELAYS:
            number = self._next_number()
            self._relays[number] = _Relay(request.target, requester, request.number)
            self._ping_indirect(now, number, 1)

    def _probe(self, now: float, target: NodeId) -> None:
        known = self._members.get(target)
        is_probed = any(probe.target == target for probe in self._probes.values())
        if known is not None and not known.status.gone and not is_probed and not self._stopped:
            number = self._next_number()
            self._probes[number] = _Probe(target, now)
            self._attempt(now, number)

    def _attempt(self, now: float, number: int) -> None:
        probe = self._probes.get(number)
        if probe is None:
            return
        deadline = probe.began + 2 * self._round_trips.get(probe.target, 0.0)
        if probe.tries == self._config.tries and deadline > now:
            probe.tries += 1
            self._timers.at(deadline, self._attempt, number)
            return
        if probe.tries >= self._config.tries:
            del self._probes[number]
            self._late[number] = probe
            if len(self._late) > MAX_LATE_PROBES:
                del self._late[next(iter(self._late))]
            if not has_enough_nacks(len(probe.helpers), probe.nacks):
                self._local_health.degrade()
            self._on_failure(probe.target, now)
            return
        probe.tries += 1
        self._outbox.send(probe.target, Ping(number))
        if probe.tries in _INDIRECT_TRIES:
            for helper in self._members.drawn(self._rng, self._config.helpers, probe.target):
                if helper not in probe.helpers:
                    probe.helpers.append(helper)
                    self._outbox.send(helper, PingRequest(number, probe.target))
        self._timers.at(now + self._config.try_seconds * self._local_health.patience, self._attempt, number)

    def _measure(self, target: NodeId, seconds: float) -> None:
        """Update the round-trip estimate of a member.

        Lost pings inflate samples, so the shortest recent one is used. Nothing is stored for members that respond
        before the second ping, as most do.
        """
        known = min(seconds, 1.25 * self._round_trips.pop(target, seconds))
        if self._config.try_seconds < known <= MAX_ROUND_TRIP_SECONDS:
            self._round_trips[target] = known
        if len(self._round_trips) > MAX_MEMBERS:
            del self._round_trips[next(iter(self._round_trips))]

    def _ping_indirect(self, now: float, number: int, tries: int) -> None:
        relay = self._relays.get(number)
        if relay is None:
            return
        if tries > 2:
            # Send the nack before the requester's probe ends, two or three tries after its request.
            del self._relays[number]
            self._outbox.send(relay.requester, Nack(relay.number))
        else:
            self._outbox.send(relay.target, Ping(number))
            self._timers.at(now + self._config.try_seconds * 0.75, self._ping_indirect, number, tries + 1)

    def _next_random_target(self) -> NodeId | None:
        if not self._round:
            self._round = list(self._members.present)
            self._rng.shuffle(self._round)
        return self._round.pop() if self._round else None

    def _next_number(self) -> int:
        self._number = (self._number + 1) % _SEQUENCE_MODULUS
        return self._number
