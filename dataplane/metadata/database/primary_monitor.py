"""Tracks which server of a multi-host database URL is the primary. It observes failovers and never starts one.

One thread per server probes it, so a dead server delays nothing. A writable server may be used only while it holds a
lease. The lease is much shorter than a failover, so it has expired when a frozen or partitioned primary returns.
docs/design/cluster.md lists the limits.

With two servers, a writable one gets the lease once the other has answered, refused or stayed silent, and keeps it
while it answers. With more, it gets the lease when a commit on it succeeds, and keeps it while a majority answers or
commits succeed. No server gets it while another is writable on a later timeline.
"""

from __future__ import annotations

import logging
import math
import os
import socket
import threading
from collections.abc import Mapping
from contextlib import closing, suppress
from dataclasses import dataclass, field
from time import monotonic, sleep
from typing import Any, Final
from weakref import WeakKeyDictionary

import psycopg
from psycopg import errors as pg
from psycopg.rows import TupleRow

from dataplane.metadata.database.commit_warnings import CommitWarnings

logger = logging.getLogger("dataplane.metadata.database.primary_monitor")

PROBE_SECONDS = 1.0
"""The interval between probes. It is four times shorter while there is no primary."""
LEASE_SECONDS = 5.0
"""The validity of a probe, from the moment it was sent. Patroni waits at least 20 s before it promotes a standby."""
COMMIT_TIMEOUT_SECONDS: Final = 600.0
"""This is long because an abandoned commit occupies a server process until a standby confirms it."""
IDLE_SECONDS = 30.0
"""The time without connections after which a monitor stops."""

_ADDRESS_OPTIONS: Final = ("host", "hostaddr", "port")
_PROBE_OPTIONS: Final = {
    "application_name": "anvil primary monitor",
    "target_session_attrs": "any",
    "connect_timeout": "5",
    "tcp_user_timeout": "5000",
    "keepalives_idle": "2",
    "keepalives_interval": "1",
}
_IS_WRITABLE: Final = "SELECT current_setting('transaction_read_only') = 'off', ''"
_IS_WRITABLE_AND_TIMELINE: Final = """
    SELECT current_setting('transaction_read_only') = 'off',
        CASE WHEN pg_is_in_recovery() THEN '' ELSE left(pg_walfile_name(pg_current_wal_lsn()), 8) END
    """
_COMMIT: Final = "SELECT pg_logical_emit_message(true, 'anvil', '')"
"""A commit waits for the standbys only if its transaction wrote WAL. This writes WAL without needing a table."""
WAL_REFUSALS: Final = (pg.ProgrammingError, pg.NotSupportedError, pg.ObjectNotInPrerequisiteState)
"""The errors with which hosted variants of PostgreSQL refuse the WAL functions."""


@dataclass(eq=False)
class Server:
    """One host of the URL, as last probed. Times are on the monotonic clock."""

    address: dict[str, str]
    """The libpq options that select this host alone."""
    lease_until: float = -math.inf
    timeline: str = ""
    """The timeline as eight hexadecimal digits, or "" if it is unknown. Each promotion increases it."""
    probed_at: float = -math.inf
    answered_at: float = -math.inf
    problem: str = "no answer"
    sockets: WeakKeyDictionary[Any, tuple[int, Any]] = field(default_factory=WeakKeyDictionary)
    """The file descriptor and local address of each connection."""

    @property
    def has_lease(self) -> bool:
        return monotonic() < self.lease_until

    def __str__(self) -> str:
        return f"{self.address.get('host') or self.address.get('hostaddr')}:{self.address.get('port') or 5432}"


class _ProbeConnection(psycopg.Connection[TupleRow]):
    timeout_seconds = LEASE_SECONDS

    def wait(self, gen: Any, interval: float = 1.0, timeout: float | None = None) -> Any:
        return super().wait(gen, interval, self.timeout_seconds)


class PrimaryMonitor:
    """The state of the servers of one database. Use `monitor_for`, which shares it within the process."""

    def __init__(self, options: Mapping[str, Any], addresses: list[dict[str, str]]) -> None:
        self._options = {**options, **_PROBE_OPTIONS}
        self._servers = [Server(address) for address in addresses]
        self._lock = threading.Condition()
        self._used_at = monotonic()
        self._threads: dict[Server, threading.Thread] = {}

    def start(self) -> None:
        """Start the threads that are not running."""
        with self._lock:
            self._used_at = monotonic()
            for server in self._servers:
                if server not in self._threads or not self._threads[server].is_alive():
                    thread = threading.Thread(target=self._watch, args=(server,), name="primary monitor", daemon=True)
                    self._threads[server] = thread
                    thread.start()

    @property
    def primary(self) -> Server | None:
        """The first server with a lease. Several have one if they are poolers in front of the same primary."""
        return next((server for server in self._servers if server.has_lease), None)

    def describe(self) -> str:
        return "; ".join(f"{server}: {server.problem}" for server in self._servers)

    def register(self, server: Server, connection: psycopg.BaseConnection[Any]) -> None:
        """Have `connection` shut down when another server replaces `server`."""
        with _duplicate_socket(connection.fileno()) as duplicate, self._lock:
            server.sockets[connection] = connection.fileno(), duplicate.getsockname()

    def _keep_watching(self, server: Server) -> bool:
        with self._lock:
            if any(each.sockets for each in self._servers):
                self._used_at = monotonic()
            if monotonic() - self._used_at < IDLE_SECONDS:
                return True
            server.lease_until = -math.inf
            del self._threads[server]
            return False

    def _watch(self, server: Server) -> None:
        options: dict[str, Any] = {**self._options, **server.address, "autocommit": True, "prepare_threshold": None}
        while self._keep_watching(server):
            began = monotonic()
            try:
                with closing(_ProbeConnection.connect(**options)) as connection:
                    self._probe_until_idle(server, connection)
                    return
            except psycopg.Error as error:
                with self._lock:
                    server.lease_until = server.answered_at = -math.inf
                    server.probed_at, server.problem = began, " ".join(str(error).split()) or "no answer"
                    self._lock.notify_all()
            self._pause()

    def _pause(self) -> None:
        sleep(PROBE_SECONDS if self.primary else PROBE_SECONDS / 4)

    def _probe_until_idle(self, server: Server, connection: _ProbeConnection) -> None:
        query, warnings = _IS_WRITABLE_AND_TIMELINE, CommitWarnings(connection)
        while self._keep_watching(server):
            began = monotonic()
            try:
                [(is_writable, timeline)] = connection.execute(query).fetchall()
            except WAL_REFUSALS:
                query = _IS_WRITABLE
                [(is_writable, timeline)] = connection.execute(query).fetchall()
            with self._lock:
                server.timeline, server.probed_at, server.answered_at = timeline, began, began
                self._lock.notify_all()
            if not is_writable:
                server.lease_until, server.problem = -math.inf, "read-only standby"
            elif not self._is_replaced(server):
                self._confirm(server, connection)
                warnings.check()
                self._grant_lease(server, began)
            self._pause()

    def _is_replaced(self, server: Server) -> bool:
        """Return whether a server that was promoted later has answered recently."""
        recent = monotonic() - LEASE_SECONDS
        if any(other.timeline > server.timeline and other.answered_at > recent for other in self._servers):
            server.lease_until, server.problem = -math.inf, "former primary"
            return True
        return False

    def _confirm(self, server: Server, connection: _ProbeConnection) -> None:
        """Wait for evidence that a writable server is still the primary."""
        recent = monotonic() - 2 * PROBE_SECONDS
        if len(self._servers) == 2:
            # A pair must serve reads while its only standby is down, so no commit can be required.
            if not server.has_lease:
                with self._lock:
                    self._lock.wait_for(
                        lambda: all(each.probed_at > recent for each in self._servers), 2 * PROBE_SECONDS
                    )
            return
        if server.has_lease and 2 * sum(each.answered_at > recent for each in self._servers) > len(self._servers):
            return
        server.problem = "no standby confirms its commits"
        connection.timeout_seconds = COMMIT_TIMEOUT_SECONDS
        with suppress(*WAL_REFUSALS):
            connection.execute(_COMMIT)
        connection.timeout_seconds = LEASE_SECONDS

    def _grant_lease(self, server: Server, began: float) -> None:
        if any(other.timeline < server.timeline and other.timeline and other.has_lease for other in self._servers):
            # The former primary is still running. Other processes must notice the promotion before anything is written.
            sleep(2 * PROBE_SECONDS)
        with self._lock:
            if self._is_replaced(server) or monotonic() >= began + LEASE_SECONDS:
                return
            server.lease_until, server.problem = began + LEASE_SECONDS, "no answer"
            for other in self._servers:
                if other is not server and (not other.has_lease or self._is_replaced(other)) and other.sockets:
                    logger.warning("Database primary has changed", extra={"from": str(other), "to": str(server)})
                    _shut_down_connections(other)


def _duplicate_socket(descriptor: int) -> socket.socket:
    duplicate = os.dup(descriptor)
    try:
        return socket.socket(fileno=duplicate)
    except OSError:
        os.close(duplicate)
        raise


def _shut_down_connections(server: Server) -> None:
    """Make all waits for the server fail. Only the sockets are touched, because libpq is not thread-safe."""
    for descriptor, local_address in list(server.sockets.values()):
        with suppress(OSError), _duplicate_socket(descriptor) as duplicate:
            # The descriptor may have been closed and reused. Unix sockets have no address by which to tell.
            if local_address and duplicate.getsockname() == local_address:
                duplicate.shutdown(socket.SHUT_RDWR)
    server.sockets.clear()


_monitors: dict[tuple[Any, ...], PrimaryMonitor] = {}
os.register_at_fork(after_in_child=_monitors.clear)


def monitor_for(options: Mapping[str, Any]) -> PrimaryMonitor | None:
    """Return the running monitor for these libpq options, or None unless they ask for the primary of several hosts."""
    if options.get("target_session_attrs") not in ("read-write", "primary"):
        return None
    lists = {name: str(options[name]).split(",") for name in _ADDRESS_OPTIONS if options.get(name)}
    count = max(map(len, lists.values()), default=0)
    if len(lists.get("port", ())) == 1:
        lists["port"] *= count
    if count < 2 or any(len(values) != count for values in lists.values()):
        return None  # libpq reports lists of unequal length.
    key = tuple(str(options.get(name) or "") for name in (*_ADDRESS_OPTIONS, "dbname", "user", "password", "sslcert"))
    addresses = [dict(zip(lists, values, strict=True)) for values in zip(*lists.values(), strict=True)]
    monitor = _monitors.setdefault(key, PrimaryMonitor(options, addresses))
    monitor.start()
    return monitor
