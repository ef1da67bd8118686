"""The database agent, a child of every member's supervisor.

It routes the node's connections to the primary and publishes the status. On a database node it is also the parent of
etcd, Patroni and PostgreSQL. SIGTERM stops them gracefully. SIGQUIT, which is also sent when the supervisor dies, stops
them at once.
"""

from __future__ import annotations

import contextlib
import dataclasses
import logging
import signal
import socket
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import TYPE_CHECKING

import psycopg

from anvil_durability.cluster.database.agent_process import REOPEN_STATUS
from anvil_durability.cluster.database.clients import ServiceError
from anvil_durability.cluster.database.configuration import ServerSizes
from anvil_durability.cluster.database.copies import LocalCopies, WalEnd, newest_copy
from anvil_durability.cluster.database.home_route import HomeRoute
from anvil_durability.cluster.database.report import AgentReport, find_primary, is_database_full, summarize
from anvil_durability.cluster.database.requirements import missing_programs
from anvil_durability.cluster.database.routing.forwarder import ForwarderSettings
from anvil_durability.cluster.database.routing.forwarders import Forwarders
from anvil_durability.cluster.database.routing.gate_state import GateState
from anvil_durability.cluster.database.routing.router import Router
from anvil_durability.cluster.database.routing.tunnel import Query, ReadState, TlsContexts, TunnelServer
from anvil_durability.cluster.database.state import (
    MANUAL,
    SERVER_PORT,
    DatabaseFiles,
    DatabaseState,
    PendingStep,
    peer_ports,
    socket_path,
)
from anvil_durability.cluster.database.status import ClusterDatabaseStatus
from anvil_durability.cluster.home import HomeRecord
from anvil_durability.cluster.membership import ClusterError, ClusterFiles, HomeFiles, Member, Role, require_membership
from anvil_durability.databases.binaries import selected_version
from anvil_durability.drive_calls import free_bytes
from anvil_durability.storage_layout import StorageError, StorageLayout
from dataplane.memory_file import create_memory_file
from dataplane.shards.store.inodes import lacks_inodes_for_database

if TYPE_CHECKING:
    from anvil_durability.cluster.database.host import DatabaseHost
    from gossip.view import MembershipView

logger = logging.getLogger("anvil_durability.cluster.database.agent")

_ROUND_SECONDS = 1.0
_START_SECONDS = 10.0
"""The time after the agent's start in which rounds follow each other quickly, until Patroni runs."""
_START_ROUND_SECONDS = 0.1
_REAP_SECONDS = 0.2
_MAX_FORWARDERS = 16
_PUBLISH_SECONDS = 5.0
_REPORTED_FAILURES = 20
"""The number of consecutive failed rounds that is logged. Shorter series are normal during starts and elections."""


class _Stopped(BaseException):
    def __init__(self, status: int = 0, *, gracefully: bool) -> None:
        self.status = status
        self.gracefully = gracefully


class DatabaseAgent:
    def __init__(
        self,
        layout: StorageLayout,
        sizes: ServerSizes,
        *,
        is_standalone: bool,
        stores: Sequence[Path],
        workers: int,
        queries: Mapping[str, Query],
        hold_reason: str,
    ) -> None:
        """Create the agent. With a `hold_reason`, it reports that problem and runs neither etcd nor Patroni."""
        self.members: Callable[[], MembershipView | None] = lambda: None
        """Returns the steward's view, which names the impaired machines and links."""
        self.may_move_primary = True
        """Whether this node gives up the primary role when it is impaired."""
        self._stores = stores
        self._is_full = False
        self._has_asked_others = False
        self._copies = LocalCopies()
        self._layout = layout
        self._sizes = sizes
        self._is_standalone = is_standalone
        self._files = DatabaseFiles(layout)
        self._record = require_membership(layout)
        self._state = DatabaseState.load(layout)
        self._missing = [hold_reason] if hold_reason else missing_programs()
        self._postgres_version = 0 if self._missing else selected_version()
        self._has_copy = self._files.control_file.exists()
        self._host: DatabaseHost | None = None
        self._published: tuple[ClusterDatabaseStatus | None, float] = None, 0.0
        self._failures, self._problem = 0, ""
        self._hurry_until = time.monotonic() + _START_SECONDS
        self._stop: _Stopped | None = None
        self._tls = TlsContexts(ClusterFiles(layout))
        server_socket = socket_path(self._files.sockets, SERVER_PORT)
        local = TunnelServer(
            self._record.node,
            server_socket,
            self._report,
            self._is_open,
            self._newest_copy,
            term=self._term,
            read_state=self._read_state,
        )
        local.queries = queries
        sockets, generation, shared = self._files.sockets, self._state.generation, create_memory_file("gate")
        self._gate = GateState.map(shared)
        forwarders = Forwarders(
            0 if is_standalone else min(workers // 2 + 1, _MAX_FORWARDERS),  # A standalone server has no grant.
            ForwarderSettings(self._record.node, str(layout.root), str(sockets), generation, shared),
        )
        self._router = Router(self._tls, sockets, generation, local, forwarders)
        self._home: HomeRoute | None = None

    def run(self, listener: socket.socket) -> int:
        """Run until a signal arrives or the supervisor must reopen the database. Return the exit status."""
        try:
            try:
                signal.signal(signal.SIGTERM, self._on_signal)
                signal.signal(signal.SIGQUIT, self._on_signal)
                self._router.accept(listener)
                while True:
                    self._try_round()
                    if self._stop is not None:  # Python discards an exception inside a finalizer or a fork hook.
                        raise self._stop
                    self._pause()
            except _Stopped as stop:
                signal.signal(signal.SIGTERM, signal.SIG_IGN)
                if self._host is not None and stop.gracefully:
                    self._host.stop(gracefully=True)
                return stop.status
        except _Stopped:
            return 0
        finally:
            signal.signal(signal.SIGQUIT, signal.SIG_IGN)
            if self._host is not None:
                self._host.stop(gracefully=False)

    def _on_signal(self, number: int, _frame: object) -> None:
        signal.signal(number, signal.SIG_IGN)  # The parent-death signal may arrive once for each thread of the parent.
        self._stop = _Stopped(gracefully=number == signal.SIGTERM)
        raise self._stop

    @property
    def _hosts(self) -> tuple[Member, ...]:
        return self._record.database_members if self._is_standalone or not self._state.hosts else self._state.hosts

    def _is_open(self) -> bool:
        if self._is_standalone:
            return not self._state.former_hosts or (self._has_asked_others and self._rival() is None)
        return self._gate.is_open()

    def _term(self) -> int:
        return self._gate.term()

    async def _read_state(self) -> ReadState | None:
        return None if self._host is None else await self._host.failover.reads.current_state()

    def _rival(self) -> Member | None:
        """Return a node that runs another generation of the database beside this recovered one."""
        own = self._state.generation
        for member, report in self._router.reports.items() if self._state.former_hosts else ():
            if report.generation > own or (report.is_primary and report.generation < own):
                return member
        return None

    def _own_problems(self) -> Iterator[str]:
        yield from self._copies.problems
        if self._is_full:
            yield (
                f"The database's drive at {self._layout.root} is nearly full, which can stop all writes. It needs at "
                f"least {self._sizes.min_free_bytes >> 20} MiB of free space."
            )
        if (rival := self._rival()) is not None:
            yield (
                f"It does not serve its recovered database, because {rival.name} runs another one. If this lasts, "
                f"stop this node and replace it; see {MANUAL}."
            )

    def _report(self) -> AgentReport:
        """Return the report for other nodes. The router's thread calls this, so it must not touch a drive."""
        host, term = self._host, self._term()
        is_primary = self._is_open() if self._is_standalone else term > 0
        view = host.view if host is not None and is_primary else AgentReport()
        problems = (*view.problems, *(host.problems if host else self._missing), self._problem)
        copies, tls = self._copies, self._tls.loaded
        return dataclasses.replace(
            view,
            generation=self._state.generation,
            hosts=self._hosts,
            is_primary=is_primary,
            term=term,
            offers_reads=host is not None and host.failover.watch.offers_reads,
            is_standalone=self._is_standalone,
            is_recovering=bool(self._state.pending),
            has_copy=self._has_copy,
            can_host=not self._missing,
            problems=tuple(filter(None, (*problems, *self._own_problems()))),
            elects_alone=self._has_copy and (self._is_standalone or self._state.is_sole_voter),
            is_full=self._is_full,
            tls_digest=tls.digest if host is None or host.has_loaded(tls) else "",
            postgres_version=self._postgres_version,
            connection_limit=host.connection_limit if host else 0,
            size_bytes=host.size_bytes if host else 0,
            is_damaged=host is not None and bool(host.replacement.damage),
            is_stuck=host is not None and host.replacement.is_stuck,
            reaches=sorted(member.name for member in self._router.reports),
            follows=followed.name if (followed := self._router.primary) else "",
            store=copies.store,
            mirror_store=copies.mirror_store,
            mirror_position=copies.mirror_position,
        )

    def _newest_copy(self) -> WalEnd:
        copy = newest_copy(self._layout, self._stores)
        return WalEnd() if copy is None else copy.end

    def _pause(self) -> None:
        """Wait for the next round, or for a change of the primary."""
        is_starting = not self._router.has_polled_all if self._host is None else not self._host.runs_patroni
        if is_starting and time.monotonic() < self._hurry_until:
            time.sleep(_START_ROUND_SECONDS)
            return
        primary, deadline = self._router.primary, time.monotonic() + _ROUND_SECONDS
        while time.monotonic() < deadline and self._router.primary == primary:
            time.sleep(_REAP_SECONDS)
            if self._host is not None:
                self._host.reap()

    def _try_round(self) -> None:
        try:
            self._round()
        except (OSError, ClusterError, StorageError, ServiceError, psycopg.Error) as error:
            self._failures += 1
            if self._failures % _REPORTED_FAILURES == 0:
                reason = " ".join(str(error).split()).rstrip(".")
                self._problem = f"The database agent cannot do its work: {reason}."
                logger.warning("The database agent cannot do its work", extra={"reason": reason})
        else:
            self._failures, self._problem = 0, ""

    def _round(self) -> None:
        self._record, self._state = require_membership(self._layout), DatabaseState.load(self._layout)
        self._has_copy = self._files.control_file.exists()
        self._is_full = self._has_copy and (
            free_bytes(self._layout.root) < self._sizes.min_free_bytes or lacks_inodes_for_database(self._layout.root)
        )
        self._copies = LocalCopies.read(self._layout)
        self._tls.reload()
        watched = [*self._hosts, *self._record.database_members, *self._state.former_hosts]
        self._router.configure(watched, peer_ports(self._hosts))
        self._has_asked_others |= self._router.has_polled_all
        reports = self._router.reports
        self._follow_generation(reports)
        self._follow_home()
        primary = find_primary(reports, self._state.generation)
        report = reports[primary] if primary is not None else None
        try:
            if report is not None and len(report.voters) > 1 and self._state.is_sole_voter:
                self._state = dataclasses.replace(self._state, is_sole_voter=False)
                self._state.save(self._layout)
            if report is not None and primary != self._record.node and not self._is_standalone:
                self._save_hosts(report.hosts)
            if not self._is_standalone and not self._missing:
                self._run_services(report)
        finally:
            self._publish(report)

    def _follow_generation(self, reports: Mapping[Member, AgentReport]) -> None:
        newest = max(reports.values(), key=lambda report: report.generation, default=None)
        if newest is not None and newest.generation > self._state.generation:
            DatabaseState(newest.generation, newest.hosts, PendingStep.DISCARD).save(self._layout)
            raise _Stopped(REOPEN_STATUS, gracefully=False)
        if self._state.pending in (PendingStep.DISCARD, PendingStep.DETACH):
            raise _Stopped(REOPEN_STATUS, gracefully=True)

    def _follow_home(self) -> None:
        """Keep a route to the guest's present home. Its files must never keep the region's own database down."""
        with contextlib.suppress(OSError, StorageError):  # The supervisor reports these.
            cluster = HomeRecord.load(self._layout).cluster if self._record.is_guest else ""
            if self._home is not None and self._home.cluster != cluster:
                self._files.home_route.unlink(missing_ok=True)
                self._home.close()
                self._home = None
            if self._home is None and cluster and HomeFiles(self._layout).certificate.exists():
                self._home = HomeRoute(self._layout, cluster)
            if self._home is not None and not self._files.home_route.exists():
                self._files.home_route.write_text(cluster)

    def _run_services(self, primary: AgentReport | None) -> None:
        node = self._record.node
        if self._host is None:
            # Ask the other nodes first, because one of them may have started a newer generation.
            if not self._router.has_polled_all or not (node in self._hosts or self._files.data.exists()):
                return
            self._follow_generation(self._router.reports)
            from anvil_durability.cluster.database.host import DatabaseHost  # noqa: PLC0415 - needs the extra `cluster`

            self._host = DatabaseHost(
                self._layout,
                self._record,
                self._state.scope,
                self._tls,
                self._sizes,
                gate=self._gate,
                members=self.members,
                may_move_primary=self.may_move_primary,
            )
            self._host.failover.start(self._router.poll_now)
            self._router.on_change = self._host.failover.check_now
        if node not in self._hosts:
            is_replaced = primary is not None and len(primary.synchronous) >= 2
            self._host.retire(delete=is_replaced and self._record.role == Role.STORAGE)
        elif primary is None or not primary.is_standalone:
            self._host.replacement.note_scrub(self._copies.damage)
            self._host.keep_running(self._record, self._hosts, primary, self._router.reports)
        if not self._host.gate.term():
            self._host.view = AgentReport()
        if not self._host.gate.is_open():
            return
        self._save_hosts(self._host.coordinate(self._record, self._router.reports))
        if self._hosts == (node,):
            self._state.restarted(node, PendingStep.DETACH, time.time()).save(self._layout)
            raise _Stopped(REOPEN_STATUS, gracefully=True)

    def _save_hosts(self, hosts: tuple[Member, ...]) -> None:
        if hosts != self._state.hosts:
            self._state = dataclasses.replace(self._state, hosts=hosts)
            self._state.save(self._layout)

    def _publish(self, primary: AgentReport | None) -> None:
        _set_marker(self._files.full, primary is not None and is_database_full(self._router.reports, primary))
        has_polled_all = self._router.has_polled_all
        status = summarize(self._hosts, self._record.database_members, self._router.reports, self._state.generation)
        previous, published_at = self._published
        if previous is not None and status.primary != previous.primary:
            logger.info("The primary of the database has changed", extra={"primary": status.primary})
        # A starting agent must not report the nodes that it has not asked yet as unreachable.
        is_informed = previous is not None or has_polled_all
        if is_informed and (status != previous or time.monotonic() - published_at >= _PUBLISH_SECONDS):
            status.write(self._layout)
            self._published = status, time.monotonic()
        _set_marker(self._files.available, primary is not None and self._may_use(primary))

    def _may_use(self, primary: AgentReport) -> bool:
        """Return False while another node recovers the database, or is about to restart it under Patroni."""
        is_joining = self._record.role == Role.DATABASE and not self._state.generation
        will_restart = primary.is_standalone and (is_joining or self._record.node in primary.hosts)
        return self._is_standalone or not (primary.is_recovering or will_restart)


def _set_marker(path: Path, is_set: bool) -> None:
    if not is_set:
        path.unlink(missing_ok=True)
    elif not path.exists():
        path.touch()
