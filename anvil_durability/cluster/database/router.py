"""Routes local PostgreSQL connections to the primary, so that the database URLs of a node never change."""

from __future__ import annotations

import asyncio
import contextlib
import functools
import os
import socket
import struct
import threading
import time
from collections.abc import Coroutine, Iterable, Mapping
from pathlib import Path
from typing import Any, TypeVar

import uvloop

from anvil_durability.cluster.database.relay import Stream, relay
from anvil_durability.cluster.database.report import AgentReport, find_primary
from anvil_durability.cluster.database.state import HOLD_SECONDS, MANUAL, PRIMARY_PORT, STANDBY_PORT, socket_path
from anvil_durability.cluster.database.tunnel import (
    CONNECTION_ERRORS,
    TlsContexts,
    TunnelServer,
    open_tunnel,
    request_report,
)
from anvil_durability.cluster.membership import Member

_T = TypeVar("_T")

NO_PRIMARY = f"The cluster's database has no primary. Start a majority of the database nodes, or see {MANUAL}."
_POLL_SECONDS = 1.0
_SEARCH_SECONDS = 0.1
_CANCEL_REQUEST = struct.pack("!I", 80877102)
_MAX_STARTUP_BYTES = 10000
_BACKLOG = 1024
_MAX_HANDSHAKES = 2
"""After a failover all pools reconnect at once. A busy primary would finish no handshake before its timeout."""


class Router:
    """Polls the database agents and relays connections, in a thread of its own. Other threads call its methods."""

    def __init__(self, tls: TlsContexts, directory: Path, generation: int, local: TunnelServer | None = None) -> None:
        """Listen in `directory`. Connections to the node of `local` bypass the network."""
        self.reports: Mapping[Member, AgentReport] = {}
        """The last reports of the members that respond."""
        self.primary: Member | None = None
        self._tls = tls
        self._directory = directory
        self._generation = generation
        self._local = local
        self._watched: set[Member] = set()
        self._polled: set[Member] = set()
        self._pollers: dict[Member, asyncio.Task[None]] = {}
        self._listeners: dict[tuple[Member | None, int], asyncio.Server] = {}
        self._sessions: dict[asyncio.StreamWriter, tuple[Member, str]] = {}
        """The node and the service that each client uses."""
        self._readers: list[Member] = []
        """The standbys that offer reads, starting with the local one."""
        self._connecting: set[asyncio.Timeout] = set()
        self._poll_early = asyncio.Event()
        self._tasks: set[object] = set()
        self._handshakes = asyncio.Semaphore(_MAX_HANDSHAKES)
        self._loop = uvloop.new_event_loop()
        self._server: asyncio.Server | None = None
        self._thread = threading.Thread(target=self._loop.run_forever, name="database-router", daemon=True)
        self._thread.start()

    def configure(self, watched: Iterable[Member], peers: Mapping[Member, int]) -> None:
        """Poll the `watched` members, and offer a numbered socket for replication with each of `peers`."""
        self._call(self._configure(set(watched), peers))

    def accept(self, listener: socket.socket) -> None:
        """Serve other nodes on a bound TCP socket."""
        assert self._local is not None
        server = asyncio.start_server(self._local.serve, sock=listener, ssl=self._tls.server, backlog=_BACKLOG)
        self._server = self._call(server)

    def poll_now(self) -> None:
        self._loop.call_soon_threadsafe(self._wake_pollers)

    def _wake_pollers(self) -> None:
        self._poll_early.set()
        self._poll_early.clear()

    def close(self) -> None:
        self._call(self._close())
        self._loop.call_soon_threadsafe(self._loop.stop)
        self._thread.join()
        self._loop.close()

    @property
    def has_polled_all(self) -> bool:
        """Whether every watched member has responded or failed at least once."""
        return self._watched <= self._polled

    def _call(self, work: Coroutine[Any, Any, _T]) -> _T:
        return asyncio.run_coroutine_threadsafe(work, self._loop).result()

    async def _close(self) -> None:
        for server in filter(None, (self._server, *self._listeners.values())):
            server.close()
        tasks = asyncio.all_tasks() - {asyncio.current_task()}
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)

    async def _configure(self, watched: set[Member], peers: Mapping[Member, int]) -> None:
        self._watched = watched
        self._start_pollers()
        routes: set[tuple[Member | None, int]] = {(None, PRIMARY_PORT), (None, STANDBY_PORT), *peers.items()}
        for route in self._listeners.keys() - routes:
            self._listeners.pop(route).close()
        for member, port in routes - self._listeners.keys():
            path, serve = socket_path(self._directory, port), functools.partial(self._serve, member, port)
            path.unlink(missing_ok=True)
            self._listeners[member, port] = await asyncio.start_unix_server(serve, str(path), backlog=_BACKLOG)
            if os.geteuid() == 0:
                os.chown(path, self._directory.stat().st_uid, -1, follow_symlinks=False)

    def _members(self) -> set[Member]:
        """Return the watched members and the hosts that they know, in case this node's list is outdated."""
        reports = (report for member, report in self.reports.items() if member in self._watched)
        return self._watched.union(*(report.hosts for report in reports))

    def _start_pollers(self) -> None:
        for member in self._members() - self._pollers.keys():
            self._pollers[member] = asyncio.create_task(self._poll(member))

    async def _poll(self, member: Member) -> None:
        while member in self._members():
            try:
                await self._follow(member)
            except CONNECTION_ERRORS:
                self._record(member, None)
                await self._pause()
        del self._pollers[member]
        self._record(member, None)

    async def _follow(self, member: Member) -> None:
        if self._local is not None and member == self._local.node:
            self._record(member, self._local.report())
            await self._pause()
            return
        stream = await open_tunnel(self._tls, member, "report")
        try:
            while member in self._members():
                self._record(member, await request_report(stream))
                await self._pause()
        finally:
            stream[1].transport.abort()

    async def _pause(self) -> None:
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(_POLL_SECONDS if self.primary and not self._readers else _SEARCH_SECONDS):
                await self._poll_early.wait()

    def _record(self, member: Member, report: AgentReport | None) -> None:
        others = {other: found for other, found in self.reports.items() if other != member}
        self.reports = others if report is None else {**others, member: report}
        self._polled.add(member)
        primary, local = find_primary(self.reports, self._generation), self._local and self._local.node
        readers = [
            host for host, found in self.reports.items() if found.offers_reads and found.generation == self._generation
        ]
        readers.sort(key=lambda host: (host != local, host.name))
        if (primary, readers) != (self.primary, self._readers):
            self._reroute(primary, readers)
        self._start_pollers()

    def _reroute(self, primary: Member | None, readers: list[Member]) -> None:
        if primary != self.primary:
            while self._connecting:
                self._connecting.pop().reschedule(0)
        self.primary, self._readers = primary, readers
        routes = {(primary, "primary"), *((reader, "standby") for reader in readers)}
        for writer in [writer for writer, route in self._sessions.items() if route not in routes]:
            writer.transport.abort()
        self._wake_pollers()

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
                    server = await open_tunnel(self._tls, peer, "replication", self._generation)
                    server[1].write(startup)
                    await relay((reader, writer), server)
        finally:
            self._sessions.pop(writer, None)
            self._tasks.discard(task)

    async def _relay_to_primary(self, client: Stream, startup: bytes) -> None:
        deadline = time.monotonic() + HOLD_SECONDS
        while not client[0].at_eof() and not client[1].is_closing():
            if (primary := self.primary) is not None:
                with contextlib.suppress(*CONNECTION_ERRORS):
                    await self._relay_to(primary, "primary", client, startup)
                    return
                self._wake_pollers()
            if time.monotonic() >= deadline:
                break
            await asyncio.sleep(_SEARCH_SECONDS)
        if not client[1].is_closing():
            fields = f"SFATAL\0VFATAL\0C57P03\0M{NO_PRIMARY}\0\0".encode()
            client[1].write(b"E" + struct.pack("!I", len(fields) + 4) + fields)

    async def _relay_to_standby(self, client: Stream, startup: bytes) -> None:
        for standby in self._readers:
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
            server = await open_tunnel(self._tls, host, service, self._generation)
        self._sessions[client[1]] = host, service
        server[1].write(startup)
        await relay(client, server, requests, responses)

    async def _connect_to_primary(self, primary: Member, client: Stream) -> Stream:
        """Open a tunnel in turn with other clients. A change of the primary raises TimeoutError at once."""
        # A command follows a newer generation. A node must restart first, because its caches are outdated.
        generation = self.reports[primary].generation if self._local is None else self._generation
        async with asyncio.timeout(None) as attempt:
            self._connecting.add(attempt)
            try:
                async with self._handshakes:
                    if client[0].at_eof():
                        raise ConnectionAbortedError
                    return await open_tunnel(self._tls, primary, "primary", generation)
            finally:
                self._connecting.discard(attempt)
