"""Both databases at one instant.

No snapshot spans two databases. So the global one is held still while both snapshots are taken: its tables are locked
against changes, reads go on. Nothing in it changes between its snapshot and that of the regional database: the instant
of the latter is that of both. It takes milliseconds, for only administrators' commands write to these tables.
Must not know: what is read.
"""

from __future__ import annotations

import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Any, Final

import psycopg
from psycopg import sql

from anvil_site.backup.target import BackupFailed
from anvil_site.databases.db_router import GLOBAL_ALIAS, REGIONAL_ALIAS

Connection = psycopg.Connection[Any]

_ATTEMPTS: Final = 30
_LOCK_TIMEOUT: Final = "400ms"
"""The time for locking all tables. A request that writes two of them can deadlock with the backup, so the backup must
give way before PostgreSQL's `deadlock_timeout` of one second makes the request fail."""
_PAUSE_SECONDS: Final = 0.5


@dataclass(frozen=True, slots=True)
class Instant:
    moment: datetime
    """By the regional database's clock."""
    connections: Mapping[str, Connection]
    """By alias: transactions that read the state of the instant."""


@contextmanager
def one_instant(urls: Mapping[str, str], global_tables: Sequence[str]) -> Iterator[Instant]:
    """`urls` of the databases by alias. Raises `BackupFailed`."""
    with ExitStack() as stack:
        connections = {}
        for alias in (GLOBAL_ALIAS, REGIONAL_ALIAS):
            connection = stack.enter_context(connected(urls[alias]))
            connection.isolation_level = psycopg.IsolationLevel.REPEATABLE_READ
            connection.read_only = True
            connections[alias] = connection
        with connected(urls[GLOBAL_ALIAS]) as still:
            _hold_still(still, global_tables)
            for alias in (GLOBAL_ALIAS, REGIONAL_ALIAS):  # the first query takes the snapshot
                take_time(connections[alias])
                row = connections[alias].execute("SELECT clock_timestamp()").fetchone()
            still.rollback()
        assert row is not None
        yield Instant(row[0].astimezone(UTC), connections)


@contextmanager
def connected(url: str) -> Iterator[Connection]:
    """What is not committed is undone. Raises `BackupFailed`."""
    try:
        with psycopg.connect(url, prepare_threshold=None) as connection:
            try:
                yield connection
            finally:
                connection.rollback()
    except psycopg.OperationalError as error:
        raise BackupFailed(f"the database is unreachable: {' '.join(str(error).split())}") from error


def take_time(connection: Connection) -> None:
    """The transaction has no time limits as those of requests have."""
    connection.execute("SET LOCAL statement_timeout = 0")
    connection.execute("SET LOCAL idle_in_transaction_session_timeout = 0")


def _hold_still(connection: Connection, tables: Sequence[str]) -> None:
    names = sql.SQL(", ").join(map(sql.Identifier, tables))
    for _ in range(_ATTEMPTS):
        try:
            connection.execute(f"SET LOCAL statement_timeout = '{_LOCK_TIMEOUT}'")
            connection.execute(sql.SQL("LOCK TABLE {} IN SHARE MODE").format(names))
            return
        except (psycopg.errors.QueryCanceled, psycopg.errors.LockNotAvailable, psycopg.errors.DeadlockDetected):
            connection.rollback()
            time.sleep(_PAUSE_SECONDS)
    raise BackupFailed(
        "the global database was never still for a moment: a transaction has been changing it for long. End it and "
        "start the backup again"
    )
