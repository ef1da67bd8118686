"""The core as its driver sees it: two or three of them, their datagrams carried by hand."""

from __future__ import annotations

import random

import pytest

from gossip.core.codec import MAX_INCARNATION, pack_message, pack_update
from gossip.core.events import BroadcastReceived, GossipEvent, MemberChanged
from gossip.core.messages import Accusation, Gossip, MemberStatus
from gossip.core.metadata import MalformedGossipError, MemberMetadata
from gossip.core.swim import Swim

HOME = MemberMetadata(("/ip4/10.0.0.1/udp/7443/quic-v1",), "eu")


class Cluster:
    """Without loss or delay; who is not in `reachable` gets nothing, and nothing passes between two that are `cut`."""

    def __init__(self, size: int, *, joined: bool = True) -> None:
        self.now = 1000.0
        self.nodes = {bytes([number]) * 16: self.made(bytes([number]) * 16) for number in range(1, size + 1)}
        self.reachable = set(self.nodes)
        self.cut: set[bytes] = set()
        self.events: dict[bytes, list[GossipEvent]] = {node: [] for node in self.nodes}
        first, *others = self.nodes
        for other in others if joined else ():
            self.exchange(other, first)

    def made(self, node: bytes) -> Swim:
        return Swim(node, HOME, random.Random(node[0]), self.now)

    def exchange(self, one: bytes, other: bytes) -> None:
        self.nodes[other].receive_state(self.nodes[one].state(self.now), one, self.now)
        self.nodes[one].receive_state(self.nodes[other].state(self.now), other, self.now)

    def run(self, seconds: float) -> None:
        until = self.now + seconds
        while self.now < until:
            self.now += 0.01
            for node, swim in self.nodes.items():
                if node in self.reachable:
                    swim.handle_timer(self.now)
            self.carry()

    def carry(self) -> None:
        while waiting := [
            (to, data, node) for node, swim in self.nodes.items() for to, data in swim.datagrams_to_send()
        ]:
            for to, data, node in waiting:
                if {to, node} <= self.reachable and {to, node} != self.cut:
                    self.nodes[to].receive_datagram(data, node, self.now)
        for node, swim in self.nodes.items():
            while (peer := swim.next_exchange()) is not None:
                if {peer, node} <= self.reachable:
                    self.exchange(node, peer)
            while (event := swim.next_event()) is not None:
                self.events[node].append(event)

    def beliefs(self, node: bytes) -> dict[bytes, MemberStatus]:
        return {member.id: member.status for member in self.nodes[node].members}


ONE, TWO, THREE = (bytes([number]) * 16 for number in (1, 2, 3))


def test_who_joins_through_one_is_known_to_all() -> None:
    cluster = Cluster(3)
    cluster.run(1)
    assert cluster.beliefs(ONE) == {TWO: MemberStatus.ALIVE, THREE: MemberStatus.ALIVE}
    assert cluster.beliefs(TWO) == {ONE: MemberStatus.ALIVE, THREE: MemberStatus.ALIVE}


def test_who_joins_through_a_newcomer_is_known_to_all() -> None:
    """What the newcomer said when it joined was said before, and nobody else was there to pass on the news."""
    cluster = Cluster(3, joined=False)
    request = cluster.nodes[TWO].state(cluster.now)
    cluster.exchange(THREE, TWO)
    cluster.run(1)
    cluster.nodes[ONE].receive_state(request, TWO, cluster.now)
    cluster.nodes[TWO].receive_state(cluster.nodes[ONE].state(cluster.now), ONE, cluster.now)
    assert THREE not in cluster.beliefs(ONE)
    cluster.run(2)
    assert cluster.beliefs(ONE) == {TWO: MemberStatus.ALIVE, THREE: MemberStatus.ALIVE}


def test_who_falls_silent_is_suspected_then_dead_and_alive_again_when_it_answers() -> None:
    cluster = Cluster(3)
    cluster.run(1)
    cluster.reachable.discard(THREE)
    cluster.run(2)
    assert cluster.beliefs(ONE)[THREE] is MemberStatus.SUSPECT
    cluster.run(8)
    assert cluster.beliefs(ONE)[THREE] is cluster.beliefs(TWO)[THREE] is MemberStatus.DEAD
    cluster.reachable.add(THREE)
    cluster.exchange(ONE, THREE)
    cluster.run(2)
    assert all(set(cluster.beliefs(node).values()) == {MemberStatus.ALIVE} for node in (ONE, TWO, THREE))
    changes = [event for event in cluster.events[TWO] if isinstance(event, MemberChanged) and event.member.id == THREE]
    assert [event.before for event in changes] == [None, MemberStatus.ALIVE, MemberStatus.SUSPECT, MemberStatus.DEAD]


def test_two_that_cannot_hear_each_other_are_told_by_a_third_that_both_live() -> None:
    cluster = Cluster(3)
    cluster.run(1)
    cluster.cut = {ONE, TWO}
    cluster.run(20)
    assert all(set(cluster.beliefs(node).values()) == {MemberStatus.ALIVE} for node in (ONE, TWO, THREE))
    assert not [event for event in cluster.events[THREE] if isinstance(event, MemberChanged) and event.before]


def test_who_leaves_is_known_to_have_left_at_once_and_may_come_back() -> None:
    cluster = Cluster(3)
    cluster.run(1)
    cluster.nodes[THREE].leave(cluster.now)
    cluster.run(0.3)
    assert cluster.beliefs(ONE)[THREE] is cluster.beliefs(TWO)[THREE] is MemberStatus.LEFT
    cluster.reachable.discard(THREE)
    cluster.run(15)
    assert cluster.beliefs(ONE)[THREE] is MemberStatus.LEFT
    cluster.reachable.add(THREE)
    cluster.nodes[THREE] = cluster.made(THREE)
    cluster.exchange(THREE, TWO)
    cluster.run(1)
    assert cluster.beliefs(ONE)[THREE] is cluster.beliefs(TWO)[THREE] is MemberStatus.ALIVE


def test_new_metadata_reach_everybody() -> None:
    cluster = Cluster(3)
    full = MemberMetadata(HOME.addresses, "eu", "rack1", stores=2, capacity_bytes=10, free_bytes=0)
    cluster.nodes[ONE].set_metadata(full, cluster.now)
    cluster.run(1)
    assert {member.metadata for node in (TWO, THREE) for member in cluster.nodes[node].members if member.id == ONE} == {
        full
    }


def test_a_broadcast_is_received_once_by_all_others() -> None:
    cluster = Cluster(3)
    cluster.run(1)
    cluster.nodes[ONE].broadcast(b"bucket 7", cluster.now)
    cluster.run(1)
    received = [
        [event for event in cluster.events[node] if isinstance(event, BroadcastReceived)] for node in (ONE, TWO, THREE)
    ]
    assert received == [[], [BroadcastReceived(b"bucket 7")], [BroadcastReceived(b"bucket 7")]]
    with pytest.raises(ValueError, match="a broadcast of 513 bytes"):
        cluster.nodes[ONE].broadcast(bytes(513), cluster.now)


def test_who_stood_still_accuses_nobody_for_it() -> None:
    cluster = Cluster(3)
    cluster.run(1)
    cluster.nodes[ONE].handle_timer(cluster.now + 60)
    assert set(cluster.beliefs(ONE).values()) == {MemberStatus.ALIVE}
    assert cluster.nodes[ONE].health_score > 0


def test_news_are_not_told_for_ever() -> None:
    cluster = Cluster(3)
    assert cluster.nodes[ONE].pending_updates > 0
    cluster.run(2)
    assert [swim.pending_updates for swim in cluster.nodes.values()] == [0, 0, 0]


def test_malformed_datagrams_change_nothing() -> None:
    cluster = Cluster(2)
    cluster.run(2)
    swim = cluster.nodes[ONE]
    before = swim.members
    for data in (
        b"",
        b"\x02\x00\x00\x00\x00\x01",
        b"\x01\x09\x00\x00\x00\x01",
        b"\x01\x00\x00\x00\x00\x01\x01",
        bytes(1500),
    ):
        with pytest.raises(MalformedGossipError):
            swim.receive_datagram(data, TWO, cluster.now)
    with pytest.raises(MalformedGossipError):
        swim.receive_state(b"\x01\x00\x05", TWO, cluster.now)
    assert (swim.members, swim.datagrams_to_send()) == (before, [])


def test_who_is_accused_at_the_highest_incarnation_is_still_understood() -> None:
    cluster = Cluster(2)
    accusation = pack_update(Accusation(MemberStatus.SUSPECT, ONE, MAX_INCARNATION, TWO))
    cluster.nodes[ONE].receive_datagram(pack_message(Gossip()) + accusation, TWO, cluster.now)
    cluster.run(1)
    assert cluster.beliefs(TWO) == {ONE: MemberStatus.ALIVE}


def test_a_node_id_has_a_length() -> None:
    with pytest.raises(ValueError, match="16 bytes"):
        Swim(b"short", HOME, random.Random(1), 0.0)
