"""Keeps the gRPC channels to the nodes of other regions."""

from __future__ import annotations

import asyncio
from collections import defaultdict
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Final, NamedTuple
from urllib.parse import urlsplit

import grpc
import grpc.aio

from anvil_http.limits import ListenerLimits

Channel = grpc.aio.Channel
CALLS_PER_CHANNEL: Final = 16
"""The lowest stream limit that a node advertises. grpcio would make further calls wait until one has ended."""
_KEPT_CHANNELS: Final = 8
"""The number of channels to one URL that stay open without calls."""
_OVERHEAD_BYTES: Final = 64
_RECONNECT_MILLISECONDS: Final = 500


def message_options(limits: ListenerLimits) -> list[tuple[str, int]]:
    """Return the options with which grpcio accepts all that the listener does."""
    max_bytes = limits.grpc_message_bytes + _OVERHEAD_BYTES
    return [
        ("grpc.max_receive_message_length", max_bytes),
        ("grpc.max_send_message_length", max_bytes),
        ("grpc.max_metadata_size", limits.header_bytes),
        ("grpc.absolute_max_metadata_size", limits.header_bytes),
    ]


def channel_options(limits: ListenerLimits) -> list[tuple[str, int]]:
    """Return the options of a channel that passes calls on."""
    own = [("grpc.enable_retries", 0), ("grpc.enable_http_proxy", 0), ("grpc.use_local_subchannel_pool", 1)]
    return [*message_options(limits), *own]


class Trust(NamedTuple):
    """What a channel accepts from its server."""

    certificates: bytes
    """The trusted certificates in PEM format."""
    name: str = ""
    """The name that the server's certificate must have, if that is not the URL's host."""


@dataclass(eq=False, slots=True)
class PooledChannel:
    url: str
    trust: Trust | None
    channel: Channel
    calls: int = 0


class RegionChannels:
    """A worker's channels, as many for each URL as its calls need. Call `release` after `take` or `connect`."""

    def __init__(self, limits: ListenerLimits) -> None:
        self._options = [
            *channel_options(limits),
            ("grpc.initial_reconnect_backoff_ms", _RECONNECT_MILLISECONDS),
            ("grpc.max_reconnect_backoff_ms", _RECONNECT_MILLISECONDS),
        ]
        self._pools: defaultdict[str, list[PooledChannel]] = defaultdict(list)
        self._trusts: dict[str, Trust | None] = {}

    def take(self, url: str) -> PooledChannel | None:
        """Return a connected channel that has room for a call, if there is one."""
        for pooled in self._with_room(url):
            if pooled.channel.get_state() is grpc.ChannelConnectivity.READY:
                pooled.calls += 1
                return pooled
        return None

    async def connect(self, url: str, trust: Trust | None, timeout_seconds: float) -> PooledChannel:
        """Return a channel for a call once it is connected, with TLS unless `trust` is None. Raises `TimeoutError`."""
        self._trusts[url] = trust
        if (pooled := next(self._with_room(url), None)) is None:
            self._pools[url].append(pooled := PooledChannel(url, trust, self._open(url, trust)))
        pooled.calls += 1
        try:
            async with asyncio.timeout(timeout_seconds):
                await pooled.channel.channel_ready()
        except BaseException:
            await self.release(pooled)
            raise
        return pooled

    async def release(self, pooled: PooledChannel) -> None:
        """End the use of a channel, and close the unused ones that are surplus or trust a former certificate."""
        pooled.calls -= 1
        pool, trust = self._pools[pooled.url], self._trusts[pooled.url]
        kept = [each for each in pool if each.trust == trust][:_KEPT_CHANNELS]
        unused = [each for each in pool if not each.calls and each not in kept]
        for each in unused:
            pool.remove(each)
        for each in unused:
            await each.channel.close(None)

    async def aclose(self) -> None:
        for pooled in [each for pool in self._pools.values() for each in pool]:
            await pooled.channel.close(None)

    def _with_room(self, url: str) -> Iterator[PooledChannel]:
        return (each for each in self._pools[url] if each.calls < CALLS_PER_CHANNEL and each.trust == self._trusts[url])

    def _open(self, url: str, trust: Trust | None) -> Channel:
        parts = urlsplit(url)
        target = parts.netloc if parts.port else f"{parts.netloc}:{80 if trust is None else 443}"
        if trust is None:
            return grpc.aio.insecure_channel(target, self._options)
        name = [("grpc.ssl_target_name_override", trust.name)] if trust.name else []
        return grpc.aio.secure_channel(
            target, grpc.ssl_channel_credentials(trust.certificates), [*self._options, *name]
        )
