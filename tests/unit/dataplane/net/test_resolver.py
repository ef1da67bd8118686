"""Names of nodes are looked up within bounds, and what was found lasts while no name server answers."""

from __future__ import annotations

import asyncio
import socket

import pytest
from aiohttp.abc import AbstractResolver, ResolveResult

from dataplane.net import resolver as net_resolver
from dataplane.net.resolver import CachingResolver


class NameServer(AbstractResolver):
    """`address` is what it says; while `dead` it says nothing."""

    def __init__(self) -> None:
        self.address = "10.0.0.1"
        self.lives = asyncio.Event()
        self.lives.set()
        self.error: Exception | None = None
        self.asked = 0

    async def resolve(
        self, host: str, port: int = 0, family: socket.AddressFamily = socket.AF_INET
    ) -> list[ResolveResult]:
        self.asked += 1
        await self.lives.wait()
        if self.error is not None:
            raise self.error
        return [ResolveResult(hostname=host, host=self.address, port=port, family=family, proto=0, flags=0)]

    async def close(self) -> None:
        """Nothing is open."""


@pytest.fixture(autouse=True)
def _soon(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(net_resolver, "FALLBACK_SECONDS", 0.01)
    monkeypatch.setattr(net_resolver, "MAX_SECONDS", 0.05)


async def address_of(resolver: CachingResolver) -> str:
    return (await resolver.resolve("anvil2", 7443))[0]["host"]


async def test_what_was_found_lasts_while_no_name_server_answers() -> None:
    server = NameServer()
    resolver = CachingResolver(server)
    assert await address_of(resolver) == "10.0.0.1"
    server.lives.clear()
    server.address = "10.0.0.2"
    assert [await address_of(resolver) for _ in range(3)] == ["10.0.0.1"] * 3
    assert server.asked == 2, "a look-up that is under way is not begun again"
    server.lives.set()
    assert await address_of(resolver) == "10.0.0.2"
    server.error = socket.gaierror(-2, "Name or service not known")
    assert await address_of(resolver) == "10.0.0.2"
    await resolver.close()


async def test_a_name_that_was_never_found_is_an_error_in_bounded_time() -> None:
    server = NameServer()
    resolver = CachingResolver(server)
    server.lives.clear()
    with pytest.raises(OSError, match="no DNS server answers for anvil2"):
        await address_of(resolver)
    server.lives.set()
    server.error = UnicodeError("label too long")
    with pytest.raises(OSError, match="is not a host name"):
        await CachingResolver(server).resolve("a" * 64)
    await resolver.close()


async def test_the_machine_knows_itself() -> None:
    resolver = CachingResolver()
    [found, *_] = await resolver.resolve("localhost", 7443)
    assert (found["host"], found["port"], found["family"]) == ("127.0.0.1", 7443, socket.AF_INET)
    await resolver.close()
