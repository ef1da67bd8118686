"""Applies gossip updates to this node's view of the other members.

The rules are those of SWIM. The higher incarnation wins, and then the worse status. A suspected member is declared dead
when its suspicion times out. A member refutes an accusation by raising its incarnation, which no other member may do.
"""

from __future__ import annotations

from collections import deque

from gossip.core.broadcast_queue import BroadcastQueue
from gossip.core.codec import MAX_INCARNATION, pack_update
from gossip.core.config import SwimConfig
from gossip.core.events import BroadcastReceived, GossipEvent, MemberChanged
from gossip.core.local_health import LocalHealth
from gossip.core.members import Member, MemberTable
from gossip.core.messages import Accusation, AliveUpdate, Broadcast, GossipUpdate, MemberState, MemberStatus, NodeId
from gossip.core.metadata import MemberMetadata
from gossip.core.suspicion import MAX_CONFIRMATIONS, Suspicion, suspicion_seconds
from gossip.core.timers import Timers

MAX_SEEN_BROADCASTS = 4096
"""The number of broadcast IDs retained for deduplication.

An ID must outlast its broadcast, which circulates for about a second.
"""


class MembershipState:
    def __init__(
        self,
        me: Member,
        *,
        config: SwimConfig,
        members: MemberTable,
        updates: BroadcastQueue,
        timers: Timers,
        awareness: LocalHealth,
    ) -> None:
        self._config = config
        self._members = members
        self._updates = updates
        self._timers = timers
        self._local_health = awareness
        self._suspicions: dict[NodeId, Suspicion] = {}
        self._seen_broadcasts: dict[bytes, None] = {}
        self._expiry_scheduled = False
        self.me = me
        self.events: deque[GossipEvent] = deque()

    def announce_self(
        self, status: MemberStatus, metadata: MemberMetadata, now: float, *, above: int | None = None
    ) -> None:
        """Announce this node's status and metadata.

        An ALIVE announcement raises the incarnation above both its current value and `above`, up to `MAX_INCARNATION`.
        """
        incarnation = min(max(self.me.incarnation, above or 0) + (status is MemberStatus.ALIVE), MAX_INCARNATION)
        self.me = Member(self.me.id, metadata, status, incarnation, now)
        self._updates.put(self.me.id, self.packed_self())

    def packed_self(self) -> bytes:
        me = self.me
        if me.status is MemberStatus.ALIVE:
            return pack_update(AliveUpdate(me.id, me.incarnation, me.metadata))
        return pack_update(Accusation(me.status, me.id, me.incarnation, me.id))

    def receive_message(self, update: GossipUpdate, now: float) -> bytes:
        """Apply an update. Return a packed correction for the sender if one is needed, or empty bytes."""
        match update:
            case AliveUpdate():
                if update.member == self.me.id:
                    return self._refute(update.incarnation, now, same=update.metadata == self.me.metadata)
                self._on_alive(update, now)
            case Accusation():
                if update.member == self.me.id:
                    return self._refute(update.incarnation, now, same=False)
                return self._on_accusation(update, now)
            case Broadcast():
                self._on_broadcast(update)
        return b""

    def accuse(self, node: NodeId, now: float) -> None:
        """Suspect a member after this node's own probe of it has failed."""
        known = self._members.get(node)
        if known is not None:
            self._on_accusation(Accusation(MemberStatus.SUSPECT, node, known.incarnation, self.me.id), now)

    def learn(self, entry: MemberState, sender: NodeId, now: float) -> None:
        """Merge one entry of another node's member table into this node's table.

        If the sender reports a member as dead that is alive or suspected here, the member is only marked as suspected,
        because the sender may have been partitioned.
        """
        known = self._members.get(entry.member)
        if entry.member == self.me.id:
            same = entry.status is MemberStatus.ALIVE and entry.metadata == self.me.metadata
            self._refute(entry.incarnation, now, same=same)
        elif entry.status.gone and (known is None or known.status.gone):
            is_newer = known is None or known.is_older_than(entry.incarnation, entry.status)
            if is_newer and entry.gone_seconds < self._config.forget_seconds:
                since = now - entry.gone_seconds
                self._members.put(Member(entry.member, entry.metadata, entry.status, entry.incarnation, since))
        else:
            if known is None or known.incarnation < entry.incarnation:
                self._on_alive(AliveUpdate(entry.member, entry.incarnation, entry.metadata), now)
            if entry.status is MemberStatus.LEFT:
                self._on_accusation(Accusation(MemberStatus.LEFT, entry.member, entry.incarnation, entry.member), now)
            elif entry.status is not MemberStatus.ALIVE:
                self._on_accusation(Accusation(MemberStatus.SUSPECT, entry.member, entry.incarnation, sender), now)

    def postpone(self, seconds: float) -> None:
        """Extend all suspicions by `seconds`, because this node stalled and could not receive refutations."""
        for suspicion in self._suspicions.values():
            suspicion.since += seconds

    def record_broadcast(self, identity: bytes) -> bool:
        """Record a broadcast ID and return whether it was new."""
        if identity in self._seen_broadcasts:
            return False
        self._seen_broadcasts[identity] = None
        if len(self._seen_broadcasts) > MAX_SEEN_BROADCASTS:
            del self._seen_broadcasts[next(iter(self._seen_broadcasts))]
        return True

    def _on_broadcast(self, update: Broadcast) -> None:
        if self.record_broadcast(update.id):
            self._updates.put(update.id, pack_update(update))
            self.events.append(BroadcastReceived(update.payload))

    def _on_alive(self, update: AliveUpdate, now: float) -> None:
        known = self._members.get(update.member)
        if known is None or known.incarnation < update.incarnation:
            self._update_member(
                Member(update.member, update.metadata, MemberStatus.ALIVE, update.incarnation, now), update
            )

    def _on_accusation(self, update: Accusation, now: float) -> bytes:
        known = self._members.get(update.member)
        if known is None:
            return b""
        if (
            known.status is MemberStatus.LEFT
            and update.status is not MemberStatus.LEFT
            and update.incarnation <= known.incarnation
        ):
            return pack_update(Accusation(MemberStatus.LEFT, known.id, known.incarnation, known.id))
        accuser = self._members.get(update.accuser)
        if update.status is not MemberStatus.LEFT and accuser is not None and accuser.status.gone:
            # An accuser that has not refuted its own death is probably isolated, so its accusations are unreliable.
            return b""
        if known.is_older_than(update.incarnation, update.status):
            self._update_member(Member(known.id, known.metadata, update.status, update.incarnation, now), update)
        if update.status is MemberStatus.SUSPECT:
            self._confirm(update, now)
        return b""

    def _confirm(self, update: Accusation, now: float) -> None:
        suspicion = self._suspicions.get(update.member)
        if suspicion is not None and suspicion.incarnation == update.incarnation and suspicion.confirm(update.accuser):
            self._updates.put(update.member, pack_update(update))

    def _update_member(self, member: Member, update: GossipUpdate) -> None:
        before = self._members.get(member.id)
        if not self._members.put(member):
            return
        self._suspicions.pop(member.id, None)
        if member.status is MemberStatus.SUSPECT:
            self._suspicions[member.id] = Suspicion(member.incarnation, member.since)
            self._schedule_expiry(member.since)
        self._updates.put(member.id, pack_update(update))
        self.events.append(MemberChanged(member, None if before is None else before.status))

    def _schedule_expiry(self, now: float) -> None:
        """Schedule the next check for expired suspicions. All suspicions share one timer."""
        if self._suspicions and not self._expiry_scheduled:
            self._expiry_scheduled = True
            self._timers.at(now + self._config.try_seconds, self._expire_suspicions)

    def _expire_suspicions(self, now: float) -> None:
        self._expiry_scheduled = False
        size, multiplier = self._members.cluster_size, self._local_health.patience
        seconds = [
            suspicion_seconds(self._config, size, confirmations, multiplier)
            for confirmations in range(MAX_CONFIRMATIONS + 1)
        ]
        for node, suspicion in list(self._suspicions.items()):
            if suspicion.since + seconds[suspicion.confirmations] <= now:
                self._on_accusation(Accusation(MemberStatus.DEAD, node, suspicion.incarnation, self.me.id), now)
        self._schedule_expiry(now)

    def _refute(self, incarnation: int, now: float, *, same: bool) -> bytes:
        """Handle an update about this node, refuting it if necessary.

        Return this node's packed status, or empty bytes if the update was accurate.
        """
        if same and incarnation <= self.me.incarnation:
            return b""
        if incarnation >= self.me.incarnation and self.me.status is MemberStatus.ALIVE:
            self._local_health.degrade()
            self.announce_self(MemberStatus.ALIVE, self.me.metadata, now, above=incarnation)
        return self.packed_self()
