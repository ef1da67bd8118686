"""Gossip's bytes and its one rule of merging, for whatever members may say."""

from __future__ import annotations

import random
from itertools import permutations

from hypothesis import given
from hypothesis import strategies as st

from gossip.core.codec import (
    MAX_DATAGRAM_BYTES,
    MAX_INCARNATION,
    MAX_PAYLOAD_BYTES,
    pack_message,
    pack_state,
    pack_update,
    unpack_datagram,
    unpack_state,
)
from gossip.core.messages import (
    Accusation,
    Ack,
    AliveUpdate,
    Broadcast,
    Gossip,
    GossipUpdate,
    MemberState,
    MemberStatus,
    Message,
    Nack,
    Ping,
    PingRequest,
)
from gossip.core.metadata import MAX_ADDRESSES, MAX_METADATA_BYTES, MalformedGossipError, MemberMetadata, pack_metadata
from gossip.core.swim import Swim

ids = st.binary(min_size=16, max_size=16)
numbers = st.integers(0, (1 << 32) - 1)
incarnations = st.integers(0, MAX_INCARNATION)
names = st.text(st.characters(codec="utf-8"), max_size=15)
sizes = st.integers(0, (1 << 64) - 1)
metadata = st.builds(
    MemberMetadata,
    st.lists(names, max_size=MAX_ADDRESSES).map(tuple),
    names,
    names,
    names,
    st.integers(1, 3),
    st.integers(3, 255),
    st.integers(0, 65535),
    sizes,
    sizes,
    st.binary(max_size=64),
)
messages = st.one_of(
    st.builds(Ping, numbers),
    st.builds(Ack, numbers),
    st.builds(Nack, numbers),
    st.builds(PingRequest, numbers, ids),
    st.just(Gossip()),
)
accusations = st.builds(Accusation, st.sampled_from(list(MemberStatus)[1:]), ids, incarnations, ids)
news = st.one_of(
    st.builds(AliveUpdate, ids, incarnations, metadata),
    accusations,
    st.builds(Broadcast, st.binary(min_size=8, max_size=8), st.binary(max_size=MAX_PAYLOAD_BYTES)),
)
beliefs = st.builds(MemberState, ids, st.sampled_from(MemberStatus), incarnations, numbers, metadata)


@given(messages, st.lists(news, max_size=3))
def test_a_datagram_is_read_as_it_was_written(message: Message, told: list[GossipUpdate]) -> None:
    data = pack_message(message) + b"".join(map(pack_update, told))
    if len(data) <= MAX_DATAGRAM_BYTES:
        assert unpack_datagram(data) == (message, told)


@given(st.lists(beliefs, max_size=5))
def test_a_state_is_read_as_it_was_written(state: list[MemberState]) -> None:
    assert unpack_state(pack_state(state)) == state


@given(metadata)
def test_metadata_leave_room_for_a_ping(said: MemberMetadata) -> None:
    assert len(pack_metadata(said)) <= MAX_METADATA_BYTES


@given(messages, st.lists(news, max_size=2), st.data())
def test_damaged_datagrams_are_refused_or_harmless(
    message: Message, told: list[GossipUpdate], data: st.DataObject
) -> None:
    """A core that takes one goes on as before, and what it then says can be read."""
    good = bytearray(pack_message(message) + b"".join(map(pack_update, told)))
    for _ in range(data.draw(st.integers(0, 3))):
        good[data.draw(st.integers(0, len(good) - 1))] = data.draw(st.integers(0, 255))
    damaged = bytes(good[: data.draw(st.integers(0, len(good)))])
    swim = Swim(bytes(16), MemberMetadata((), "eu"), random.Random(1), 0.0)
    try:
        swim.receive_datagram(damaged, b"s" * 16, 0.0)
    except MalformedGossipError:
        return
    swim.handle_timer(0.2)
    for _, sent in swim.datagrams_to_send():
        unpack_datagram(sent)
    unpack_state(swim.state(0.2))


small = st.integers(0, 2)
claims = st.one_of(
    st.builds(AliveUpdate, st.just(b"x" * 16), small, st.just(MemberMetadata((), "eu"))),
    st.builds(Accusation, st.sampled_from(list(MemberStatus)[1:]), st.just(b"x" * 16), small, st.just(b"y" * 16)),
)


@given(st.lists(claims, max_size=4))
def test_all_end_with_the_same_belief_in_whatever_order_they_hear(said: list[GossipUpdate]) -> None:
    believed: set[tuple[MemberStatus, int]] = set()
    for order in permutations(said):
        swim = Swim(bytes(16), MemberMetadata((), "eu"), random.Random(1), 0.0)
        for claim in (AliveUpdate(b"x" * 16, 0, MemberMetadata((), "eu")), *order, *order):
            swim.receive_datagram(pack_message(Gossip()) + pack_update(claim), b"y" * 16, 0.0)
        believed.update((member.status, member.incarnation) for member in swim.members)
    assert len(believed) == 1
