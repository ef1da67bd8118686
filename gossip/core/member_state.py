"""Applies gossip updates to this node's view of the other members.

The rules are those of SWIM. The higher incarnation wins, and then the worse status. A suspected member is declared dead
when its suspicion times out. A member refutes an accusation by raising its incarnation, which no other member may do.
"""

from __future__ import annotations

from collections import deque

from gossip.core.broadcast_queue import NewsQueue
from gossip.core.codec import MAX_INCARNATION, pack_news
from gossip.core.config import Config
from gossip.core.events import BroadcastReceived, Event, MemberChanged
from gossip.core.local_health import Awareness
from gossip.core.members import Member, Members
from gossip.core.messages import Accusation, Alive, Belief, Broadcast, News, NodeId, Status
from gossip.core.metadata import Metadata
from gossip.core.suspicion import MAX_CONFIRMATIONS, Suspicion, suspicion_seconds
from gossip.core.timers import Timers

REMEMBERED_BROADCASTS = 4096
"""The number of broadcast IDs retained for deduplication.

An ID must outlast its broadcast, which circulates for about a second.
"""


class Beliefs:
    def __init__(
        self, me: Member, *, config: Config, members: Members, news: NewsQueue, timers: Timers, awareness: Awareness
    ) -> None:
        self._config = config
        self._members = members
        self._news = news
        self._timers = timers
        self._awareness = awareness
        self._suspicions: dict[NodeId, Suspicion] = {}
        self._heard: dict[bytes, None] = {}
        self._looks_again = False
        self.me = me
        self.events: deque[Event] = deque()

    def say_of_myself(self, status: Status, metadata: Metadata, now: float, *, above: int | None = None) -> None:
        """Announce this node's status and metadata.

        An ALIVE announcement raises the incarnation above both its current value and `above`, up to `MAX_INCARNATION`.
        """
        incarnation = min(max(self.me.incarnation, above or 0) + (status is Status.ALIVE), MAX_INCARNATION)
        self.me = Member(self.me.id, metadata, status, incarnation, now)
        self._news.put(self.me.id, self.packed_self())

    def packed_self(self) -> bytes:
        me = self.me
        if me.status is Status.ALIVE:
            return pack_news(Alive(me.id, me.incarnation, me.metadata))
        return pack_news(Accusation(me.status, me.id, me.incarnation, me.id))

    def hear(self, news: News, now: float) -> bytes:
        """Apply an update. Return a packed correction for the sender if one is needed, or empty bytes."""
        match news:
            case Alive():
                if news.member == self.me.id:
                    return self._defend(news.incarnation, now, same=news.metadata == self.me.metadata)
                self._hear_alive(news, now)
            case Accusation():
                if news.member == self.me.id:
                    return self._defend(news.incarnation, now, same=False)
                return self._hear_accusation(news, now)
            case Broadcast():
                self._hear_broadcast(news)
        return b""

    def accuse(self, node: NodeId, now: float) -> None:
        """Suspect a member after this node's own probe of it has failed."""
        known = self._members.get(node)
        if known is not None:
            self._hear_accusation(Accusation(Status.SUSPECT, node, known.incarnation, self.me.id), now)

    def learn(self, belief: Belief, sender: NodeId, now: float) -> None:
        """Merge one entry of another node's state.

        A present member that the sender considers dead is only suspected, because the sender may have been partitioned.
        """
        known = self._members.get(belief.member)
        if belief.member == self.me.id:
            same = belief.status is Status.ALIVE and belief.metadata == self.me.metadata
            self._defend(belief.incarnation, now, same=same)
        elif belief.status.gone and (known is None or known.status.gone):
            is_news = known is None or known.is_older_than(belief.incarnation, belief.status)
            if is_news and belief.gone_seconds < self._config.forget_seconds:
                since = now - belief.gone_seconds
                self._members.put(Member(belief.member, belief.metadata, belief.status, belief.incarnation, since))
        else:
            if known is None or known.incarnation < belief.incarnation:
                self._hear_alive(Alive(belief.member, belief.incarnation, belief.metadata), now)
            if belief.status is Status.LEFT:
                self._hear_accusation(Accusation(Status.LEFT, belief.member, belief.incarnation, belief.member), now)
            elif belief.status is not Status.ALIVE:
                self._hear_accusation(Accusation(Status.SUSPECT, belief.member, belief.incarnation, sender), now)

    def postpone(self, seconds: float) -> None:
        """Extend all suspicions by `seconds`, because this node stalled and could not receive refutations."""
        for suspicion in self._suspicions.values():
            suspicion.since += seconds

    def remember_broadcast(self, identity: bytes) -> bool:
        """Record a broadcast ID and return whether it was new."""
        if identity in self._heard:
            return False
        self._heard[identity] = None
        if len(self._heard) > REMEMBERED_BROADCASTS:
            del self._heard[next(iter(self._heard))]
        return True

    def _hear_broadcast(self, news: Broadcast) -> None:
        if self.remember_broadcast(news.id):
            self._news.put(news.id, pack_news(news))
            self.events.append(BroadcastReceived(news.payload))

    def _hear_alive(self, news: Alive, now: float) -> None:
        known = self._members.get(news.member)
        if known is None or known.incarnation < news.incarnation:
            self._believe(Member(news.member, news.metadata, Status.ALIVE, news.incarnation, now), news)

    def _hear_accusation(self, news: Accusation, now: float) -> bytes:
        known = self._members.get(news.member)
        if known is None:
            return b""
        if known.status is Status.LEFT and news.status is not Status.LEFT and news.incarnation <= known.incarnation:
            return pack_news(Accusation(Status.LEFT, known.id, known.incarnation, known.id))
        accuser = self._members.get(news.accuser)
        if news.status is not Status.LEFT and accuser is not None and accuser.status.gone:
            # An accuser that has not refuted its own death is probably isolated, so its accusations are unreliable.
            return b""
        if known.is_older_than(news.incarnation, news.status):
            self._believe(Member(known.id, known.metadata, news.status, news.incarnation, now), news)
        if news.status is Status.SUSPECT:
            self._confirm(news, now)
        return b""

    def _confirm(self, news: Accusation, now: float) -> None:
        suspicion = self._suspicions.get(news.member)
        if suspicion is not None and suspicion.incarnation == news.incarnation and suspicion.confirm(news.accuser):
            self._news.put(news.member, pack_news(news))

    def _believe(self, member: Member, news: News) -> None:
        before = self._members.get(member.id)
        if not self._members.put(member):
            return
        self._suspicions.pop(member.id, None)
        if member.status is Status.SUSPECT:
            self._suspicions[member.id] = Suspicion(member.incarnation, member.since)
            self._look_again(member.since)
        self._news.put(member.id, pack_news(news))
        self.events.append(MemberChanged(member, None if before is None else before.status))

    def _look_again(self, now: float) -> None:
        """Schedule the next check for expired suspicions. All suspicions share one timer."""
        if self._suspicions and not self._looks_again:
            self._looks_again = True
            self._timers.at(now + self._config.try_seconds, self._end_suspicions)

    def _end_suspicions(self, now: float) -> None:
        self._looks_again = False
        size, patience = self._members.cluster_size, self._awareness.patience
        seconds = [
            suspicion_seconds(self._config, size, confirmations, patience)
            for confirmations in range(MAX_CONFIRMATIONS + 1)
        ]
        for node, suspicion in list(self._suspicions.items()):
            if suspicion.since + seconds[suspicion.confirmations] <= now:
                self._hear_accusation(Accusation(Status.DEAD, node, suspicion.incarnation, self.me.id), now)
        self._look_again(now)

    def _defend(self, incarnation: int, now: float, *, same: bool) -> bytes:
        """Handle an update about this node, refuting it if necessary.

        Return this node's packed status, or empty bytes if the update was accurate.
        """
        if same and incarnation <= self.me.incarnation:
            return b""
        if incarnation >= self.me.incarnation and self.me.status is Status.ALIVE:
            self._awareness.worse()
            self.say_of_myself(Status.ALIVE, self.me.metadata, now, above=incarnation)
        return self.packed_self()
