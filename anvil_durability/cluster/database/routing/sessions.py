"""Serves accepted connections: those of local clients by the router's routes, and those of other nodes."""

from __future__ import annotations

import asyncio
import contextlib
import functools
import os
import socket
import struct
import time
from collections.abc import Callable
from typing import NamedTuple

from anvil_durability.cluster.database.routing.relay import Stream, relay
from anvil_durability.cluster.database.routing.tunnel import (
    CONNECTION_ERRORS,
    Handler,
    TlsContexts,
    TunnelServer,
    open_tunnel,
)
from anvil_durability.cluster.database.state import (
    AGENT_PORT,
    HOLD_SECONDS,
    MANUAL,
    STANDBY_PORT,
)
from anvil_durability.cluster.membership import Member

NO_PRIMARY = (
    "This node reaches no primary of the cluster's database. Check its network, start a majority of the database "
    f"nodes, or see {MANUAL}."
)
NO_HOME = (
    "This node does not reach the region that has the global database. Check that its nodes run, and that their ports "
    "are open to this machine, or see docs/deploy/regions.md."
)
_SEARCH_SECONDS = 0.1
_CANCEL_REQUEST = struct.pack("!I", 80877102)
_MAX_STARTUP_BYTES = 10000
_HEAD_START_SECONDS = 1.5
"""The time for which a new primary is reserved for waiting requests. Background work reconnects afterwards."""
_MAX_HANDSHAKES = 2
"""After a failover all pools reconnect at once. A busy primary would finish no handshake before its timeout."""
_MAX_DISTANT_HANDSHAKES = 32
"""A handshake with another region mostly waits for the network, and a queue would look like a cut."""


class Routes(NamedTuple):
    generation: int = 0
    primary: Member | None = None
    readers: tuple[Member, ...] = ()
    """The standbys that offer reads, starting with the local one."""


class Entrance(NamedTuple):
    """Identifies a listening socket."""

    port: int
    peer: Member | None = None
    """The target of a socket for replication."""


NETWORK = Entrance(0)
"""The TCP socket to which other nodes connect."""


class Sessions:
    """The connections of one process. Only the thread of the event loop may use an instance."""

    def __init__(
        self, tls: TlsContexts, local: TunnelServer | None, on_failure: Callable[[], None], *, is_distant: bool = False
    ) -> None:
        """Connections to the node of `local` bypass the network. `on_failure` reports an unreachable primary."""
        self.routes = Routes()
        self._reserved_until = 0.0
        self._tls = tls
        self._local = local
        self._on_failure = on_failure
        self._sessions: dict[asyncio.StreamWriter, tuple[Member, str]] = {}
        """The node and the service that each client uses."""
        self._connecting: set[asyncio.Timeout] = set()
        self._tasks: set[object] = set()
        self._handshakes = asyncio.Semaphore(_MAX_DISTANT_HANDSHAKES if is_distant else _MAX_HANDSHAKES)
        self._is_distant = is_distant

    def reroute(self, routes: Routes) -> None:
        """Follow new routes, and end the sessions on all others."""
        if routes.primary != self.routes.primary:
            self._reserved_until = 0.0 if self._is_distant else time.monotonic() + _HEAD_START_SECONDS
            while self._connecting:
                self._connecting.pop().reschedule(0)
        self.routes = routes
        valid = {(routes.primary, "primary"), *((reader, "standby") for reader in routes.readers)}
        for writer in [writer for writer, route in self._sessions.items() if route not in valid]:
            writer.transport.abort()

    def adopt(self, entrance: Entrance, connection: socket.socket) -> None:
        """Serve an accepted connection, and close it afterwards."""
        self._tasks.add(task := asyncio.create_task(self._adopt(entrance, connection)))
        task.add_done_callback(self._tasks.discard)

    async def _adopt(self, entrance: Entrance, connection: socket.socket) -> None:
        serve: Handler
        serve, context = functools.partial(self._serve, entrance.peer, entrance.port), None
        if self._local is not None and entrance == NETWORK:
            serve, context = self._tls.guard(self._local.serve), self._tls.server
        elif self._local is not None and entrance.port == AGENT_PORT:
            serve = self._local.serve_forwarded
        with contextlib.suppress(*CONNECTION_ERRORS):
            await asyncio.get_running_loop().connect_accepted_socket(
                lambda: asyncio.StreamReaderProtocol(asyncio.StreamReader(), serve), connection, ssl=context
            )

    async def _serve(
        self, peer: Member | None, port: int, reader: asyncio.StreamReader, writer: asyncio.StreamWriter
    ) -> None:
        self._tasks.add(task := asyncio.current_task())  # The event loop holds only a weak reference.
        try:
            with contextlib.closing(writer), contextlib.suppress(*CONNECTION_ERRORS, asyncio.CancelledError):
                header = await reader.readexactly(4)
                startup = header + await reader.readexactly(min(int.from_bytes(header), _MAX_STARTUP_BYTES) - 4)
                if startup[4:8] == _CANCEL_REQUEST:
                    # A cancelled wait for a standby would publish the commit and report success without a copy.
                    return
                if port == STANDBY_PORT:
                    await self._relay_to_standby((reader, writer), startup)
                elif peer is None:
                    await self._relay_to_primary((reader, writer), startup)
                else:
                    server = await open_tunnel(self._tls, peer, "replication", self.routes.generation)
                    server[1].write(startup)
                    await relay((reader, writer), server)
        finally:
            self._sessions.pop(writer, None)
            self._tasks.discard(task)

    async def _relay_to_primary(self, client: Stream, startup: bytes) -> None:
        deadline = time.monotonic() + HOLD_SECONDS
        while not client[0].at_eof() and not client[1].is_closing():
            must_yield = time.monotonic() < self._reserved_until and _has_lower_priority(client[1])
            if (primary := self.routes.primary) is not None and not must_yield:
                with contextlib.suppress(*CONNECTION_ERRORS):
                    await self._relay_to(primary, "primary", client, startup)
                    return
                self._on_failure()
            if time.monotonic() >= deadline:
                break
            await asyncio.sleep(_SEARCH_SECONDS)
        if not client[1].is_closing():
            fields = f"SFATAL\0VFATAL\0C57P03\0M{NO_HOME if self._is_distant else NO_PRIMARY}\0\0".encode()
            client[1].write(b"E" + struct.pack("!I", len(fields) + 4) + fields)

    async def _relay_to_standby(self, client: Stream, startup: bytes) -> None:
        for standby in self.routes.readers:
            with contextlib.suppress(*CONNECTION_ERRORS):
                await self._relay_to(standby, "standby", client, startup)
                return

    async def _relay_to(self, host: Member, service: str, client: Stream, startup: bytes) -> None:
        requests = responses = None
        if self._local is not None and self._local.node == host:
            server, requests, responses = await self._local.connect(service)
        elif service == "primary":
            server = await self._connect_to_primary(host, client)
        else:
            server = await open_tunnel(self._tls, host, service, self.routes.generation)
        self._sessions[client[1]] = host, service
        server[1].write(startup)
        await relay(client, server, requests, responses)

    async def _connect_to_primary(self, primary: Member, client: Stream) -> Stream:
        """Open a tunnel in turn with other clients. A change of the primary raises TimeoutError at once."""
        async with asyncio.timeout(None) as attempt:
            self._connecting.add(attempt)
            try:
                async with self._handshakes:
                    if client[0].at_eof():
                        raise ConnectionAbortedError
                    return await open_tunnel(self._tls, primary, "primary", self.routes.generation)
            finally:
                self._connecting.discard(attempt)


def _has_lower_priority(client: asyncio.StreamWriter) -> bool:
    """Return whether the process at the other end of a Unix socket runs at a lower priority, as the steward does."""
    credentials = client.get_extra_info("socket").getsockopt(
        socket.SOL_SOCKET, socket.SO_PEERCRED, struct.calcsize("3i")
    )
    pid, _, _ = struct.unpack("3i", credentials)
    return os.getpriority(os.PRIO_PROCESS, pid) > os.getpriority(os.PRIO_PROCESS, 0)
