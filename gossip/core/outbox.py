"""Queues outgoing datagrams and piggybacks updates on them.

This also implements Lifeguard's buddy system: every datagram to a member that is not considered alive includes the
accusation, so that the member can refute it immediately.
"""

from __future__ import annotations

import math

from gossip.core.broadcast_queue import BroadcastQueue
from gossip.core.codec import MAX_DATAGRAM_BYTES, pack_message, pack_update
from gossip.core.config import SwimConfig
from gossip.core.members import MemberTable
from gossip.core.messages import Accusation, MemberStatus, Message, NodeId
from gossip.core.suspicion import magnitude


class DatagramOutbox:
    def __init__(self, config: SwimConfig, me: NodeId, members: MemberTable) -> None:
        self._config = config
        self._me = me
        self._members = members
        self._datagrams: list[tuple[NodeId, bytes]] = []
        self.broadcasts = BroadcastQueue(config.max_news)

    def send(self, to: NodeId, message: Message, first: bytes = b"") -> None:
        """Queue a datagram. `first` holds packed updates that must be included for this recipient."""
        data = pack_message(message) + first
        known = self._members.get(to)
        if known is not None and known.status is not MemberStatus.ALIVE:
            data += pack_update(Accusation(known.status, to, known.incarnation, self._me))
        if len(self.broadcasts):
            data += b"".join(self.broadcasts.take(MAX_DATAGRAM_BYTES - len(data), self._retransmit_limit()))
        self._datagrams.append((to, data))

    def drain(self) -> list[tuple[NodeId, bytes]]:
        datagrams, self._datagrams = self._datagrams, []
        return datagrams

    def _retransmit_limit(self) -> int:
        return math.ceil(self._config.retransmits * (1 + magnitude(self._members.cluster_size)))
