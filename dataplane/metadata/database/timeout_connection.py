"""Database connections with a client-side timeout, which detects dead hosts, hung servers and lost routes.

PostgreSQL enforces its statement timeout only while it is running. Without a client-side limit, a statement and
everything that depends on it would wait as long as TCP does: 15 minutes, or indefinitely.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from typing import Any, Final

import psycopg
from psycopg.pq import TransactionStatus
from psycopg_pool import AsyncConnectionPool, ConnectionPool, PoolClosed, PoolTimeout, TooManyRequests

from dataplane.metadata.database.failover_connection import WAKE_SECONDS, AsyncFailoverConnection, FailoverConnection

RESPONSE_TIMEOUT_SECONDS = 35.0
"""The client-side response timeout. It exceeds the server's statement timeout, so that the latter fires first."""
MAX_IDLE_SECONDS: Final = 65.0
"""The `max_idle` of a pool, which closes one connection after each such period in which it had one to spare.

It exceeds a minute, so that jobs that run every minute keep their connections.
"""
RECONNECT_SECONDS: Final = 5.0
"""The `reconnect_timeout` of a pool, which limits its reconnection backoff.

With the default of five minutes, a database that was down for two minutes would be found only two minutes after it
returned.
"""
OUTAGE_THRESHOLD: Final = 2
"""The number of `RECONNECT_SECONDS` periods without a connection after which an outage counts as prolonged."""
OUTAGE_WAIT_SECONDS: Final = 1.0
"""The time to wait for a connection during a prolonged outage.

Requests fail quickly, but the first ones after the server returns are still served.
"""
SERVER_OPTIONS: Final[Mapping[str, str]] = {
    "connect_timeout": "5",
    "tcp_user_timeout": "15000",  # Milliseconds for which sent data may remain unacknowledged.
}
"""The default libpq options of server processes. Options in the database URL take precedence."""

# These SQLSTATEs mean a shutdown or a failed connection. An error has none if the connection simply broke.
_CONNECTION_LOST = (None, "57P01", "57P02", "57P03", "08000", "08003", "08006")


class PoolWaitPolicy:
    """Adjusts how long callers wait for a connection from one pool.

    The pool's configured timeout applies while the server may just be restarting, and a short one during a prolonged
    outage.
    """

    def __init__(self) -> None:
        self._pool: ConnectionPool[Any] | AsyncConnectionPool[Any] | None = None
        self._wait_seconds = 0.0
        self._failures = 0

    def on_reconnect_failed(self, pool: ConnectionPool[Any] | AsyncConnectionPool[Any]) -> Any:
        """Count a failed reconnection and make the pool try again for its waiting callers.

        This is the pool's `reconnect_failed` callback. The result is awaitable if the pool is asynchronous.
        """
        if not self._failures:
            self._pool, self._wait_seconds = pool, pool.timeout
        self._failures += 1
        if self._failures >= OUTAGE_THRESHOLD:
            pool.timeout = OUTAGE_WAIT_SECONDS
        return pool.check()

    def restore_timeout(self, _connection: object = None) -> None:
        """Restore the pool's timeout once a connection works.

        This can also be the pool's `check` callback, which runs for each connection that it hands out.
        """
        if self._pool is not None and self._failures:
            self._pool.timeout, self._failures = self._wait_seconds, 0


class DatabaseTimeout(psycopg.OperationalError):
    """The server did not respond within `RESPONSE_TIMEOUT_SECONDS`. Its other connections are presumed dead too."""


class TimeoutConnection(FailoverConnection):
    """A blocking connection that raises `DatabaseTimeout` if the server stops responding."""

    def wait(self, gen: Any, interval: float = WAKE_SECONDS, timeout: float | None = None) -> Any:
        try:
            return super().wait(gen, interval, RESPONSE_TIMEOUT_SECONDS if timeout is None else timeout)
        except psycopg.OperationalError as error:
            _close_if_timed_out(self, error)
            raise


class AsyncTimeoutConnection(AsyncFailoverConnection):
    """An asyncio connection that raises `DatabaseTimeout` if the server stops responding."""

    owns_session = False
    """Whether the connection has a dedicated server session, without a pooler. `MetadataPool` detects this."""
    generation = 0
    """The number of times that the pool had lost the server when this connection was opened."""
    _extra_seconds = 0.0

    @contextmanager
    def extended_timeout(self, seconds: float) -> Iterator[None]:
        """Extend the timeout by `seconds` for slow maintenance, which is cancellable and must not commit user data."""
        self._extra_seconds, self.is_cancellable = seconds, True
        try:
            yield
        finally:
            self._extra_seconds, self.is_cancellable = 0.0, False

    async def wait(self, gen: Any, interval: float = RESPONSE_TIMEOUT_SECONDS, timeout: float | None = None) -> Any:
        """Wait for an operation, with a timeout. Unlike a thread, a task does not need to poll for interrupts."""
        max_seconds = RESPONSE_TIMEOUT_SECONDS + self._extra_seconds if timeout is None else timeout
        try:
            return await super().wait(gen, interval, max_seconds)
        except psycopg.OperationalError as error:
            _close_if_timed_out(self, error)
            raise


def _close_if_timed_out(connection: psycopg.Connection[Any] | psycopg.AsyncConnection[Any], error: Exception) -> None:
    """Close the connection and raise `DatabaseTimeout` if a statement is still active, which makes it unusable."""
    if connection.pgconn.transaction_status == TransactionStatus.ACTIVE:
        connection.pgconn.finish()
        raise DatabaseTimeout(f"no answer for {RESPONSE_TIMEOUT_SECONDS:g} s") from error


def is_connection_lost(error: BaseException | None) -> bool:
    """Return whether `error` means that a connection was lost, as opposed to the pool having none to offer."""
    return (
        isinstance(error, psycopg.OperationalError)
        and not isinstance(error, PoolTimeout | PoolClosed | TooManyRequests)
        and error.sqlstate in _CONNECTION_LOST
    )
