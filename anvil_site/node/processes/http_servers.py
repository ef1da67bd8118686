"""Runs several uvicorn servers on inherited sockets in one process, and stops them together.

uvicorn's signal handling is disabled, because it would re-raise the signal after shutdown and skip Anvil's cleanup.
"""

from __future__ import annotations

import asyncio
import contextlib
import socket
from collections.abc import Callable, Generator, Mapping, Sequence
from email.utils import formatdate
from ipaddress import IPv4Network, IPv6Network
from typing import Any

import uvicorn
from starlette.types import ASGIApp
from uvicorn.protocols.http import httptools_impl
from uvicorn.server import ServerState

from anvil_http.eviction import Evictor
from anvil_http.limits import ListenerLimits
from anvil_http.tls.handshakes import PendingHandshakes, TlsSettings
from anvil_site.node.processes.acceptor import Acceptor
from anvil_site.node.processes.load_table import LoadTable
from anvil_site.node.processes.sockets import BACKLOG

REQUEST_BUFFER_BYTES = 1 << 20
"""The body read-ahead of uvicorn's own protocol. Its default of 64 KiB costs extra event loop iterations."""
MAX_CONNECTIONS = 256
"""The connection limit of the console, which uses uvicorn's own protocol and would otherwise have none."""
FIRST_REQUEST_SECONDS = 60.0
"""The time that a connection to the console has to send the headers of its first request."""
PUBLISH_SECONDS = 0.1
"""The maximum delay before other workers see a change in this worker's connection count."""
LOOPBACK_ADDRESSES = ("127.0.0.1", "::1")
_DEFAULT_LIMITS = ListenerLimits()


class _Connections(set[Any]):
    """A server's set of connections, which calls `on_change` shortly after each batch of changes."""

    def __init__(self, on_change: Callable[[], None]) -> None:
        super().__init__()
        self._on_change = on_change
        self._pending = False

    def add(self, connection: Any) -> None:
        super().add(connection)
        self.changed()

    def discard(self, connection: Any) -> None:
        super().discard(connection)
        self.changed()

    def changed(self) -> None:
        if not self._pending:
            self._pending = True
            asyncio.get_running_loop().call_later(PUBLISH_SECONDS, self._notify)

    def _notify(self) -> None:
        self._pending = False
        self._on_change()


class _State(ServerState):
    """The shared state of a server, with default response headers computed on demand.

    uvicorn refreshes them with a timer instead, which wakes an idle process ten times a second.
    """

    def __init__(self, config: uvicorn.Config, connections: _Connections) -> None:
        self._config = config
        super().__init__()
        self.connections = connections

    @property
    def default_headers(self) -> list[tuple[bytes, bytes]]:
        headers = self._config.encoded_headers
        return [(b"date", formatdate(usegmt=True).encode()), *headers] if self._config.date_header else headers

    @default_headers.setter
    def default_headers(self, _headers: list[tuple[bytes, bytes]]) -> None:
        """Ignore the value that uvicorn's constructor assigns."""


class _AbortProtocol(asyncio.Protocol):
    """A protocol that immediately aborts a connection over the limit."""

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        transport.abort()  # type: ignore[attr-defined]


class _ConsoleProtocol(httptools_impl.HttpToolsProtocol):
    """uvicorn's protocol with a timeout for the first request, so that a silent connection releases its slot."""

    def connection_made(self, transport: asyncio.Transport) -> None:  # type: ignore[override]
        super().connection_made(transport)
        self._first_request_timer = self.loop.call_later(FIRST_REQUEST_SECONDS, transport.abort)
        self._answered_at = self.loop.time()

    @property
    def unused_since(self) -> float | None:
        """The time since which the connection has had no complete request, or None while it answers one."""
        is_answering = self.cycle is not None and not self.cycle.more_body and not self.cycle.response_complete
        return None if is_answering or self.transport.get_write_buffer_size() else self._answered_at

    def evict(self) -> None:
        self.transport.abort()

    def on_response_complete(self) -> None:
        self._answered_at = self.loop.time()
        super().on_response_complete()

    def on_headers_complete(self) -> None:
        self._first_request_timer.cancel()
        super().on_headers_complete()

    def connection_lost(self, exc: Exception | None) -> None:
        self._first_request_timer.cancel()
        super().connection_lost(exc)


class _InheritedSocketServer(uvicorn.Server):
    """A uvicorn server that accepts connections on an inherited socket through `Acceptor` instead of asyncio."""

    servers: list[Acceptor]  # type: ignore[assignment]

    def __init__(
        self, config: uvicorn.Config, load: LoadTable | None, max_connections: int | None, tls: TlsSettings | None
    ) -> None:
        super().__init__(config)
        connections = _Connections(self._publish)
        self.server_state = _State(config, connections)
        self._max_connections = max_connections
        self._evictor = Evictor(connections, _DEFAULT_LIMITS.evict_after_seconds)
        self.accepting = asyncio.Event()
        self._stopping = asyncio.Event()
        self._load = load
        self._handshakes = None if tls is None else PendingHandshakes(tls, self._http_protocol, connections.changed)

    async def startup(self, sockets: list[socket.socket] | None = None) -> None:
        await self.lifespan.startup()
        self.servers = [
            Acceptor(
                one,
                self._protocol,
                backlog=self.config.backlog,
                held=self._connection_count,
                room=self._room,
                load=self._load,
            )
            for one in sockets or ()
        ]
        for acceptor in self.servers:
            acceptor.start()
        self.started = True
        self.accepting.set()

    async def shutdown(self, sockets: list[socket.socket] | None = None) -> None:
        """Finish setting up pending connections, then shut down.

        A connection that arrived later would not be notified, so the drain would wait until its timeout and then abort
        that connection's request.
        """
        for acceptor in self.servers:
            acceptor.close()
            await acceptor.wait_closed()
        if self._handshakes is not None:
            for listening in sockets or ():
                listening.close()  # Otherwise clients would queue during the wait, and then be reset.
            await self._handshakes.drain()
        await super().shutdown(sockets)

    async def main_loop(self) -> None:
        """Wait for shutdown without polling, which uvicorn does ten times a second."""
        await self._stopping.wait()

    def leave(self) -> None:
        """Make `serve` return once the in-flight requests have finished."""
        self.should_exit = True
        self._stopping.set()

    def _publish(self) -> None:
        for acceptor in self.servers:
            acceptor.publish()

    def _connection_count(self) -> int:
        return len(self.server_state.connections) + (self._handshakes.count if self._handshakes else 0)

    def _room(self) -> int:
        """Return how many connections can arrive at once and still be served, or be refused with a response."""
        limits: ListenerLimits = getattr(self.config.http_protocol_class, "limits", _DEFAULT_LIMITS)
        capacity = self._max_connections or limits.max_connections + limits.max_refused // 2
        room = capacity - self._connection_count()
        if (handshakes := self._handshakes) is not None:
            return min(room, handshakes.settings.limits.max_handshakes // 2 - handshakes.count)
        return room

    def _protocol(self) -> asyncio.Protocol:
        return self._handshakes.protocol() if self._handshakes else self._http_protocol({})

    def _http_protocol(self, state: Mapping[str, str]) -> asyncio.Protocol:
        is_full = self._max_connections is not None and len(self.server_state.connections) >= self._max_connections
        if is_full and not self._evictor.make_room(asyncio.get_running_loop().time()):
            return _AbortProtocol()
        protocol_class: Any = self.config.http_protocol_class
        protocol: asyncio.Protocol = protocol_class(
            config=self.config, server_state=self.server_state, app_state={**self.lifespan.state, **state}
        )
        return protocol

    @contextlib.contextmanager
    def capture_signals(self) -> Generator[None]:
        yield


class HttpServers:
    """A group of HTTP servers that run and drain together.

    Call `add` for each server, then `serve()`. Calling `drain()` in the same event loop lets requests finish and ends
    `serve()`.
    """

    def __init__(self, *, drain_seconds: float, notice_seconds: float = 0.0) -> None:
        """Create the group.

        A drain accepts connections for another `notice_seconds`, so that load balancers can react.
        """
        httptools_impl.HIGH_WATER_LIMIT = REQUEST_BUFFER_BYTES  # type: ignore[attr-defined]
        self._drain_seconds = drain_seconds
        self._notice_seconds = notice_seconds
        self._servers: list[tuple[_InheritedSocketServer, socket.socket]] = []

    def add(
        self,
        application: ASGIApp,
        descriptor: int,
        *,
        protocol: type[asyncio.Protocol] | None,
        proxies: Sequence[IPv4Network | IPv6Network] | None = None,
        load: LoadTable | None = None,
        tls: TlsSettings | None = None,
    ) -> None:
        """Add a server for `application` on the inherited socket `descriptor`.

        If `protocol` is None, uvicorn's own is used. X-Forwarded-* headers are trusted from `proxies` and from this
        machine, or never if `proxies` is None. `load` is the table used to balance connections among the workers that
        share the socket. With `tls`, the socket accepts both TLS and plain connections.
        """
        http: Any = protocol or _ConsoleProtocol
        config = uvicorn.Config(
            application,
            http=http,
            ws="none",
            lifespan="off",
            interface="asgi3",
            access_log=False,
            log_config=None,
            server_header=False,
            date_header=protocol is None,
            proxy_headers=proxies is not None,
            forwarded_allow_ips=[*LOOPBACK_ADDRESSES, *map(str, proxies or ())],
            backlog=BACKLOG,
            timeout_graceful_shutdown=_whole_seconds(self._drain_seconds),
        )
        max_connections = MAX_CONNECTIONS if protocol is None else None
        server = _InheritedSocketServer(config, load, max_connections, tls)
        self._servers.append((server, socket.socket(fileno=descriptor)))

    async def serve(self) -> None:
        async with asyncio.TaskGroup() as group:
            for server, listening in self._servers:
                group.create_task(server.serve([listening]))

    async def started(self) -> None:
        """Wait until every server is accepting connections."""
        for server, _ in self._servers:
            await server.accepting.wait()

    def set_drain_seconds(self, seconds: float, *, notice_seconds: float) -> None:
        self._drain_seconds = seconds
        self._notice_seconds = notice_seconds
        for server, _ in self._servers:
            server.config.timeout_graceful_shutdown = _whole_seconds(seconds)

    async def drain(self) -> None:
        await asyncio.sleep(self._notice_seconds)
        for server, _ in self._servers:
            server.leave()


def _whole_seconds(seconds: float) -> int:
    return max(1, round(seconds))
