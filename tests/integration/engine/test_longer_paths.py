"""Connections to a peer are replaced when the path to it has become much longer, and only then."""

from __future__ import annotations

import asyncio
import socket
from pathlib import Path

import pytest

from dataplane.erasure.stripes import SHARD_HEADER_BYTES
from dataplane.shards.blob_ids import new_blob_id
from dataplane.transport.peers.messages import MessageAuthenticator
from dataplane.transport.peers.wire import MessageWire
from tests.support.peers import PeerNode, Region, running_region
from tests.support.waiting import until


class Handshakes:
    """Gives each connection the shortest round trip that the path had when it was opened."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch, seconds: float) -> None:
        self.seconds = seconds
        self.opened: dict[MessageWire, float] = {}
        monkeypatch.setattr(MessageWire, "round_trip_seconds", lambda _: 0.5)
        monkeypatch.setattr(
            MessageWire, "shortest_round_trip_seconds", lambda wire: self.opened.setdefault(wire, self.seconds)
        )
        monkeypatch.setattr("dataplane.transport.peers.network_path.CHECK_SECONDS", 0)


async def write_shard(region: Region) -> None:
    [group] = region.transport.write_groups(new_blob_id(), {0: 2}, 1 << 20)
    assert await group.append({0: [bytes(100_000)]}, {0: bytes(SHARD_HEADER_BYTES)}) == {}


async def test_only_a_slow_handshake_retires_connections(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    handshakes = Handshakes(monkeypatch, 0.0001)
    async with running_region([PeerNode(tmp_path / f"n{n}", f"n{n}", [n]) for n in (1, 2)]) as region:
        peer = region.nodes["n2"]
        await write_shard(region)
        before = set(peer.connections)
        async with asyncio.timeout(60):
            checked = len(handshakes.opened) + 6  # Each connection has two ends.
            while len(handshakes.opened) < checked:  # The slow responses make it check the path.
                await write_shard(region)
            await until(lambda: peer.connections <= before, "the connections of the checks have ended")
            assert peer.connections
            handshakes.seconds = 0.5
            while before & peer.connections:
                await write_shard(region)


@pytest.mark.parametrize(("seconds", "expected"), [(0.0001, b"reno"), (0.05, b"bbr")])
async def test_a_distant_connection_gets_a_congestion_control_that_outlasts_pauses(
    monkeypatch: pytest.MonkeyPatch, seconds: float, expected: bytes
) -> None:
    Handshakes(monkeypatch, seconds)
    option = socket.IPPROTO_TCP, socket.TCP_CONGESTION
    with socket.create_server(("127.0.0.1", 0)) as listener, socket.create_connection(listener.getsockname()) as client:
        try:
            client.setsockopt(*option, b"bbr")
        except OSError:
            expected = b"reno"  # The kernel does not offer it, and the connection must work regardless.
        client.setsockopt(*option, b"reno")
        transport, _ = await asyncio.get_running_loop().create_connection(asyncio.Protocol, sock=client)
        wire = MessageWire(MessageAuthenticator(bytes(32), asks=True))
        wire.start(transport, b"")
        assert client.getsockopt(*option, 16).rstrip(b"\0") == expected
        wire.abort()
        await until(lambda: wire.transport is None, "the connection has ended")
