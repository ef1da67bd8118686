"""What a client hears where the region of its bucket cannot be reached."""

from __future__ import annotations

import asyncio
import socket
import ssl
import time
from collections.abc import AsyncIterator, Iterator
from contextlib import ExitStack, aclosing, asynccontextmanager, contextmanager
from pathlib import Path
from typing import Any
from unittest.mock import AsyncMock

import pytest
from aiohttp import web

from dataplane.telemetry.traffic import TrafficCounter
from dataplane.watch.watches import WatchManager
from s3gateway.app import S3Gateway
from s3gateway.http.client_address import ClientOrigin
from s3gateway.http.request import S3Request
from s3gateway.regions import links
from s3gateway.regions.forwarded_requests import RegionKeys, Routing, wrap
from s3gateway.regions.receiver import RegionReceiver
from s3gateway.regions.relay import RegionRelay
from s3gateway.regions.relay_header import RelayKeys
from s3gateway.settings import GatewaySettings
from tests.support.doubles.memory_journal import MemoryJournal
from tests.support.gateway import Fixture, gateway_over, unsigned
from tests.support.ports import free_ports
from tests.support.requests.asgi_client import Exchange, Reply, exchange
from tests.support.requests.signing import signed
from tests.support.tls import Authority
from tests.support.waiting import PATIENCE_SECONDS, until

KEYS = RegionKeys("primary", {"primary": bytes(32)})
REGION = "eu-central-1"
TENANT_WATCHES = 10


@asynccontextmanager
async def gateway_to(
    *ports: int, scheme: str = "http", traffic: TrafficCounter | None = None, **others: Any
) -> AsyncIterator[S3Gateway]:
    """Whose bucket `abroad` is in a region with nodes at these ports."""
    settings = GatewaySettings(region_endpoints={REGION: [f"{scheme}://127.0.0.1:{port}" for port in ports]}, **others)
    receiver = RegionReceiver(settings, KEYS, RelayKeys.of(), AsyncMock())
    async with aclosing(RegionRelay(settings, KEYS)) as relay:
        directory, watches = Fixture().directory, WatchManager(MemoryJournal(), "secret", limit=2 * TENANT_WATCHES)
        directory.add_bucket("of-other", tenant_id=2, tenant_name="other", region=REGION)
        yield gateway_over(directory, None, settings, relay=relay, receiver=receiver, traffic=traffic, watches=watches)


async def refusal(gateway: S3Gateway, request: S3Request | None = None, status: int = 503) -> str:
    reply = await exchange(gateway, request or signed("GET", "/abroad/k"))
    assert reply.status == status
    return reply.xml.findtext("Message") or ""


def forwarded(keys: RegionKeys = KEYS, age_seconds: float = 0) -> S3Request:
    origin = ClientOrigin("203.0.113.7", False)
    method, target, headers, *_ = wrap(keys, signed("GET", "/abroad/k"), origin, Routing(), time.time() - age_seconds)
    return S3Request(method, target, b"", headers)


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
async def far_node(
    headers: dict[str, str], heard: list[bytes], status: int = 200, tls: ssl.SSLContext | None = None
) -> AsyncIterator[int]:
    async def answer(request: web.Request) -> web.Response:
        if request.path == "/_anvil/certificate":
            return web.Response(body=b"forged proof")
        heard.append(await request.read())
        if request.path.endswith("/unanswered") and request.transport is not None:
            request.transport.abort()
        if request.path.endswith("/endless") or "events" in request.query:
            await (response := web.StreamResponse()).prepare(request)
            await response.write(b" ")
            await asyncio.Event().wait()
        return web.Response(headers=headers, status=status)

    application = web.Application()
    application.router.add_route("*", "/{path:.*}", answer)
    runner = web.AppRunner(application, handler_cancellation=True)
    await runner.setup()
    listening = socket.create_server(("127.0.0.1", 0))
    await web.SockSite(runner, listening, ssl_context=tls).start()
    try:
        yield listening.getsockname()[1]
    finally:
        await runner.cleanup()


@asynccontextmanager
async def kept_open(gateway: Any, request: S3Request, count: int) -> AsyncIterator[list[int]]:
    """Send a request `count` times and yield the statuses, while the responses continue."""
    replies: list[Reply] = []
    tasks = []
    try:
        for _ in range(count):
            one = Exchange(request)
            replies.append(one.reply)
            tasks.append(asyncio.create_task(gateway(one.scope, one.receive, one.send)))
            if len(tasks) % 50 == 0 or count < 50:  # More would overflow the server's backlog.
                await until(lambda: all(reply.status for reply in replies), "the responses to begin")
        yield [reply.status for reply in replies]
    finally:
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)


async def test_the_relay_fails_over_from_a_node_that_drops_packets(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(links, "CONNECT_SECONDS", 0.3)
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


async def test_a_silent_region_costs_only_the_first_requests_a_wait(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(links, "SILENCE_SECONDS", 0.1)
    monkeypatch.setattr(links, "PROBE_SECONDS", 0.5)
    monkeypatch.setattr(links, "RECOVERY_SECONDS", 0.0)
    with socket.create_server(("127.0.0.1", 0)) as frozen:
        async with gateway_to(frozen.getsockname()[1], max_parallel_requests=8) as gateway:
            messages = await asyncio.gather(*(refusal(gateway) for _ in range(6)))
            assert sum(f"{REGION!r} is unreachable: it does not answer" in each for each in messages) == 4
            assert sum("Too many requests are waiting for the region" in each for each in messages) == 2
            monkeypatch.setattr(links, "PROBE_SECONDS", 600.0)
            async with asyncio.timeout(10):
                assert "does not answer" in await refusal(gateway)


async def test_the_error_of_a_load_balancer_is_given_the_name_of_its_region() -> None:
    async with far_node({}, [], 502) as port, gateway_to(port) as gateway:
        assert f"{REGION!r} is unreachable: its load balancer" in await refusal(gateway)


async def test_a_request_with_tls_is_not_forwarded_without() -> None:
    heard: list[bytes] = []
    async with far_node({}, heard) as port, gateway_to(port) as gateway:
        request = signed("GET", "/abroad/k")
        request.headers = {**request.headers, b"x-forwarded-proto": b"https"}
        assert "has no HTTPS address" in await refusal(gateway, request)
    assert not heard


async def test_a_server_that_nobody_vouches_for_gets_no_request(tmp_path: Path) -> None:
    heard: list[bytes] = []
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    Authority(tmp_path).ca.issue_cert("127.0.0.1").configure_cert(tls)
    async with far_node({}, heard, tls=tls) as port, gateway_to(port, scheme="https") as gateway:
        assert "certificate is not trusted" in await refusal(gateway)
    assert not heard


async def test_a_region_with_nodes_of_the_last_release_gets_a_redirect() -> None:
    async with gateway_to(free_ports(1)[0], outdated_regions={REGION}) as gateway:
        await refusal(gateway, status=301)


async def test_a_forwarded_request_is_not_forwarded_again() -> None:
    heard: list[bytes] = []
    async with far_node({}, heard) as port, gateway_to(port) as gateway:
        assert "do not agree yet on where 'abroad' is" in await refusal(gateway, forwarded())
    assert not heard


async def test_a_request_whose_origin_is_not_proven_is_refused() -> None:
    async with gateway_to() as gateway:
        assert "same server keys" in await refusal(gateway, forwarded(RegionKeys("other", {"other": b"x" * 32})))
        assert "clocks differ" in await refusal(gateway, forwarded(age_seconds=400))
        other_key = forwarded()
        other_key.raw_path += b"2"
        assert "signature is wrong" in await refusal(gateway, other_key)


async def test_a_server_key_is_accepted_in_both_rounds_of_its_rotation() -> None:
    keys = {"primary": bytes(32), "next": b"x" * 32}
    first, second = RegionKeys("primary", keys), RegionKeys("next", keys)
    assert KEYS.is_signed(first.sign(b"any"), b"any")
    assert first.is_signed(second.sign(b"any"), b"any")
    assert second.is_signed(first.sign(b"any"), b"any")


async def test_a_request_is_counted_only_by_the_region_that_answers_it() -> None:
    traffic = TrafficCounter(lambda: None)
    async with far_node({}, []) as port, gateway_to(port, traffic=traffic) as gateway:
        assert (await exchange(gateway, signed("GET", "/abroad/k"))).status == 200
    async with gateway_to(port, traffic=traffic) as gateway:
        await refusal(gateway)
    counted = traffic.take("node")["region"]
    assert (counted.requests, counted.server_errors) == (1, 1)


async def test_a_region_that_requires_tls_refuses_plain_requests_to_another() -> None:
    async with gateway_to(requires_tls=True) as gateway:
        assert "requires TLS" in await refusal(gateway, forwarded(), 400)


async def test_slow_downloads_do_not_make_other_requests_wait() -> None:
    async with (
        far_node({}, []) as port,
        gateway_to(port) as gateway,
        kept_open(gateway, unsigned("GET", "/of-other/endless"), 300),
    ):
        assert (await exchange(gateway, signed("GET", "/abroad/k"))).status == 200


async def test_one_tenant_cannot_take_all_slots_of_a_region() -> None:
    async with far_node({}, []) as port, gateway_to(port, max_parallel_requests=32) as gateway:
        for _ in range(2):  # The second round shows that the slots are returned.
            async with kept_open(gateway, unsigned("GET", "/of-other/endless"), 20) as statuses:
                assert statuses == [200] * 14 + [503] * 6
                assert (await exchange(gateway, signed("GET", "/abroad/k"))).status == 200
                assert (await exchange(gateway, unsigned("GET", "/abroad/k"))).status == 200


async def test_forwarded_watches_count_as_watches_and_not_as_requests() -> None:
    async with far_node({}, []) as port, gateway_to(port, max_parallel_requests=4) as gateway:
        for _ in range(2):
            async with kept_open(gateway, signed("GET", "/abroad?events=s3%3A%2A"), TENANT_WATCHES + 3) as statuses:
                assert statuses == [200] * TENANT_WATCHES + [503] * 3
                assert (await exchange(gateway, signed("GET", "/abroad/k"))).status == 200


@pytest.mark.parametrize(
    ("method", "headers", "attempts"),
    [("DELETE", {}, 1), ("PUT", {"x-amz-copy-source": "abroad/k", "if-none-match": "*"}, 1), ("GET", {}, 2)],
)
async def test_only_a_read_is_repeated_after_a_lost_connection(
    method: str, headers: dict[str, str], attempts: int
) -> None:
    heard: list[bytes] = []
    async with far_node({}, heard) as first, far_node({}, heard) as second, gateway_to(first, second) as gateway:
        assert "the connection failed" in await refusal(gateway, signed(method, "/abroad/unanswered", b"", headers))
    assert len(heard) == attempts


async def test_a_write_does_not_use_an_idle_connection_that_has_just_been_closed() -> None:
    loop = asyncio.get_running_loop()
    with socket.create_server(("127.0.0.1", 0)) as listening:
        listening.setblocking(False)
        async with gateway_to(listening.getsockname()[1]) as gateway, asyncio.timeout(PATIENCE_SECONDS):

            async def answer() -> socket.socket:
                connection, _ = await loop.sock_accept(listening)
                await loop.sock_recv(connection, 1 << 16)
                await loop.sock_sendall(connection, b"HTTP/1.1 204 No Content\r\n\r\n")
                return connection

            for _ in range(3):
                answering = asyncio.create_task(answer())
                assert (await exchange(gateway, signed("DELETE", "/abroad/k"))).status == 204
                (await answering).close()
