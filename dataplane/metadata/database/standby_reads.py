"""Moves reads to a standby while a self-managed cluster has no primary.

The database agent decides whether a standby may answer, and otherwise closes the connection. Any result is current.
"""

from __future__ import annotations

import asyncio
import contextlib
import time
from collections.abc import Awaitable, Callable
from typing import Any, TypeVar

import psycopg
from prometheus_client import Histogram
from psycopg.rows import TupleRow

from dataplane.errors import MetadataUnavailable, Unavailable
from dataplane.metadata.database.arrays import register_types
from dataplane.metadata.database.pool import SESSION_SETTINGS, STATEMENT_SECONDS
from dataplane.metadata.database.replica import DatabaseReader
from dataplane.metadata.database.timeout_connection import AsyncTimeoutConnection
from dataplane.telemetry import metrics

Result = TypeVar("Result")

_LATE_SECONDS = 0.25
_RETRY_SECONDS = 0.1
_CONNECTIONS = 2


class StandbyFallback:
    """Sends a read to a standby if the primary is slow to answer it.

    Once a standby has answered, later reads go there first, until it refuses one.
    """

    def __init__(self) -> None:
        self._prefers_standby = False
        self._retry_at = 0.0
        self._unfinished: set[asyncio.Future[Any]] = set()

    async def run(
        self, on_primary: Callable[[], Awaitable[Result]], on_standby: Callable[[], Awaitable[Result]]
    ) -> Result:
        if self._prefers_standby:
            with contextlib.suppress(Unavailable):
                return await self._ask(on_standby)
        primary, seconds = asyncio.ensure_future(on_primary()), _LATE_SECONDS
        try:
            while not (await asyncio.wait([primary], timeout=seconds))[0]:
                seconds = _RETRY_SECONDS
                # The primary may be merely overloaded, so the waiting reads share one attempt per interval.
                if self._prefers_standby or time.monotonic() >= self._retry_at:
                    self._retry_at = time.monotonic() + _RETRY_SECONDS
                    with contextlib.suppress(Unavailable):
                        return await self._ask(on_standby)
            return primary.result()
        except asyncio.CancelledError:
            primary.cancel()
            raise
        finally:
            # A read that the standby has overtaken goes on, because it makes the pool reconnect to the new primary.
            self._unfinished.add(primary)
            primary.add_done_callback(self._forget)

    def _forget(self, read: asyncio.Future[Any]) -> None:
        self._unfinished.discard(read)
        if not read.cancelled():
            read.exception()

    async def _ask(self, on_standby: Callable[[], Awaitable[Result]]) -> Result:
        try:
            result = await on_standby()
        except Unavailable:
            self._prefers_standby = False
            raise
        self._prefers_standby = True
        return result


class StandbyReader:
    """A `DatabaseReader` with a fallback. It needs no pool, whose background reconnection would usually be refused."""

    def __init__(self, primary: DatabaseReader, dsn: str) -> None:
        self._primary = primary
        self._dsn = dsn
        self._fallback = StandbyFallback()
        self._slots = asyncio.Semaphore(_CONNECTIONS)
        self._idle: list[AsyncTimeoutConnection] = []

    async def close(self) -> None:
        while self._idle:
            await self._idle.pop().close()

    async def read(
        self, query: bytes, parameters: dict[str, Any], *, timed_as: Histogram = metrics.DATABASE_OTHER
    ) -> list[TupleRow]:
        return await self._fallback.run(
            lambda: self._primary.read(query, parameters, timed_as=timed_as),
            lambda: self._read_standby(query, parameters),
        )

    async def _read_standby(self, query: bytes, parameters: dict[str, Any]) -> list[TupleRow]:
        try:
            async with self._slots, contextlib.AsyncExitStack() as on_failure:
                connection = self._idle.pop() if self._idle else await self._connect()
                on_failure.push_async_callback(connection.close)
                rows = await (await connection.execute(query, parameters, binary=True)).fetchall()
                on_failure.pop_all()
                self._idle.append(connection)
                return rows
        except psycopg.Error as error:
            await self.close()
            raise MetadataUnavailable(str(error)) from error

    async def _connect(self) -> AsyncTimeoutConnection:
        settings = SESSION_SETTINGS | {
            "statement_timeout": f"{STATEMENT_SECONDS:.0f}s",
            "default_transaction_read_only": "on",
        }
        options = " ".join(f"--{name}={value}".replace(" ", "\\ ") for name, value in settings.items())
        connection = await AsyncTimeoutConnection.connect(self._dsn, autocommit=True, options=options)
        register_types(connection.adapters)
        return connection
