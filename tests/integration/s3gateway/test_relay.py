"""What a client hears where the region of its bucket cannot be reached."""

from __future__ import annotations

import socket
from collections.abc import AsyncIterator, Iterator
from contextlib import ExitStack, asynccontextmanager, contextmanager

import pytest
from aiohttp import web

from s3gateway.app import S3Gateway
from s3gateway.regions import relay as relay_module
from s3gateway.regions.relay import RegionRelay
from s3gateway.regions.relay_header import RelayKeys
from s3gateway.settings import GatewaySettings
from tests.support.gateway import Fixture, gateway_over
from tests.support.ports import free_ports
from tests.support.requests.asgi_client import exchange
from tests.support.requests.signing import signed


@asynccontextmanager
async def gateway_to(*ports: int) -> AsyncIterator[S3Gateway]:
    """Whose bucket `abroad` is in a region with nodes at these ports."""
    settings = GatewaySettings(region_endpoints={"eu-central-1": [f"http://127.0.0.1:{port}" for port in ports]})
    keys = RelayKeys.of("the secret of a cluster")
    relay = RegionRelay(settings, keys)
    try:
        yield gateway_over(Fixture().directory, None, settings, relay=relay, relay_keys=keys)
    finally:
        await relay.close()


@contextmanager
def dropping_packets() -> Iterator[int]:
    """A port that answers no more: as many wait there as may."""
    with ExitStack() as stack:
        listening = stack.enter_context(socket.socket())
        listening.bind(("127.0.0.1", 0))
        listening.listen(0)
        port = listening.getsockname()[1]
        for _ in range(4):
            waiting = stack.enter_context(socket.socket())
            waiting.setblocking(False)
            waiting.connect_ex(("127.0.0.1", port))
        yield port


@asynccontextmanager
async def far_node(headers: dict[str, str], heard: list[bytes]) -> AsyncIterator[int]:
    async def answer(request: web.Request) -> web.Response:
        heard.append(await request.read())
        return web.Response(headers=headers)

    application = web.Application()
    application.router.add_route("*", "/{path:.*}", answer)
    runner = web.AppRunner(application)
    await runner.setup()
    listening = socket.create_server(("127.0.0.1", 0))
    await web.SockSite(runner, listening).start()
    yield listening.getsockname()[1]
    await runner.cleanup()


async def test_the_relay_fails_over_from_a_node_that_drops_packets(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(relay_module, "CONNECT_SECONDS", 0.3)
    headers = {f"x-amz-meta-{number}": "v" for number in range(600)}
    heard: list[bytes] = []
    async with far_node(headers, heard) as live:
        with dropping_packets() as dead:
            async with gateway_to(dead, live) as gateway:
                for _ in range(2):
                    reply = await exchange(gateway, signed("PUT", "/abroad/k", b"body"), [b"body"])
                    assert reply.status == 200
                    assert len([name for name in reply.headers if str(name).count("x-amz-meta-")]) == 600
    assert heard == [b"body", b"body"]


async def test_an_unreachable_region_returns_503_with_its_name() -> None:
    async with gateway_to(free_ports(1)[0]) as gateway:
        reply = await exchange(gateway, signed("PUT", "/abroad/k", b"body"), [b"body"])
    assert (reply.status, reply.error) == (503, "ServiceUnavailable")
    assert "eu-central-1" in (reply.xml.findtext("Message") or "")
