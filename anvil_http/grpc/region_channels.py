"""Keeps the gRPC channels to the nodes of other regions."""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Final, NamedTuple
from urllib.parse import urlsplit

import grpc
import grpc.aio

from anvil_http.limits import ListenerLimits

Channel = grpc.aio.Channel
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


class RegionChannels:
    """A worker's channels, one for each URL. A replaced channel stays open until its calls have ended."""

    def __init__(self, limits: ListenerLimits) -> None:
        self._options = [
            *channel_options(limits),
            ("grpc.initial_reconnect_backoff_ms", _RECONNECT_MILLISECONDS),
            ("grpc.max_reconnect_backoff_ms", _RECONNECT_MILLISECONDS),
        ]
        self._current: dict[str, tuple[Channel, Trust | None]] = {}
        self._users: Counter[Channel] = Counter()

    def is_connected(self, url: str) -> bool:
        return url in self._current and self._current[url][0].get_state() is grpc.ChannelConnectivity.READY

    async def connect(self, url: str, trust: Trust | None, timeout_seconds: float) -> None:
        """Connect to the URL, with TLS unless `trust` is None. Raises `TimeoutError`."""
        if url not in self._current or self._current[url][1] != trust:
            former, self._current[url] = self._current.get(url), (self._open(url, trust), trust)
            if former is not None:
                await self._close_if_unused(former[0])
        async with self.using(url) as channel, asyncio.timeout(timeout_seconds):
            await channel.channel_ready()

    @asynccontextmanager
    async def using(self, url: str) -> AsyncIterator[Channel]:
        channel = self._current[url][0]
        self._users[channel] += 1
        try:
            yield channel
        finally:
            self._users[channel] -= 1
            if self._current[url][0] is not channel:
                await self._close_if_unused(channel)

    async def aclose(self) -> None:
        for channel, _ in self._current.values():
            await channel.close(None)

    async def _close_if_unused(self, channel: Channel) -> None:
        if not self._users[channel]:
            del self._users[channel]
            await channel.close(None)

    def _open(self, url: str, trust: Trust | None) -> Channel:
        parts = urlsplit(url)
        target = parts.netloc if parts.port else f"{parts.netloc}:{80 if trust is None else 443}"
        if trust is None:
            return grpc.aio.insecure_channel(target, self._options)
        name = [("grpc.ssl_target_name_override", trust.name)] if trust.name else []
        return grpc.aio.secure_channel(
            target, grpc.ssl_channel_credentials(trust.certificates), [*self._options, *name]
        )
