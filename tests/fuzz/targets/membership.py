"""Gossip: datagrams and exchanged states are refused whole, or read as what they are, and a core survives them."""

from __future__ import annotations

import random

from gossip.core.codec import pack_message, pack_state, pack_update, unpack_datagram, unpack_state
from gossip.core.messages import (
    Accusation,
    AliveUpdate,
    Broadcast,
    Gossip,
    MemberState,
    MemberStatus,
    Ping,
    PingRequest,
)
from gossip.core.metadata import MalformedGossipError, MemberMetadata
from gossip.core.swim import Swim
from tests.fuzz.target import Target

ME, SENDER, OTHER = (bytes([number]) * 16 for number in range(3))
METADATA = MemberMetadata(("/dns4/anvil1/udp/7443/quic-v1",), "eu", "rack1", "0.1.0", stores=4, capacity_bytes=1 << 40)


def _core() -> Swim:
    return Swim(ME, METADATA, random.Random(1), 0.0)


def _go_on(swim: Swim) -> None:
    for now in (0.2, 1.0, 5.0):
        swim.handle_timer(now)
        for _, data in swim.datagrams_to_send():
            unpack_datagram(data)
    unpack_state(swim.state(5.0))


def run_datagram(data: bytes) -> None:
    swim = _core()
    try:
        swim.receive_datagram(data, SENDER, 0.0)
    except MalformedGossipError:
        return
    message, news = unpack_datagram(data)
    assert pack_message(message) + b"".join(map(pack_update, news)) == data
    _go_on(swim)


def run_state(data: bytes) -> None:
    swim = _core()
    try:
        swim.receive_state(data, SENDER, 0.0)
    except MalformedGossipError:
        return
    assert pack_state(unpack_state(data)) == data
    _go_on(swim)


def _datagrams() -> list[bytes]:
    alive = pack_update(AliveUpdate(OTHER, 3, METADATA))
    suspect = pack_update(Accusation(MemberStatus.SUSPECT, ME, 1, SENDER))
    return [
        pack_message(Ping(7)) + alive + suspect,
        pack_message(PingRequest(7, OTHER)) + alive,
        pack_message(Gossip()) + alive + pack_update(Broadcast(b"12345678", b"bucket 7")),
    ]


def _states() -> list[bytes]:
    return [
        pack_state([]),
        pack_state(
            [
                MemberState(OTHER, MemberStatus.DEAD, 2, 60, METADATA),
                MemberState(ME, MemberStatus.SUSPECT, 9, 0, METADATA),
            ]
        ),
    ]


_WORDS = (ME, SENDER, OTHER, b"\x01\x04", b"\xff" * 8, b"\x00\x01")

TARGETS = (
    Target("gossip_datagram", run_datagram, _datagrams, _WORDS),
    Target("gossip_state", run_state, _states, _WORDS),
)
