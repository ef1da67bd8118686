"""Routes local PostgreSQL connections to the primary, so that the database URLs of a node never change.

After a failover, all pools reconnect at once. Their connections wait here until there is a primary, and their timeout
is long. With a short one, each would reach the front of the queue just before its client gives up, and a busy primary
would complete none.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import socket
import threading
from collections.abc import Callable, Coroutine, Iterable, Mapping
from pathlib import Path
from typing import Any, TypeVar

import uvloop

from anvil_durability.cluster.database.report import AgentReport, find_primary
from anvil_durability.cluster.database.routing.forwarders import Forwarders
from anvil_durability.cluster.database.routing.sessions import NETWORK, Entrance, Routes, Sessions
from anvil_durability.cluster.database.routing.tunnel import (
    CONNECTION_ERRORS,
    TlsContexts,
    TunnelServer,
    open_tunnel,
    request_report,
)
from anvil_durability.cluster.database.state import (
    AGENT_PORT,
    HOME_PORT,
    PRIMARY_PORT,
    STANDBY_PORT,
    socket_path,
)
from anvil_durability.cluster.membership import Member
from dataplane.runtime.clock import seconds_to_next_multiple

_T = TypeVar("_T")

_POLL_SECONDS = 1.0
_SEARCH_SECONDS = 0.1
_DISTANT_SEARCH_SECONDS = 0.5
_BACKLOG = 1024


class Router:
    """Polls the database agents and accepts connections, in a thread of its own. Other threads call its methods."""

    def __init__(
        self,
        tls: TlsContexts,
        directory: Path,
        generation: int,
        local: TunnelServer | None = None,
        forwarders: Forwarders | None = None,
        *,
        is_distant: bool = False,
    ) -> None:
        """Listen in `directory`. The router itself serves connections while none of the `forwarders` runs.

        A router that `is_distant` leads from a guest to the primary of its home.
        """
        self._is_distant = is_distant
        self.reports: Mapping[Member, AgentReport] = {}
        """The last reports of the members that respond."""
        self.primary: Member | None = None
        self.on_change: Callable[[], None] = lambda: None
        """The router's thread calls this when a route has changed."""
        self._tls = tls
        self._directory = directory
        self._generation = generation
        self._local = local
        self._watched: set[Member] = set()
        self._configured: tuple[set[Member], dict[Member, int]] | None = None
        self._polled: set[Member] = set()
        self._pollers: dict[Member, asyncio.Task[None]] = {}
        self._listeners: dict[Entrance, asyncio.Task[None]] = {}
        self._forwarders = forwarders
        self._sessions = Sessions(tls, local, self._wake_pollers, is_distant=is_distant)
        self._sessions.reroute(Routes(generation))
        self._poll_early = asyncio.Event()
        self._loop = uvloop.new_event_loop()
        self._thread = threading.Thread(target=self._loop.run_forever, name="database-router", daemon=True)
        self._thread.start()

    def configure(self, watched: Iterable[Member], peers: Mapping[Member, int]) -> None:
        """Poll the `watched` members, and offer a numbered socket for replication with each of `peers`."""
        if (wanted := (set(watched), dict(peers))) != self._configured:
            self._configured = None  # A failure may leave it partly applied.
            self._call(self._configure(*wanted))
            self._configured = wanted

    def accept(self, listener: socket.socket) -> None:
        """Serve other nodes on a bound TCP socket."""
        assert self._local is not None
        listener.listen(_BACKLOG)
        self._call(self._start(listener))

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
    def generation(self) -> int:
        """The oldest generation that is accepted. A distant router never goes back to an earlier one."""
        return self._generation

    @property
    def has_polled_all(self) -> bool:
        """Whether every watched member has responded or failed at least once."""
        return self._watched <= self._polled

    def _call(self, work: Coroutine[Any, Any, _T]) -> _T:
        return asyncio.run_coroutine_threadsafe(work, self._loop).result()

    async def _close(self) -> None:
        tasks = asyncio.all_tasks() - {asyncio.current_task()}
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)

    async def _start(self, listener: socket.socket) -> None:
        self._listeners[NETWORK] = asyncio.create_task(self._accept(NETWORK, listener))
        if self._forwarders is not None:
            self._listen(Entrance(AGENT_PORT))
            self._forwarders.start(self._sessions.routes, self._wake_pollers)

    async def _configure(self, watched: set[Member], peers: Mapping[Member, int]) -> None:
        self._watched = watched
        self._start_pollers()
        ports = (HOME_PORT,) if self._is_distant else (PRIMARY_PORT, STANDBY_PORT)
        wanted = {*map(Entrance, ports), *(Entrance(port, peer) for peer, port in peers.items())}
        for entrance in self._listeners.keys() - wanted:
            if entrance.peer is not None:
                self._listeners.pop(entrance).cancel()
        for entrance in wanted - self._listeners.keys():
            self._listen(entrance)

    def _listen(self, entrance: Entrance) -> None:
        path = socket_path(self._directory, entrance.port)
        path.unlink(missing_ok=True)
        with contextlib.ExitStack() as on_failure:
            listener = on_failure.enter_context(socket.socket(socket.AF_UNIX))
            listener.bind(str(path))
            listener.listen(_BACKLOG)
            if os.geteuid() == 0:
                os.chown(path, self._directory.stat().st_uid, -1, follow_symlinks=False)
            on_failure.pop_all()
        self._listeners[entrance] = asyncio.create_task(self._accept(entrance, listener))

    async def _accept(self, entrance: Entrance, listener: socket.socket) -> None:
        forwarders = None if entrance.port in (AGENT_PORT, STANDBY_PORT) else self._forwarders
        with listener:
            listener.setblocking(False)
            while True:
                try:
                    connection, _ = await self._loop.sock_accept(listener)
                except OSError:  # The process may have run out of descriptors.
                    await asyncio.sleep(_SEARCH_SECONDS)
                    continue
                if forwarders is not None and forwarders.hand_over(entrance, connection):
                    connection.close()
                else:
                    self._sessions.adopt(entrance, connection)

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
        report = None
        try:
            while member in self._members():
                report = await request_report(stream, report)
                self._record(member, report)
                await self._pause()
        finally:
            stream[1].transport.abort()

    async def _pause(self) -> None:
        is_settled = self.primary and not self._sessions.routes.readers
        search_seconds = _DISTANT_SEARCH_SECONDS if self._is_distant else _SEARCH_SECONDS
        with contextlib.suppress(TimeoutError):
            # The pollers wake up together, which costs less than one after the other.
            async with asyncio.timeout(seconds_to_next_multiple(_POLL_SECONDS) if is_settled else search_seconds):
                await self._poll_early.wait()

    def _record(self, member: Member, report: AgentReport | None) -> None:
        others = {other: found for other, found in self.reports.items() if other != member}
        self.reports = others if report is None else {**others, member: report}
        self._polled.add(member)
        primary, local = find_primary(self.reports, self._generation), self._local and self._local.node
        if self._is_distant and primary is not None and self.reports[primary].is_recovering:
            primary = None  # Its database may still be empty.
        if self._is_distant and primary is not None:
            self._generation = self.reports[primary].generation
        readers = [
            host for host, found in self.reports.items() if found.offers_reads and found.generation == self._generation
        ]
        readers.sort(key=lambda host: (host != local, host.name))
        # A command follows a newer generation. A node must restart first, because its caches are outdated.
        generation = self.reports[primary].generation if primary and self._local is None else self._generation
        if (routes := Routes(generation, primary, tuple(readers))) != self._sessions.routes:
            self.primary = primary
            self._sessions.reroute(routes)
            if self._forwarders is not None:
                self._forwarders.reroute(routes)
            self._wake_pollers()
            self.on_change()
        self._start_pollers()
