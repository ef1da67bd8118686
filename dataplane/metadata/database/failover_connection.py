"""Database connections that are safe during a failover.

With a multi-host URL, they connect directly to the primary and start a transaction only while it holds a lease
(`primary_monitor.py`). With any URL, they report a commit that no standby has confirmed as an error.

They avoid cancelling a statement that may be committing. PostgreSQL would stop waiting for the standbys and show the
transaction to other sessions, although a failover can still lose it.
"""

from __future__ import annotations

import asyncio
import select
import time
from collections.abc import Callable, Generator, Iterator
from typing import Any, Final, NamedTuple, Self

import psycopg
from psycopg.conninfo import conninfo_to_dict
from psycopg.pq import TransactionStatus
from psycopg.rows import TupleRow

from dataplane.metadata.database.commit_warnings import CommitWarnings
from dataplane.metadata.database.primary_monitor import PrimaryMonitor, Server, monitor_for

CONNECT_SECONDS: Final = 30.0
"""The time to wait for a primary if no `connect_timeout` is set. It is long enough for a failover."""
RENEWAL_SECONDS = 5.0
"""The time for which a transaction waits for the renewal of an expired lease."""
POLL_SECONDS: Final = 0.02
WAKE_SECONDS: Final = 0.1
"""The interval at which a waiting thread checks for interrupts. This is psycopg's default."""

_PSYCOPG_ARGUMENTS: Final = ("autocommit", "prepare_threshold", "context", "row_factory", "cursor_factory")


class _Route:
    """The choice of a server for one connection. Methods that wait yield delays, to suit both threads and tasks."""

    server: Server

    def __init__(self, monitor: PrimaryMonitor, timeout_seconds: float) -> None:
        self.monitor = monitor
        self._timeout_seconds = timeout_seconds

    @classmethod
    def of(cls, conninfo: str, arguments: dict[str, Any]) -> Self | None:
        given = {name: value for name, value in arguments.items() if name not in _PSYCOPG_ARGUMENTS}
        options = conninfo_to_dict(conninfo, **given)
        monitor = monitor_for(options)
        return None if monitor is None else cls(monitor, float(options.get("connect_timeout") or 0) or CONNECT_SECONDS)

    @property
    def options(self) -> dict[str, Any]:
        return {**self.server.address, "connect_timeout": int(self._timeout_seconds)}

    def wait_for_primary(self) -> Iterator[float]:
        deadline = time.monotonic() + self._timeout_seconds
        while (server := self.monitor.primary) is None:
            if time.monotonic() > deadline:
                raise psycopg.OperationalError(f"the database has no primary ({self.monitor.describe()})")
            yield POLL_SECONDS
        self.server = server

    def wait_for_lease(self) -> Iterator[float]:
        deadline = time.monotonic() + RENEWAL_SECONDS
        while (primary := self.monitor.primary) is None and time.monotonic() < deadline:
            yield POLL_SECONDS
        if primary is not self.server and not self.server.has_lease:
            raise psycopg.OperationalError(f"{self.server} may no longer be the primary ({self.server.problem})")


class _Abandoned(Exception):
    pass


class Patience(NamedTuple):
    """Lets a connection give up on a server that `is_lost`, which is asked when a statement takes `seconds`."""

    seconds: float
    is_lost: Callable[[], bool]

    def watch(self, operation: Generator[Any, Any, Any]) -> Generator[Any, Any, Any]:
        """Wrap one of psycopg's operations, which is told at intervals that its socket is not ready."""
        ask_at = time.monotonic() + self.seconds
        try:
            wanted = next(operation)
            while True:
                ready = yield wanted
                if not ready and time.monotonic() >= ask_at and self.is_lost():
                    raise _Abandoned
                wanted = operation.send(ready)
        except StopIteration as end:
            return end.value


class FailoverConnection(psycopg.Connection[TupleRow]):
    """The blocking connection."""

    patience: Patience | None = None
    _route: _Route | None = None
    _commit_warnings: CommitWarnings

    @classmethod
    def connect(cls, conninfo: str = "", **arguments: Any) -> Self:
        if route := _Route.of(conninfo, arguments):
            for seconds in route.wait_for_primary():
                time.sleep(seconds)
            arguments |= route.options
        connection = super().connect(conninfo, **arguments)
        connection._route, connection._commit_warnings = route, CommitWarnings(connection)
        if route:
            route.monitor.register(route.server, connection)
        return connection

    def wait(self, gen: Any, interval: float = WAKE_SECONDS, timeout: float | None = None) -> Any:
        route = self._route
        if route and not route.server.has_lease and self.pgconn.transaction_status == TransactionStatus.IDLE:
            try:
                for seconds in route.wait_for_lease():
                    time.sleep(seconds)
            except psycopg.OperationalError:
                self.pgconn.finish()
                raise
        try:
            result = super().wait(gen if self.patience is None else self.patience.watch(gen), interval, timeout)
        except _Abandoned:
            self.pgconn.finish()
            raise psycopg.OperationalError("the server is unreachable") from None
        self._commit_warnings.check()
        return result

    def cancel_safe(self, *, timeout: float = 30.0) -> None:
        """Cancel the statement, unless there are standbys. After Ctrl-C, psycopg then waits briefly and disconnects."""
        if self._route is None:
            super().cancel_safe(timeout=timeout)


class AsyncFailoverConnection(psycopg.AsyncConnection[TupleRow]):
    """The asyncio connection."""

    route: _Route | None = None
    commit_warnings: CommitWarnings
    is_cancellable = False
    """Whether the running statement is known not to commit a change, so that it may be cancelled on the server."""

    @classmethod
    async def connect(cls, conninfo: str = "", **arguments: Any) -> Self:
        if route := _Route.of(conninfo, arguments):
            for seconds in route.wait_for_primary():
                await asyncio.sleep(seconds)
            arguments |= route.options
        connection = await super().connect(conninfo, **arguments)
        connection.route, connection.commit_warnings = route, CommitWarnings(connection)
        if route:
            route.monitor.register(route.server, connection)
        return connection

    async def require_lease(self) -> None:
        """Wait until the server holds a lease. Close the connection and raise `OperationalError` if it gets none."""
        route = self.route
        if route and not route.server.has_lease and self.pgconn.transaction_status == TransactionStatus.IDLE:
            try:
                for seconds in route.wait_for_lease():
                    await asyncio.sleep(seconds)
            except psycopg.OperationalError:
                self.pgconn.finish()
                raise

    async def wait(self, gen: Any, interval: float = WAKE_SECONDS, timeout: float | None = None) -> Any:
        if self.route:
            await self.require_lease()
        result = await super().wait(gen, interval, timeout)
        self.commit_warnings.check()
        return result

    async def cancel_safe(self, *, timeout: float = 30.0) -> None:
        """Cancel the statement if that is safe. Otherwise callers wait briefly for its result, and then disconnect."""
        if self.is_cancellable:
            await super().cancel_safe(timeout=timeout)


def is_closed_by_server(connection: psycopg.BaseConnection[Any]) -> bool:
    """Return whether an idle connection has ended. That makes it readable, so the check needs no round trip."""
    if connection.closed:
        return True
    poller = select.poll()
    poller.register(connection.fileno(), select.POLLIN)
    return bool(poller.poll(0))
