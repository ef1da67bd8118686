"""Executes statements without psycopg's cursors, for queries that run thousands of times a second.

For each execution, psycopg creates a cursor, looks up the column types, and adds the socket to the event loop and
removes it again. That costs more than a short statement, so this module reuses that state across executions. Statements
are prepared, rows arrive in binary format, and psycopg converts the values as usual.

Together with keeping connections out of the pool, this cut the CPU time of a lookup from 354 to 123 µs.

Before raising psycopg's pin, check `AsyncConnection.pgconn` and `wait`, `adapt.Transformer`, `generators.fetch_many`
and `errors.error_from_result`. The pool must unregister the socket before psycopg uses the connection again.
"""

from __future__ import annotations

import asyncio
import re
from collections.abc import Mapping
from functools import lru_cache
from itertools import count
from typing import Any, Final

import psycopg
from psycopg import errors as pg
from psycopg.adapt import PyFormat, Transformer
from psycopg.generators import fetch_many
from psycopg.pq import ExecStatus, Format
from psycopg.rows import TupleRow

from dataplane.metadata.database import timeout_connection

MAX_PREPARED: Final = 100
"""The maximum number of prepared statements per connection, the same as psycopg's.

The server stores a plan for each. At the limit, all are deallocated.
"""
CANCEL_SECONDS: Final = 5.0

_PLACEHOLDER: Final = re.compile(rb"%\((\w+)\)s|%%")


@lru_cache(maxsize=1024)
def number_placeholders(query: bytes) -> tuple[bytes, tuple[str, ...]]:
    """Replace `%(name)s` placeholders with `$1`, `$2` and so on. Return the SQL and the names in that order."""
    places: dict[bytes, int] = {}

    def place(found: re.Match[bytes]) -> bytes:
        name = found[1]
        return b"%" if name is None else b"$%d" % places.setdefault(name, len(places) + 1)

    text = _PLACEHOLDER.sub(place, query)
    return text, tuple([name.decode() for name in places])


class _Statement:
    """The cached state of one statement on one connection."""

    __slots__ = ("adapt", "formats", "has_loaders", "names", "prepared", "text")

    def __init__(self, connection: psycopg.AsyncConnection[Any], query: bytes) -> None:
        self.text, self.names = number_placeholders(query)
        self.formats = [PyFormat.AUTO] * len(self.names)
        self.adapt = Transformer(connection)
        self.has_loaders = False
        """Whether the loaders for the column types have been set on `adapt`."""
        self.prepared: dict[tuple[int, ...], bytes] = {}
        """The prepared statement names, keyed by parameter types. None and a string have different types."""


class DirectStatements:
    """Executes statements one at a time on an autocommit connection.

    Call `rest` before using the connection in any other way.
    """

    def __init__(self, connection: timeout_connection.AsyncTimeoutConnection) -> None:
        self._connection = connection
        self._pgconn = connection.pgconn
        self._loop = asyncio.get_running_loop()
        self._statements: dict[bytes, _Statement] = {}
        self._serial = count()
        self._socket = -1
        """The file descriptor that is registered with the event loop, or -1."""
        self._pending: asyncio.Future[Any] | None = None
        """The future that receives the result of the running statement."""
        self._result: Any = None
        self._sent_at = 0.0
        self._timer: asyncio.TimerHandle | None = None

    @property
    def busy(self) -> bool:
        """Whether a statement is still running after its caller was cancelled. If so, `settle` must be called."""
        return self._pending is not None

    async def rows(self, query: bytes, parameters: Mapping[str, Any]) -> list[TupleRow]:
        """Run a statement in its own transaction and return all rows. Raises psycopg's errors."""
        if (route := self._connection.route) and not route.server.has_lease:
            self.rest()
            await self._connection.require_lease()
        try:
            return await self._rows(query, parameters)
        except pg.InvalidSqlStatementName, pg.FeatureNotSupported:
            # The statement was deallocated, or a migration changed a column. Nothing ran, so a retry is safe.
            self.forget()
            return await self._rows(query, parameters)

    def forget(self) -> None:
        """Clear the cache of prepared statements. psycopg deallocates all of them when a transaction rolls back."""
        self._statements.clear()

    async def _rows(self, query: bytes, parameters: Mapping[str, Any]) -> list[TupleRow]:
        statement = self._statements.get(query)
        if statement is None:
            statement = self._statements[query] = _Statement(self._connection, query)
        adapt = statement.adapt
        values = adapt.dump_sequence([parameters[name] for name in statement.names], statement.formats)
        types = adapt.types or ()
        formats = adapt.formats
        name = statement.prepared.get(types)
        if name is None:
            name = await self._prepare(statement, types)
        self._pgconn.send_query_prepared(name, values, param_formats=formats, result_format=Format.BINARY)
        result = await self._wait_for_result()
        adapt.set_pgresult(result, set_loaders=not statement.has_loaders)
        statement.has_loaders = True
        rows = adapt.load_rows(0, result.ntuples, tuple)
        adapt.set_pgresult(None, set_loaders=False)  # Free the result, which may be large.
        return rows

    async def _prepare(self, statement: _Statement, types: tuple[int, ...]) -> bytes:
        names = [name for each in self._statements.values() for name in each.prepared.values()]
        if len(names) >= MAX_PREPARED:
            self._statements = {query: each for query, each in self._statements.items() if each is statement}
            statement.prepared.clear()
            self._pgconn.send_query(b"; ".join([b"DEALLOCATE " + name for name in names]))
            await self._wait_for_result()
        name = b"anvil_%d" % next(self._serial)
        self._pgconn.send_prepare(name, statement.text, param_types=types)
        await self._wait_for_result()
        statement.prepared[types] = name
        return name

    def rest(self) -> None:
        """Unregister the socket and the timer from the event loop, so that other code can use the connection."""
        if self._socket >= 0:
            self._loop.remove_reader(self._socket)
            self._loop.remove_writer(self._socket)
            self._socket = -1
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None

    async def settle(self) -> None:
        """Cancel an abandoned read, or wait for an abandoned write. Close the connection if it does not end."""
        self.rest()
        self._pending = self._result = None
        try:
            await self._connection.cancel_safe(timeout=CANCEL_SECONDS)
            await self._connection.wait(fetch_many(self._pgconn), timeout=CANCEL_SECONDS)
        except psycopg.Error:
            self._pgconn.finish()

    # ------------------------------------------------------------ the socket

    async def _wait_for_result(self) -> Any:
        """Wait for the result of the command that was sent and return it, or raise it if it is an error."""
        loop = self._loop
        if self._socket < 0:
            self._socket = self._pgconn.socket
            loop.add_reader(self._socket, self._receive)
        if self._pgconn.flush():
            loop.add_writer(self._socket, self._send)
        self._sent_at = loop.time()
        if self._timer is None:
            self._timer = loop.call_later(timeout_connection.RESPONSE_TIMEOUT_SECONDS, self._check_timeout)
        self._pending = loop.create_future()
        result = await self._pending
        if result.status == ExecStatus.FATAL_ERROR:
            raise pg.error_from_result(result)
        self._connection.commit_warnings.check()
        return result

    def _send(self) -> None:
        """Send the remainder of a statement that did not fit into the socket buffer."""
        try:
            if self._pgconn.flush():
                return
        except psycopg.Error as error:
            self._fail(error)
        else:
            self._loop.remove_writer(self._socket)

    def _receive(self) -> None:
        pgconn = self._pgconn
        try:
            pgconn.consume_input()
            while not pgconn.is_busy():
                result = pgconn.get_result()
                if result is None:
                    break
                self._result = result
            else:
                return
        except psycopg.Error as error:
            self._fail(error)
            return
        pending, self._pending = self._pending, None
        result, self._result = self._result, None
        if pending is not None and not pending.done():
            pending.set_result(result)

    def _fail(self, error: psycopg.Error) -> None:
        """Stop watching a lost connection and pass `error` to the waiting caller."""
        self.rest()
        pending, self._pending, self._result = self._pending, None, None
        if pending is not None and not pending.done():
            pending.set_exception(error)

    def _check_timeout(self) -> None:
        """Fail the running statement if it has timed out, or reschedule the timer that all statements share."""
        self._timer = None
        if self._pending is None:
            return
        timeout_seconds = timeout_connection.RESPONSE_TIMEOUT_SECONDS
        left_seconds = self._sent_at + timeout_seconds - self._loop.time()
        if left_seconds > 0:
            self._timer = self._loop.call_later(left_seconds, self._check_timeout)
            return
        self._fail(timeout_connection.DatabaseTimeout(f"no answer for {timeout_seconds:g} s"))
        self._pgconn.finish()
