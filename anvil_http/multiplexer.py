"""Detects whether a connection uses HTTP/1.1 or HTTP/2 from its first bytes, and passes it to that protocol.

`MuxProtocol` is a class for uvicorn's `http=` setting. `mux_protocol()` creates a subclass with other limits or a gRPC
handler.
"""

from __future__ import annotations

import asyncio
from typing import Any, ClassVar, cast
from weakref import WeakKeyDictionary

from starlette.types import ASGIApp
from uvicorn.config import Config
from uvicorn.server import ServerState

from anvil_http.connection_stats import ConnectionStats
from anvil_http.eviction import Evictor
from anvil_http.http1.protocol import Http1Protocol
from anvil_http.http1.upgrades import UpgradeHandler
from anvil_http.http2.connection import PREFACE
from anvil_http.http2.protocol import Http2Protocol, StreamHandler
from anvil_http.limits import ListenerLimits


def is_http2(start: bytes) -> bool | None:
    """Return whether a connection that begins with `start` uses HTTP/2, or None if more bytes are needed."""
    if len(start) < len(PREFACE):
        return None if PREFACE.startswith(start) else False
    return start.startswith(PREFACE)


class MuxProtocol(asyncio.Protocol):
    """Buffers input until the HTTP version is known, then replaces itself with that protocol and replays the input."""

    limits: ClassVar[ListenerLimits] = ListenerLimits()
    grpc: ClassVar[StreamHandler | None] = None
    refusal: ClassVar[ASGIApp | None] = None
    upgrade: ClassVar[UpgradeHandler | None] = None
    census: ClassVar[ConnectionStats] = ConnectionStats()
    _evictors: ClassVar[WeakKeyDictionary[ServerState, Evictor]] = WeakKeyDictionary()

    def __init__(
        self,
        config: Config,
        server_state: ServerState,
        app_state: dict[str, Any],
        _loop: asyncio.AbstractEventLoop | None = None,
    ) -> None:
        self._arguments: tuple[Any, ...] = (config, server_state, app_state, _loop)
        self._connections: set[Any] = server_state.connections
        self._loop = _loop or asyncio.get_event_loop()
        self._state = server_state
        self.unused_since = self._loop.time()
        self._start = b""
        self._transport: asyncio.Transport | None = None
        self._timer: asyncio.TimerHandle | None = None
        self._refused = False
        self._draining = False

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        # uvloop's transports do not derive from asyncio's.
        self._transport = transport = cast("asyncio.Transport", transport)
        limits, count = self.limits, len(self._connections)
        timeout_seconds = limits.first_bytes_seconds
        if count >= limits.max_connections and not self._make_room():
            self.census.refused("connections")
            if count >= limits.max_connections + limits.max_refused or type(self).refusal is None:
                transport.abort()
                return
            self._refused = True
            timeout_seconds = limits.refused_seconds
        self._connections.add(self)
        self._timer = self._loop.call_later(timeout_seconds, self._expire)

    def _make_room(self) -> bool:
        if (evictor := self._evictors.get(self._state)) is None:
            evictor = self._evictors[self._state] = Evictor(self._connections, self.limits.evict_after_seconds)
        return evictor.make_room(self._loop.time())

    def evict(self) -> None:
        assert self._transport is not None
        self._transport.abort()

    def data_received(self, data: bytes) -> None:
        self._start += data
        http2 = is_http2(self._start)
        if http2 is None:
            return
        self._unregister()
        transport, start = self._transport, self._start
        assert transport is not None
        protocol: Http1Protocol | Http2Protocol
        kwargs: dict[str, Any] = {"limits": self.limits, "census": self.census}
        if self._refused:
            kwargs["refusal"] = type(self).refusal
        if http2:
            protocol = Http2Protocol(*self._arguments, **kwargs, handler=self.grpc)
            start = start[len(PREFACE) :]
        else:
            protocol = Http1Protocol(*self._arguments, **kwargs, upgrade=type(self).upgrade)
        transport.set_protocol(protocol)
        protocol.connection_made(transport)
        if self._draining:
            protocol.shutdown()
        if self._refused:
            self._loop.call_later(self.limits.refused_seconds, transport.abort)
        if start:
            protocol.data_received(start)

    def _expire(self) -> None:
        assert self._transport is not None
        self.census.refused("timeout")
        self._transport.abort()

    def connection_lost(self, exc: Exception | None) -> None:
        self._unregister()

    def _unregister(self) -> None:
        self._connections.discard(self)
        if self._timer is not None:
            self._timer.cancel()

    def shutdown(self) -> None:
        """Begin a graceful shutdown, allowing a moment for a first request that may be in transit."""
        assert self._transport is not None
        assert self._timer is not None
        self._draining = True
        self._timer.cancel()
        self._timer = self._loop.call_later(self.limits.last_request_seconds, self._transport.close)


def mux_protocol(
    limits: ListenerLimits | None = None,
    grpc: StreamHandler | None = None,
    refusal: ASGIApp | None = None,
    upgrade: UpgradeHandler | None = None,
) -> type[MuxProtocol]:
    """Return a `MuxProtocol` subclass with the given limits and handler for gRPC calls.

    `refusal` is the application that serves connections over the limit, which are otherwise dropped. `upgrade` may take
    over HTTP/1.1 connections.
    """

    class BoundMuxProtocol(MuxProtocol):
        pass

    BoundMuxProtocol.limits = limits or ListenerLimits()
    BoundMuxProtocol.grpc = grpc
    BoundMuxProtocol.refusal = None if refusal is None else staticmethod(refusal)
    BoundMuxProtocol.upgrade = None if upgrade is None else staticmethod(upgrade)
    BoundMuxProtocol.census = ConnectionStats()
    return BoundMuxProtocol
