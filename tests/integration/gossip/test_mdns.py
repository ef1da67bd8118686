"""Nodes on one network find each other without being told an address; those of another cluster do not."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from zeroconf.asyncio import AsyncZeroconf

from gossip.addresses import ClusterAddress
from gossip.discovery.mdns import MdnsDiscovery
from tests.support.waiting import until


@asynccontextmanager
async def announced(name: str, cluster: str, port: int) -> AsyncIterator[MdnsDiscovery]:
    address = ClusterAddress("ip4", "127.0.0.1", port)
    network = MdnsDiscovery(name, [cluster], [address], address)
    running = asyncio.create_task(network.run(lambda: None))
    yield network
    running.cancel()
    with contextlib.suppress(asyncio.CancelledError):
        await running


async def test_nodes_of_one_cluster_are_found_and_forgotten() -> None:
    async with announced("node-a", "ours", 7001) as first:
        async with announced("node-b", "theirs", 7002) as stranger, announced("node-c", "ours", 7003) as second:
            await until(lambda: list(first()) == [ClusterAddress("ip4", "127.0.0.1", 7003)], "the second is found")
            await until(lambda: list(second()) == [ClusterAddress("ip4", "127.0.0.1", 7001)], "the first is found")
            assert not stranger()
        await until(lambda: not first(), "it is gone")


async def test_odd_announcements_end_nothing() -> None:
    """Anybody on the network can make them."""
    network = MdnsDiscovery("node-a", ["ours"], [], ClusterAddress("ip4", "127.0.0.1", 7001))
    found: list[str] = []
    async with AsyncZeroconf(interfaces=["127.0.0.1"]) as zeroconf:
        for name in (
            "an.odd.name._other._udp.local.",
            "\x00._anvil._udp.local.",
            "a" * 300 + "._anvil._udp.local.",
            "",
        ):
            await network._look_up(zeroconf.zeroconf, name, lambda: found.append("one"))
    assert not found and not network()
