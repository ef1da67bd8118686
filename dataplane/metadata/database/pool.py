"""The connection pool of the request path, with its session settings and its mapping of database errors.

A commit may have succeeded even though its connection died. `MetadataUnavailable` therefore never means "not stored",
and callers must not clean up the data that such a commit refers to.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager, suppress
from datetime import datetime
from time import perf_counter
from typing import Any, NoReturn, TypeVar

import psycopg
from prometheus_client import Histogram
from psycopg import AsyncCursor
from psycopg import errors as pg
from psycopg.conninfo import conninfo_to_dict
from psycopg.pq import TransactionStatus
from psycopg.rows import TupleRow
from psycopg_pool import AsyncConnectionPool, PoolClosed, PoolTimeout, TooManyRequests

from dataplane.contracts.standby import BucketSwitching, HasStandby
from dataplane.errors import DomainError, InvalidArgument, MetadataUnavailable, OperationAborted, Overloaded
from dataplane.metadata.database import session_settings
from dataplane.metadata.database.arrays import register_types
from dataplane.metadata.database.connection_slots import ConnectionSlots
from dataplane.metadata.database.direct_statements import DirectStatements
from dataplane.metadata.database.failover_connection import is_closed_by_server
from dataplane.metadata.database.slow_queries import SlowQueryThreshold, format_query, log_slow_query
from dataplane.metadata.database.timeout_connection import (
    MAX_IDLE_SECONDS,
    RECONNECT_SECONDS,
    SERVER_OPTIONS,
    AsyncTimeoutConnection,
    DatabaseTimeout,
    PoolWaitPolicy,
    is_connection_lost,
)
from dataplane.runtime.failpoints import hit
from dataplane.runtime.fairness.requester import Requester
from dataplane.telemetry import metrics, tracing

logger = logging.getLogger("dataplane.metadata.database.pool")

Result = TypeVar("Result")

PRECHECK_TIMEOUT_SECONDS = 2.0
"""The timeout of the query that checks whether a replica can serve a read. The primary is the fallback."""
MAX_ATTEMPTS = 5
"""The maximum number of attempts for a transaction that is a deadlock victim."""

WAIT_SECONDS = 10.0
"""The maximum time to wait for a free connection. At most `MAX_WAITING` callers can wait."""
MAX_WAITING = 4096
MIN_CONNECT_SECONDS = 0.1
"""The time that remains for getting a connection, however long the caller has waited for its turn."""
STATEMENT_SECONDS = 30.0
LOCK_SECONDS = 10.0

SAMPLE_EVERY_SECONDS = 1.0
"""The interval at which connection usage is sampled."""
SAMPLE_IDLE_SECONDS = 60.0
"""The sampling interval while the pool is idle."""

SESSION_SETTINGS = {
    **session_settings.REQUIRED,
    **session_settings.NO_TIMEOUTS,
    # Every statement uses an index. Without these settings, a plan made for an empty table would later scan all of it.
    "enable_seqscan": "off",
    "plan_cache_mode": "force_generic_plan",
    "jit": "off",
    # An acknowledged commit must be durable, whatever the server's default. Stronger settings are left unchanged.
    "synchronous_commit": "on",
}


class Connection(AsyncTimeoutConnection):
    """A connection of `MetadataPool`."""

    direct: DirectStatements | None = None
    """The cursorless statement executor, set only if the connection has a dedicated session."""
    holder: Requester | None = None
    """The holder of the connection's slot while it is in use."""


_FAILURES = (psycopg.Error, PoolTimeout, PoolClosed, TooManyRequests, UnicodeEncodeError)


class MetadataPool:
    """An asyncio pool of connections to the regional database.

    The pool detects a pooler such as PgBouncer, and then uses neither prepared statements nor session-level settings.
    `prepare=False` assumes a pooler. `on_connect` is called with each new connection before its first use.
    With `idle_seconds`, spare connections are closed after that time, down to one.
    """

    def __init__(
        self,
        dsn: str,
        *,
        size: int = 8,
        prepare: bool = True,
        wait_seconds: float = WAIT_SECONDS,
        statement_seconds: float = STATEMENT_SECONDS,
        lock_seconds: float = LOCK_SECONDS,
        on_connect: Callable[[Connection], Awaitable[None]] | None = None,
        is_measured: bool = True,
        idle_seconds: float | None = None,
    ) -> None:
        self._prepare = prepare
        self._is_measured = is_measured
        self._on_connect = on_connect
        self._wait_seconds = wait_seconds
        settings = SESSION_SETTINGS | {
            "statement_timeout": f"{statement_seconds:.0f}s",
            "lock_timeout": f"{lock_seconds:.0f}s",
            "idle_in_transaction_session_timeout": session_settings.IDLE_TRANSACTION_TIMEOUT,
        }
        self._settings = {"names": list(settings), "values": list(settings.values()), "in_transaction": True, "pid": 0}
        self._slots = ConnectionSlots(size, MAX_WAITING)
        self._wait_policy = PoolWaitPolicy()
        self._pool: AsyncConnectionPool[Connection] = AsyncConnectionPool(
            dsn,
            min_size=1 if idle_seconds else min(2, size),
            max_size=size,
            timeout=wait_seconds,
            max_idle=idle_seconds or MAX_IDLE_SECONDS,
            reconnect_timeout=RECONNECT_SECONDS,
            reconnect_failed=self._wait_policy.on_reconnect_failed,
            connection_class=Connection,
            kwargs={**_options(dsn), "autocommit": True, "prepare_threshold": None},
            configure=self._configure,
            open=False,
            name="metadata",
        )
        self._generation = 0
        """A counter that is incremented when the server is lost. Connections of earlier generations are not reused."""
        self._idle: list[Connection] = []
        """Idle connections that remain checked out for fast reuse. They return to psycopg's pool every second."""
        self._waiters = 0
        """The number of callers that are waiting for a connection from psycopg's pool."""
        self._returning: set[asyncio.Task[None]] = set()
        self._sampling: asyncio.Task[None] | None = None
        self._used = asyncio.Event()

    async def open(self, *, is_needed: bool = True) -> None:
        """Open the pool. Raises `MetadataUnavailable` if it cannot connect, unless `is_needed` is false."""
        try:
            await self._pool.open(wait=is_needed, timeout=self._wait_seconds)
        except (PoolTimeout, psycopg.Error) as error:
            await self._pool.close()
            raise MetadataUnavailable(str(error)) from error
        self._sampling = asyncio.create_task(self._sample(), name="metadata connections")

    async def close(self) -> None:
        if self._sampling is not None:
            self._sampling.cancel()
            await asyncio.wait([self._sampling])
            self._sampling = None
        self._generation += 1  # Connections still in use will return to the pool, which closes them.
        await self._return_idle()
        await self._pool.close()

    @asynccontextmanager
    async def connection(self) -> AsyncIterator[Connection]:
        """Yield an autocommit connection, and convert database errors in the block to domain errors."""
        try:
            connection = await self._take()
            connection.is_cancellable = False
            if connection.direct is not None:
                connection.direct.rest()
            try:
                async with connection:
                    yield connection
            except BaseException as error:
                if connection.direct is not None:
                    connection.direct.forget()
                await self._drain_if_server_lost(error, connection)
                raise
            finally:
                await self._release(connection)
        except _FAILURES as error:
            _raise_domain_error(error)

    async def _take(self) -> Connection:
        """Wait for the caller's turn and return a connection."""
        self._used.set()
        deadline = perf_counter() + self._pool.timeout
        holder = self._slots.try_take() or await self._slots.wait(self._pool.timeout)
        try:
            connection = await self._take_open(deadline)
        except BaseException:
            self._slots.give(holder)
            raise
        connection.holder = holder
        return connection

    async def _take_open(self, deadline: float) -> Connection:
        """Return a connection that is not known to be closed. A write on a closed one would have no known outcome."""
        connection = self._idle.pop() if self._idle else await self._take_from_pool(deadline)
        if not is_closed_by_server(connection):
            return connection
        try:
            await self._drain(connection)
        finally:
            await self._release(connection)
        return await self._take_from_pool(deadline)

    async def _take_from_pool(self, deadline: float) -> Connection:
        self._waiters += 1
        try:
            return await self._pool.getconn(max(deadline - perf_counter(), MIN_CONNECT_SECONDS))
        finally:
            self._waiters -= 1

    async def _release(self, connection: Connection) -> None:
        """Hold a connection for the next caller, or return it to psycopg's pool if callers are waiting there.

        The return runs in a shielded task. If it were cancelled halfway while others are waiting, the pool would lose
        the connection permanently, and disconnecting clients would gradually exhaust it.
        """
        holder, connection.holder = connection.holder, None
        if (
            not self._waiters
            and connection.generation == self._generation
            and connection.pgconn.transaction_status == TransactionStatus.IDLE
        ):
            self._idle.append(connection)
            if holder is not None:
                self._slots.give(holder)
            return
        returning = asyncio.create_task(self._return(connection))
        self._returning.add(returning)
        returning.add_done_callback(self._returning.discard)
        if holder is not None:
            returning.add_done_callback(lambda _: self._slots.give(holder))
        await asyncio.shield(returning)

    async def _return(self, connection: Connection) -> None:
        if connection.direct is not None:
            if connection.direct.busy:
                await connection.direct.settle()
            connection.direct.rest()
        await self._pool.putconn(connection)

    async def _return_idle(self) -> None:
        """Return all idle connections to psycopg's pool, so that it can renew them or shrink."""
        while self._idle:
            await self._return(self._idle.pop())

    async def fetch(
        self,
        query: bytes,
        parameters: dict[str, Any],
        *,
        timed_as: Histogram = metrics.DATABASE_OTHER,
        is_read: bool = False,
    ) -> list[TupleRow]:
        """Run a statement in its own transaction and return all rows. Retry if it is a deadlock victim."""
        for _ in range(MAX_ATTEMPTS - 1):
            try:
                return await self._fetch(query, parameters, timed_as, is_read)
            except OperationAborted as error:
                if not _is_retryable(error):
                    raise
        return await self._fetch(query, parameters, timed_as, is_read)

    async def _fetch(
        self, query: bytes, parameters: dict[str, Any], timed_as: Histogram, is_read: bool
    ) -> list[TupleRow]:
        try:
            connection = await self._take()
            connection.is_cancellable = is_read
            began = perf_counter()
            try:
                hit("metadata.before_statement")
                if connection.direct is not None:
                    rows = await connection.direct.rows(query, parameters)
                else:
                    rows = await (await self._run(connection, query, parameters, binary=True)).fetchall()
                hit("metadata.after_statement")
                return rows
            except psycopg.Error as error:
                await self._drain_if_server_lost(error, connection)
                raise
            finally:
                _measure(timed_as, perf_counter() - began, query)
                await self._release(connection)
        except _FAILURES as error:
            _raise_domain_error(error)

    async def read(
        self, query: bytes, parameters: dict[str, Any], *, timed_as: Histogram = metrics.DATABASE_OTHER
    ) -> list[TupleRow]:
        """Run a read-only statement like `fetch`, and also retry if the connection is dead.

        There are two retries, because the next connection may have been opened just before the server failed. There is
        no second retry after a response timeout.
        """
        for attempt in range(2):
            try:
                return await self.fetch(query, parameters, timed_as=timed_as, is_read=True)
            except MetadataUnavailable as error:
                if not is_connection_lost(error.__cause__) or (
                    attempt and isinstance(error.__cause__, DatabaseTimeout)
                ):
                    raise
        return await self.fetch(query, parameters, timed_as=timed_as, is_read=True)

    async def now(self) -> datetime:
        """Return the database's clock, by which versions, uploads and events are dated."""
        [(now,)] = await self.read(b"SELECT now()", {})
        assert isinstance(now, datetime)
        return now

    async def read_with_precheck(
        self,
        precheck: bytes,
        precheck_parameters: dict[str, Any],
        query: bytes,
        parameters: dict[str, Any],
        *,
        timed_as: Histogram,
    ) -> list[TupleRow] | str:
        """Run the check `precheck` and return the text that it selects, or the rows of `query` if that is empty.

        Both statements must run in the same server process, so neither is retried. A server that does not respond to
        the check within `PRECHECK_TIMEOUT_SECONDS` is considered lost.
        """

        async def both(rows: Callable[[bytes, dict[str, Any]], Awaitable[list[TupleRow]]]) -> list[TupleRow] | str:
            began = perf_counter()
            try:
                async with asyncio.timeout(PRECHECK_TIMEOUT_SECONDS):
                    [(refusal,)] = await rows(precheck, precheck_parameters)
            except TimeoutError:
                if connection.direct is not None:
                    connection.direct.rest()
                connection.pgconn.finish()  # A cancel request would hang on the same server.
                raise DatabaseTimeout(f"no answer for {PRECHECK_TIMEOUT_SECONDS:g} s") from None
            _measure(metrics.DATABASE_OTHER, perf_counter() - began, precheck)
            if refusal:
                return str(refusal)
            began = perf_counter()
            try:
                return await rows(query, parameters)
            finally:
                _measure(timed_as, perf_counter() - began, query)

        async def by_cursor(text: bytes, values: dict[str, Any]) -> list[TupleRow]:
            return await (await connection.execute(text, values, binary=True)).fetchall()

        try:
            connection = await self._take()
            connection.is_cancellable = True
            try:
                if connection.direct is not None:
                    return await both(connection.direct.rows)
                async with connection.transaction():  # A pooler pins the session for a transaction.
                    await connection.execute(session_settings.SET, self._settings)
                    return await both(by_cursor)
            except psycopg.Error as error:
                await self._drain_if_server_lost(error, connection)
                raise
            finally:
                await self._release(connection)
        except _FAILURES as error:
            _raise_domain_error(error)

    async def execute(self, query: bytes, parameters: dict[str, Any]) -> int:
        """Run a statement in its own transaction and return the number of rows selected or changed."""
        async with self.connection() as connection:
            began = perf_counter()
            hit("metadata.before_statement")
            try:
                cursor = await self._run(connection, query, parameters)
                hit("metadata.after_statement")
                return cursor.rowcount
            finally:
                _measure(metrics.DATABASE_OTHER, perf_counter() - began, query)

    async def _run(
        self, connection: Connection, query: bytes, parameters: dict[str, Any], *, binary: bool = False
    ) -> AsyncCursor[TupleRow]:
        if connection.owns_session:
            return await connection.execute(query, parameters, binary=binary)
        async with connection.pipeline():  # This takes one transaction and one round trip.
            await connection.execute(session_settings.SET, self._settings)
            return await connection.execute(query, parameters, binary=binary)

    async def transaction(
        self,
        work: Callable[[Connection], Awaitable[Result]],
        *,
        what: str,
        timed_as: Histogram = metrics.DATABASE_OTHER,
    ) -> Result:
        """Run `work` in a READ COMMITTED transaction. `what` names it in errors.

        It is repeated after a deadlock, or if its connection ends before the commit is sent, as in a failover.
        """
        for attempts_left in reversed(range(MAX_ATTEMPTS)):
            is_committing = False
            try:
                async with self.connection() as connection:
                    began = perf_counter()
                    try:
                        async with connection.transaction():
                            if not connection.owns_session:
                                await connection.execute(session_settings.SET, self._settings)
                            connection.is_cancellable = True
                            result = await work(connection)
                            connection.is_cancellable, is_committing = False, True
                            hit("metadata.before_commit")
                        hit("metadata.after_commit")
                        return result
                    finally:
                        _measure(timed_as, perf_counter() - began, f"transaction: {what}")
            except MetadataUnavailable as error:
                has_ended = is_connection_lost(error.__cause__) and not isinstance(error.__cause__, DatabaseTimeout)
                if is_committing or not has_ended or not attempts_left:
                    raise
            except OperationAborted as error:
                if not _is_retryable(error):
                    raise
        raise OperationAborted(what)

    async def _sample(self) -> None:
        """Update the connection metrics periodically, and less often while the pool is idle.

        Unlike counting each checkout, sampling adds no cost to requests.
        """
        try:
            while True:
                self._used.clear()
                await self._return_idle()
                stats = self._pool.get_stats()
                idle, waiting = stats["pool_available"], stats["requests_waiting"] + self._slots.waiting
                self._measure(idle, stats["pool_size"] - idle, stats["pool_max"], waiting)
                await asyncio.sleep(SAMPLE_EVERY_SECONDS)
                if stats["pool_size"] == idle and not waiting:
                    with suppress(TimeoutError):
                        async with asyncio.timeout(SAMPLE_IDLE_SECONDS):
                            await self._used.wait()
        finally:
            self._measure(0, 0, 0, 0)

    def _measure(self, idle: int, in_use: int, limit: int, waiting: int) -> None:
        if self._is_measured:
            metrics.DATABASE_CONNECTIONS_IDLE.set(idle)
            metrics.DATABASE_CONNECTIONS_IN_USE.set(in_use)
            metrics.DATABASE_CONNECTIONS_LIMIT.set(limit)
            metrics.DATABASE_WAITING.set(waiting)

    async def _drain_if_server_lost(self, error: BaseException, connection: Connection) -> None:
        """Discard all connections if `error` shows that the server is lost or read-only.

        This spares other callers the same failure. The connections are not probed, because a hung server would not
        respond.
        """
        # A read-only server is a demoted primary, or a standby at the primary's old address.
        if is_connection_lost(error) or isinstance(error, pg.ReadOnlySqlTransaction):
            await self._drain(connection)

    async def _drain(self, failed: Connection) -> None:
        if failed.generation == self._generation:
            self._generation += 1
            await self._pool.drain()
            await self._return_idle()

    async def _configure(self, connection: Connection) -> None:
        connection.generation = self._generation
        self._wait_policy.restore_timeout()
        register_types(connection.adapters)
        if self._prepare:
            pid = connection.info.backend_pid
            cursor = await connection.execute(
                session_settings.SET, {**self._settings, "in_transaction": False, "pid": pid}
            )
            if cursor.rowcount:
                connection.owns_session = True
                connection.direct = DirectStatements(connection)
                connection.prepare_threshold = 0
        if self._on_connect is not None:
            await self._on_connect(connection)


def _measure(timed_as: Histogram, seconds: float, query: str | bytes) -> None:
    timed_as.observe(seconds)
    if seconds >= SlowQueryThreshold.seconds:
        log_slow_query(query, seconds)
    if tracing.tracer.is_traced():
        described = {"db.system.name": "postgresql", "db.query.text": format_query(query)}
        tracing.tracer.past("metadata statement", seconds, described)


def _options(dsn: str) -> dict[str, str]:
    given = conninfo_to_dict(dsn)
    return {name: value for name, value in SERVER_OPTIONS.items() if name not in given}


def _raise_domain_error(error: Exception) -> NoReturn:
    mapped = domain_error(error)
    if mapped is None:
        raise error
    raise mapped from error


def _is_retryable(error: OperationAborted) -> bool:
    """Return whether the cause was a deadlock or a serialization failure, after which a retry is safe."""
    return isinstance(error.__cause__, pg.DeadlockDetected | pg.SerializationFailure)


def domain_error(error: Exception) -> DomainError | None:
    """Return the domain error for a database failure, or None if the failure indicates a bug."""
    match error:
        case TooManyRequests():
            return Overloaded("the metadata connection pool")
        case PoolTimeout() | PoolClosed():
            return MetadataUnavailable(str(error))
        case pg.DeadlockDetected() | pg.SerializationFailure() | pg.LockNotAvailable():
            return OperationAborted("the object")
        case psycopg.Error(sqlstate="55A02"):  # See track_standby_change in standby/functions.sql.
            return BucketSwitching()
        case psycopg.Error(sqlstate="55A03"):
            return HasStandby(_error_message(error))
        case UnicodeEncodeError():
            return InvalidArgument("text", error.object, "it has characters that UTF-8 cannot encode")
        case pg.UniqueViolation() if (error.diag.constraint_name or "").endswith("_pkey"):
            # The orphan sweep barred this blob id before removing files that appeared to be abandoned.
            return OperationAborted("the object")
        case psycopg.DataError():
            return InvalidArgument(
                "metadata", error.diag.message_primary or str(error), "the database refused the value"
            )
        case pg.IdleInTransactionSessionTimeout() | pg.TransactionTimeout() | pg.ReadOnlySqlTransaction():
            return MetadataUnavailable(_error_message(error))
        case psycopg.OperationalError() | psycopg.InterfaceError():
            return MetadataUnavailable(_error_message(error))
        case psycopg.DatabaseError(sqlstate=None) if type(error) is psycopg.DatabaseError:
            return MetadataUnavailable(_error_message(error))  # libpq could not read the reply, perhaps of a commit.
        case _:
            return None


def _error_message(error: psycopg.Error) -> str:
    return error.diag.message_primary or str(error)
