"""Listens for changes in the global database and invalidates the directory's caches.

Each process has one LISTEN connection. PostgreSQL sends pending notifications before it completes a statement, so each
answered ping proves that no earlier change was missed. Without a recent proof, the directory caches entries for at most
one second.

LISTEN needs a dedicated server session. PgBouncer in transaction mode accepts the statement but delivers no
notifications, so the connection is probed before use. Behind such a pooler, permissions are reloaded every second
unless `listen_url` provides a direct connection.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import random
from collections.abc import Callable
from typing import Any, Final, Protocol

import psycopg
from psycopg import sql

from anvil.s3.backoff import Backoff
from control.directory.orm_threads import replace_connections
from control.services.invalidations import CHANNEL
from dataplane.metadata.database.failover_connection import AsyncFailoverConnection
from dataplane.runtime.clock import seconds_to_next_multiple, uptime
from dataplane.tasks.changes import SNAPSHOT, CommitWatcher

logger = logging.getLogger("control.directory.invalidation")

PING_SECONDS = 1.0
"""The interval between pings. A dead connection is detected after this time plus `PING_TIMEOUT_SECONDS`."""
IDLE_PING_SECONDS = 5.0
"""The interval on a Unix socket, where the kernel reports a dead server immediately, while nothing is cached."""
PING_TIMEOUT_SECONDS = 2.0
CONNECT_TIMEOUT_SECONDS = 5.0
"""The connection timeout for each server in the database URL."""
ALL_SERVERS_TIMEOUT_SECONDS = 30.0
PROBE_CHANNEL = "anvil_probe"
PROBE_TIMEOUT_SECONDS = 2.0
_RECONNECT_BACKOFF = Backoff(first_seconds=0.1, factor=2.0, max_seconds=5.0)
PROBE_RETRY_SECONDS = 60.0
"""The delay before retrying after a failed probe.

A pooler is unlikely to disappear, and each attempt opens two connections.
"""


notification_callbacks: Final[dict[str, Callable[[], None]]] = {}
"""Additional callbacks to run in this process when a notification arrives, by notification kind."""


class _Connection(AsyncFailoverConnection):
    """A connection that sleeps until data arrives.

    By default psycopg wakes up ten times per second, which only threads need.
    """

    async def wait(self, gen: Any, interval: float = 60.0, timeout: float | None = None) -> Any:
        return await super().wait(gen, interval, timeout)


class InvalidatableCache(Protocol):
    """A cache that the listener can invalidate, such as `DjangoDirectory`."""

    @property
    def is_idle(self) -> bool: ...

    def forget(self, kind: str, key: str) -> None: ...

    def on_listener_connected(self) -> None: ...

    def on_listener_current(self, as_of: float) -> None: ...

    def on_listener_disconnected(self) -> None: ...


class _ListenProbeFailed(ConnectionError):
    def __str__(self) -> str:
        return (
            "LISTEN receives nothing, as behind a PgBouncer in transaction mode, so cached permissions expire after "
            "one second; to avoid that load, set GLOBAL_DATABASE_DIRECT_URL to the server's own address"
        )


class InvalidationListener:
    """A listener that turns database notifications into cache invalidations.

    Start `run()` as a task in the worker, and cancel the task to stop it.
    """

    def __init__(
        self, database_url: str, cache: InvalidatableCache, *, listen_url: str = "", ping_seconds: float | None = None
    ) -> None:
        """Configure the listener without connecting.

        `listen_url` is a URL of the same database that bypasses any pooler, and defaults to `database_url`. The default
        for `ping_seconds` depends on whether the connection uses a Unix socket.
        """
        self._database_url = database_url
        self._listen_url = listen_url or database_url
        self.problem = ""
        """A message for operators that explains why notifications are not received, or "" if they are."""
        self._cache = cache
        self._ping_seconds = ping_seconds
        self.changes = CommitWatcher()
        """The change tracker of the global database, updated by each ping."""
        self._listening = asyncio.Event()

    @property
    def is_listening(self) -> bool:
        return self._listening.is_set()

    async def listening(self) -> None:
        """Wait until the listener is receiving notifications."""
        await self._listening.wait()

    def receive_message(self, notice: str) -> None:
        """Handle a change notification from any source. Duplicates are harmless."""
        kind, _, key = notice.partition(":")
        self._cache.forget(kind, key)
        if kind in notification_callbacks:
            notification_callbacks[kind]()

    async def run(self) -> None:
        """Listen until cancelled, reconnecting with exponential backoff."""
        retry_seconds = _RECONNECT_BACKOFF.first_seconds
        while True:
            try:
                await self._listen()
            except (psycopg.Error, OSError, TimeoutError) as error:
                if self._listening.is_set():
                    retry_seconds = _RECONNECT_BACKOFF.first_seconds
                    replace_connections()  # Pooled connections to the same server are probably dead too.
                if isinstance(error, _ListenProbeFailed):
                    retry_seconds = PROBE_RETRY_SECONDS
                # Log a repeated probe failure only once.
                if str(error) != self.problem or not isinstance(error, _ListenProbeFailed):
                    logger.warning("Lost the LISTEN connection", extra={"error": str(error)})
                self.problem = str(error)
            finally:
                self._listening.clear()
                self._cache.on_listener_disconnected()
                self.changes.show(None)
            # Add jitter, so that workers do not all reconnect at once after a database restart.
            await asyncio.sleep(retry_seconds * random.uniform(0.5, 1.0))  # noqa: S311 - no secret
            retry_seconds = _RECONNECT_BACKOFF.next_seconds(retry_seconds)

    async def _listen(self) -> None:
        connection = await self._connect(self._listen_url)
        try:
            await self._probe(connection)
            asked_at = uptime()
            async with asyncio.timeout(CONNECT_TIMEOUT_SECONDS):
                await connection.execute(sql.SQL("LISTEN {}").format(sql.Identifier(CHANNEL)))
            self._cache.on_listener_connected()
            self._cache.on_listener_current(asked_at)
            self.problem = ""
            self._listening.set()
            logger.info("Listening for cache invalidations")
            is_local = connection.info.host.startswith("/")
            while True:
                default_seconds = IDLE_PING_SECONDS if is_local and self._cache.is_idle else PING_SECONDS
                await self._receive(connection, seconds_to_next_multiple(self._ping_seconds or default_seconds))
                asked_at = uptime()
                await self._ping(connection)
                await self._receive(connection, 0)  # psycopg holds back the notifications that came with the answer.
                self._cache.on_listener_current(asked_at)
        finally:
            with contextlib.suppress(psycopg.Error, OSError):
                await connection.close()

    async def _receive(self, connection: psycopg.AsyncConnection, seconds: float) -> None:
        async for notice in connection.notifies(timeout=seconds):
            self.receive_message(notice.payload)

    async def _connect(self, url: str) -> psycopg.AsyncConnection:
        async with asyncio.timeout(ALL_SERVERS_TIMEOUT_SECONDS):
            return await _Connection.connect(
                url,
                autocommit=True,
                application_name="anvil invalidation listener",
                connect_timeout=int(CONNECT_TIMEOUT_SECONDS),
            )

    async def _probe(self, connection: psycopg.AsyncConnection) -> None:
        """Send a probe notification the same way as real ones, and raise `_ListenProbeFailed` if it does not arrive."""
        channel = sql.Identifier(PROBE_CHANNEL)
        async with asyncio.timeout(CONNECT_TIMEOUT_SECONDS):
            async with await self._connect(self._database_url) as other:
                if await _share_sessions(connection, other):
                    raise _ListenProbeFailed  # A LISTEN would remain in a session that other clients reuse.
                await connection.execute(sql.SQL("LISTEN {}").format(channel))
                await other.execute(sql.SQL("NOTIFY {}").format(channel))
        async with contextlib.aclosing(connection.notifies(timeout=PROBE_TIMEOUT_SECONDS)) as notices:
            received = False
            while not received and (notice := await anext(notices, None)) is not None:
                received = notice.channel == PROBE_CHANNEL
        if not received:
            raise _ListenProbeFailed
        await connection.execute(sql.SQL("UNLISTEN {}").format(channel))

    async def _ping(self, connection: psycopg.AsyncConnection) -> None:
        ping = asyncio.create_task(connection.execute(SNAPSHOT))
        try:
            done, _ = await asyncio.wait([ping], timeout=PING_TIMEOUT_SECONDS)
            if not done:
                # Invalidate now, because psycopg takes another five seconds to abandon the statement.
                self._cache.on_listener_disconnected()
                raise TimeoutError(f"the database did not answer in {PING_TIMEOUT_SECONDS:g} s")
            [snapshot] = await ping.result().fetchone() or [None]
            self.changes.show(snapshot)
        finally:
            ping.cancel()
            await asyncio.wait([ping])


async def _share_sessions(one: psycopg.AsyncConnection, other: psycopg.AsyncConnection) -> bool:
    """Return whether a pooler shares server sessions between the two connections. False negatives are possible."""
    first_pids, second_pids = [
        {await (await connection.execute("SELECT pg_backend_pid()")).fetchone() for _ in range(3)}
        for connection in (one, other)
    ]
    return len(first_pids) > 1 or not first_pids.isdisjoint(second_pids)
