"""Implements one node's membership protocol as a polled state machine.

The driver calls `receive_datagram` and `handle_timer`. After every call it must collect the output, which otherwise
accumulates, from `datagrams_to_send`, `next_exchange` and `next_event`. `get_timer` returns the next deadline. `now` is
in seconds on a monotonic clock, and the clocks of different nodes need not agree. The transport must authenticate the
sender of each datagram.
"""

from __future__ import annotations

from collections import deque

from gossip.core.codec import (
    BROADCAST_ID_BYTES,
    MAX_PAYLOAD_BYTES,
    pack_state,
    pack_update,
    unpack_datagram,
    unpack_state,
)
from gossip.core.config import SwimConfig
from gossip.core.events import GossipEvent
from gossip.core.local_health import LocalHealth
from gossip.core.member_state import MembershipState
from gossip.core.members import Member, MemberTable
from gossip.core.messages import (
    NODE_ID_BYTES,
    Ack,
    Broadcast,
    Gossip,
    MemberState,
    MemberStatus,
    Nack,
    NodeId,
    Ping,
    PingRequest,
)
from gossip.core.metadata import MemberMetadata
from gossip.core.outbox import DatagramOutbox
from gossip.core.prober import Prober
from gossip.core.random_source import RandomSource
from gossip.core.timers import Timers


class Swim:
    """The SWIM state of a node. It starts alone and joins by exchanging `state` with any member."""

    def __init__(
        self, node: NodeId, metadata: MemberMetadata, rng: RandomSource, now: float, config: SwimConfig | None = None
    ) -> None:
        if len(node) != NODE_ID_BYTES:
            raise ValueError(f"a node id has {NODE_ID_BYTES} bytes; {node.hex()} has {len(node)}")
        self._config = config or SwimConfig()
        self._rng = rng
        self._timers = Timers()
        self._local_health = LocalHealth()
        self._members = MemberTable(node)
        self._outbox = DatagramOutbox(self._config, node, self._members)
        me = Member(node, metadata, MemberStatus.ALIVE, 0, now)
        self._membership = MembershipState(
            me,
            config=self._config,
            members=self._members,
            updates=self._outbox.broadcasts,
            timers=self._timers,
            awareness=self._local_health,
        )
        self._prober = Prober(
            self._config,
            members=self._members,
            outbox=self._outbox,
            timers=self._timers,
            awareness=self._local_health,
            rng=rng,
            failed=self._membership.accuse,
        )
        self._exchanges: deque[NodeId] = deque(maxlen=3)
        """The pending exchange partners.

        There is room for one per kind of exchange, since any request is as useful as another.
        """
        self._next_introduction = now
        self._gossip_scheduled = False
        self._membership.announce_self(MemberStatus.ALIVE, metadata, now)
        self._timers.at(now + rng.random() * self._config.period_seconds, self._prober.start_period)
        self._timers.at(now + rng.random() * self._config.exchange_seconds, self._exchange)
        self._timers.at(now + rng.random() * self._config.reconnect_seconds, self._reconnect)

    # --- What comes in ------------------------------------------------------------------------------------------------

    def receive_datagram(self, data: bytes, sender: NodeId, now: float) -> None:
        """Process a datagram. Raises `MalformedGossipError` without changing any state."""
        message, updates = unpack_datagram(data)
        corrections = {
            correction: None for each in updates if (correction := self._membership.receive_message(each, now))
        }
        match message:
            case Ping(number):
                self._outbox.send(sender, Ack(number))
            case Ack(number):
                self._prober.on_ack(number, sender, now)
            case Nack(number):
                self._prober.on_nack(number, sender)
            case PingRequest():
                self._prober.relay(message, sender, now)
        for correction in corrections:
            self._outbox.send(sender, Gossip(), correction)
        if self._members.get(sender) is None:
            self._introduce(sender, now)
        self._schedule_gossip(now)

    def receive_state(self, data: bytes, sender: NodeId, now: float) -> None:
        """Merge the state received in an exchange. Raises `MalformedGossipError` without changing any state."""
        entries = unpack_state(data)
        for entry in entries:
            self._membership.learn(entry, sender, now)
        self._schedule_gossip(now)

    def handle_timer(self, now: float) -> None:
        """Run the timers that are due. Call this at the time that `get_timer()` returns; earlier calls do nothing."""
        due = self._timers.next_due()
        if due is not None and now - due > self._config.max_stall_seconds:
            self._prober.discard_probes()
            self._membership.postpone(now - due)
            self._local_health.degrade()
        self._timers.run(now)
        self._schedule_gossip(now)

    # --- What the node wants ------------------------------------------------------------------------------------------

    def set_metadata(self, metadata: MemberMetadata, now: float) -> None:
        """Publish changed metadata to all members. Callers should round values that change constantly."""
        if metadata != self._membership.me.metadata and self._membership.me.status is MemberStatus.ALIVE:
            self._membership.announce_self(MemberStatus.ALIVE, metadata, now)
            self._schedule_gossip(now)

    def broadcast(self, payload: bytes, now: float) -> None:
        """Send a payload to all other members. Delivery is best effort, usually once and within a second."""
        if len(payload) > MAX_PAYLOAD_BYTES:
            raise ValueError(f"a broadcast of {len(payload)} bytes; at most {MAX_PAYLOAD_BYTES} fit beside other news")
        identity = self._rng.getrandbits(8 * BROADCAST_ID_BYTES).to_bytes(BROADCAST_ID_BYTES, "big")
        self._membership.record_broadcast(identity)
        self._outbox.broadcasts.put(identity, pack_update(Broadcast(identity, payload)))
        self._schedule_gossip(now)

    def leave(self, now: float) -> None:
        """Announce that this node is leaving.

        The driver should continue while `pending_updates` is nonzero, for at most a second, and then stop.
        """
        self._prober.stop()
        self._membership.announce_self(MemberStatus.LEFT, self._membership.me.metadata, now)
        self._gossip(now)

    # --- What comes out -----------------------------------------------------------------------------------------------

    def datagrams_to_send(self) -> list[tuple[NodeId, bytes]]:
        """Dequeue the outgoing datagrams as (recipient, data) pairs, to be sent once without retransmission.

        Each has at most `MAX_DATAGRAM_BYTES`. The recipient is either one of `members`, whose metadata has its
        addresses, or the sender of a datagram that just arrived.
        """
        return self._outbox.drain()

    def get_timer(self) -> float | None:
        return self._timers.next_due()

    def next_event(self) -> GossipEvent | None:
        return self._membership.events.popleft() if self._membership.events else None

    def next_exchange(self) -> NodeId | None:
        """Return the next node with which to exchange state over a reliable stream, or None.

        The node is one of `members`, or a recent sender that is not a member yet. It may be unreachable, in which case
        the exchange is skipped.
        """
        return self._exchanges.popleft() if self._exchanges else None

    def state(self, now: float) -> bytes:
        """Return the encoded state to send in an exchange. The responder merges the initiator's state first."""
        known = (*self._members, self._membership.me)
        return pack_state(
            MemberState(
                member.id,
                member.status,
                member.incarnation,
                min(int(now - member.since), 0xFFFFFFFF) if member.status.gone else 0,
                member.metadata,
            )
            for member in known
        )

    @property
    def me(self) -> Member:
        return self._membership.me

    @property
    def members(self) -> tuple[Member, ...]:
        """All other known members, including those that left or died."""
        return tuple(self._members)

    @property
    def health_score(self) -> int:
        """The local health score. 0 is healthy, and higher values indicate poor connectivity or stalls."""
        return self._local_health.score

    @property
    def pending_updates(self) -> int:
        """The number of updates that are still being retransmitted, at most `SwimConfig.max_news`."""
        return len(self._outbox.broadcasts)

    # --- Gossip and anti-entropy --------------------------------------------------------------------------------------

    def _schedule_gossip(self, now: float) -> None:
        if not self._gossip_scheduled and self.pending_updates and self._members.present:
            self._gossip_scheduled = True
            self._timers.at(now + self._rng.random() * self._config.gossip_seconds, self._gossip_round)

    def _gossip_round(self, now: float) -> None:
        self._gossip_scheduled = False
        self._gossip(now)
        if self.pending_updates and self._members.present:
            self._gossip_scheduled = True
            self._timers.at(now + self._config.gossip_seconds, self._gossip_round)

    def _gossip(self, now: float) -> None:
        for node in self._members.drawn(self._rng, self._config.fanout):
            if self.pending_updates:
                self._outbox.send(node, Gossip())

    def _introduce(self, sender: NodeId, now: float) -> None:
        """Request a state exchange with an unknown sender, at most once per period.

        Its announcement may have stopped circulating before it reached this node, for example when several nodes join
        at once.
        """
        if now >= self._next_introduction:
            self._next_introduction = now + self._config.period_seconds
            self._exchanges.append(sender)

    def _exchange(self, now: float) -> None:
        self._members.prune_departed(now - self._config.forget_seconds)
        self._exchanges.extend(self._members.drawn(self._rng, 1))
        self._timers.at(now + self._config.exchange_seconds, self._exchange)

    def _reconnect(self, now: float) -> None:
        """Randomly try to reach a dead member.

        The probability falls with the number of present members, so the cluster makes about one attempt per dead member
        and interval.
        """
        dead = [member.id for member in self._members if member.status is MemberStatus.DEAD]
        if dead and self._rng.random() * self._members.cluster_size < len(dead):
            self._exchanges.extend(self._rng.sample(dead, 1))
        self._timers.at(now + self._config.reconnect_seconds, self._reconnect)
