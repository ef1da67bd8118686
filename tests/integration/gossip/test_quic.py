"""Connections between ports on real sockets."""

from __future__ import annotations

import asyncio
import socket
from collections.abc import AsyncIterator, Callable
from typing import Any

import pytest
from aioquic.quic.connection import QuicConnection
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey

from gossip.cluster_secret import derive
from gossip.core.messages import NodeId
from gossip.identity import NodeKey
from gossip.transport import connection
from gossip.transport.quic import MemberUnreachable, QuicEndpoint
from tests.support.gossip_agents import SECRET
from tests.support.waiting import until

Heard = Callable[[bytes, NodeId], None]


@pytest.fixture
async def opened() -> AsyncIterator[list[QuicEndpoint]]:
    ports: list[QuicEndpoint] = []
    yield ports
    for port in ports:
        port.close()


async def open_port(
    opened: list[QuicEndpoint], heard: Heard, host: str = "127.0.0.1"
) -> tuple[QuicEndpoint, tuple[str, int]]:
    udp = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
    udp.bind((host, 0))
    port = QuicEndpoint(
        NodeKey(Ed25519PrivateKey.generate()), [derive(SECRET)], on_datagram=heard, on_exchange=lambda *_: None
    )
    address = udp.getsockname()
    await port.open(udp)
    opened.append(port)
    return port, address


async def test_a_dropped_connection_sends_no_queued_datagram(opened: list[QuicEndpoint]) -> None:
    heard: list[bytes] = []
    _, there = await open_port(opened, lambda data, _: heard.append(data))
    here, _ = await open_port(opened, lambda *_: None)
    link = await here.dial(there)
    link.send(b"before")
    await until(lambda: heard, "it is heard")
    link.send(b"too late")
    link.drop("a test")
    (await here.dial(there)).send(b"after")
    await until(lambda: len(heard) > 1, "the next one is heard")
    assert heard == [b"before", b"after"]


async def test_a_peer_may_reply_from_another_address_than_the_dialed_one(opened: list[QuicEndpoint]) -> None:
    heard: list[bytes] = []
    _, (_, port) = await open_port(opened, lambda data, _: heard.append(data), "0.0.0.0")
    here, _ = await open_port(opened, lambda *_: None)
    link = await here.dial(("127.0.0.2", port))
    link.send(b"hello")
    await until(lambda: heard == [b"hello"], "it is heard")


async def test_a_connection_survives_repeated_key_updates(
    opened: list[QuicEndpoint], monkeypatch: pytest.MonkeyPatch
) -> None:
    renewed: list[QuicConnection] = []
    ask = QuicConnection.request_key_update
    monkeypatch.setattr(connection, "KEY_PACKETS", 20)
    monkeypatch.setattr(QuicConnection, "request_key_update", lambda quic: (renewed.append(quic), ask(quic)))
    heard: list[bytes] = []
    _, there = await open_port(opened, lambda data, _: heard.append(data))
    here, _ = await open_port(opened, lambda *_: None)
    link = await here.dial(there)
    for number in range(100):
        while bytes([number]) not in heard:  # one that crosses a change is lost
            link.send(bytes([number]))
            await asyncio.sleep(0.005)
    assert len(renewed) > 3
    assert not link.closed


async def test_a_peer_with_high_latency_is_not_considered_silent(
    opened: list[QuicEndpoint], monkeypatch: pytest.MonkeyPatch
) -> None:
    send = QuicEndpoint.send

    def slowly(port: QuicEndpoint, packet: bytes, address: tuple[str, int]) -> None:
        asyncio.get_running_loop().call_later(0.25, send, port, packet, address)

    monkeypatch.setattr(QuicEndpoint, "send", slowly)
    heard: list[bytes] = []
    _, there = await open_port(opened, lambda data, _: heard.append(data))
    here, _ = await open_port(opened, lambda *_: None)
    link = await here.dial(there)
    link.send(b"hello")
    was_silent = False
    while not heard or link._unacked:
        was_silent = was_silent or link.is_silent()
        await asyncio.sleep(0.01)
    assert not was_silent


async def test_a_packet_that_raises_an_error_closes_only_its_connection(
    opened: list[QuicEndpoint], monkeypatch: pytest.MonkeyPatch
) -> None:
    heard: list[bytes] = []
    other, there = await open_port(opened, lambda data, _: heard.append(data))
    here, _ = await open_port(opened, lambda *_: None)
    link = await here.dial(there)
    await until(lambda: other.link(here.key.id), "the connection is established")
    receive = QuicConnection.receive_datagram

    def fail_on_the_server(quic: QuicConnection, *arguments: Any, **keywords: Any) -> None:
        if not quic.configuration.is_client:
            raise ZeroDivisionError
        receive(quic, *arguments, **keywords)

    with monkeypatch.context() as broken:
        broken.setattr(QuicConnection, "receive_datagram", fail_on_the_server)
        link.send(b"lost")
        await until(lambda: other.link(here.key.id) is None, "the connection is closed")
    (await here.dial(there)).send(b"hello")
    await until(lambda: heard == [b"hello"], "the next one is heard")


async def test_revoking_a_secret_closes_only_its_connections(opened: list[QuicEndpoint]) -> None:
    server, there = await open_port(opened, lambda *_: None)
    outdated, outdated_address = await open_port(opened, lambda *_: None)
    updated, _ = await open_port(opened, lambda *_: None)
    for port in (server, updated):
        port.set_secrets([derive("new"), derive(SECRET)])
    incoming, outgoing = await outdated.dial(there), await server.dial(outdated_address)
    await updated.dial(there)
    server.set_secrets([derive("new")])
    await until(lambda: incoming.closed and outgoing.closed, "the connections with the old secret are closed")
    assert server.link(updated.key.id) is not None
    with pytest.raises(MemberUnreachable, match="rejected"):
        await outdated.dial(there)


async def test_a_response_carries_the_acknowledgement_of_its_request(
    opened: list[QuicEndpoint], monkeypatch: pytest.MonkeyPatch
) -> None:
    heard, packets, pings = asyncio.Queue[bytes](), [], 30
    responder, there = await open_port(opened, lambda data, peer: responder.link(peer).send(data))
    here, _ = await open_port(opened, lambda data, _: heard.put_nowait(data))
    link, send = await here.dial(there), responder.send
    monkeypatch.setattr(responder, "send", lambda packet, address: (packets.append(packet), send(packet, address)))
    for _ in range(pings):
        link.send(b"ping")
        await heard.get()
        await until(lambda: not link._quic._loss.bytes_in_flight, "the request is acknowledged")
    assert len(packets) < 1.5 * pings
