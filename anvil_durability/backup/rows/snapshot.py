"""Takes a consistent snapshot of the global and regional databases.

A PostgreSQL snapshot cannot span two databases, so the global tables are locked against writes while one snapshot is
taken in each. Both snapshots therefore show the state at the time of the regional one. The lock does not block reads,
and lasts only milliseconds because only administrative commands write to these tables.

TRUNCATE and some forms of ALTER TABLE would make a table look empty to an earlier snapshot. Each connection therefore
holds a reader's lock on all its tables from before its snapshot.
"""

from __future__ import annotations

import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Any, Final, Literal

import psycopg
from psycopg import sql

from anvil_durability.backup.targets.base import BackupFailed
from anvil_durability.databases.db_router import GLOBAL_ALIAS, REGIONAL_ALIAS
from anvil_durability.databases.long_transactions import disable_timeouts
from dataplane.metadata.database.failover_connection import FailoverConnection

Connection = psycopg.Connection[Any]

_ATTEMPTS: Final = 30
_LOCK_TIMEOUT: Final = "400ms"
"""The timeout for locking all tables.

A request that writes to two of them can deadlock with the backup. The backup must back off before PostgreSQL's
one-second `deadlock_timeout` fails the request.
"""
_PAUSE_SECONDS: Final = 0.5


@dataclass(frozen=True, slots=True)
class Snapshot:
    moment: datetime
    """The time of the snapshot, according to the regional database's clock."""
    connections: Mapping[str, Connection]
    """The connections whose transactions read from the snapshot, by database alias."""


@contextmanager
def consistent_snapshot(urls: Mapping[str, str], tables: Mapping[str, Sequence[str]]) -> Iterator[Snapshot]:
    """Yield a consistent snapshot of the tables, or raise `BackupFailed`. Both arguments are keyed by alias."""
    with ExitStack() as stack:
        connections = {}
        for alias in (GLOBAL_ALIAS, REGIONAL_ALIAS):
            connection = stack.enter_context(open_connection(urls[alias]))
            connection.isolation_level = psycopg.IsolationLevel.REPEATABLE_READ
            connection.read_only = True
            _wait_for_locks(connection, tables[alias], "ACCESS SHARE")
            disable_timeouts(connection)
            connections[alias] = connection
        with open_connection(urls[GLOBAL_ALIAS]) as lock_connection:
            _wait_for_locks(lock_connection, tables[GLOBAL_ALIAS], "SHARE")
            for alias in (GLOBAL_ALIAS, REGIONAL_ALIAS):  # The first query takes the snapshot.
                row = connections[alias].execute("SELECT clock_timestamp()").fetchone()
            lock_connection.rollback()
        assert row is not None
        yield Snapshot(row[0].astimezone(UTC), connections)


@contextmanager
def open_connection(url: str) -> Iterator[Connection]:
    """Yield a connection and roll back uncommitted changes on exit.

    Raise `BackupFailed` if the database is unreachable.
    """
    try:
        with FailoverConnection.connect(url, prepare_threshold=None) as connection:
            try:
                yield connection
            finally:
                connection.rollback()
    except psycopg.OperationalError as error:
        raise BackupFailed(f"the database is unreachable: {' '.join(str(error).split())}") from error


def lock_tables(connection: Connection, tables: Sequence[str]) -> None:
    """Keep other writers out of the tables until the transaction ends."""
    names = sql.SQL(", ").join(map(sql.Identifier, tables))
    connection.execute(sql.SQL("LOCK TABLE {} IN SHARE ROW EXCLUSIVE MODE").format(names))


def _wait_for_locks(connection: Connection, tables: Sequence[str], mode: Literal["ACCESS SHARE", "SHARE"]) -> None:
    names = sql.SQL(", ").join(map(sql.Identifier, tables))
    for _ in range(_ATTEMPTS):
        try:
            connection.execute(f"SET LOCAL statement_timeout = '{_LOCK_TIMEOUT}'")
            connection.execute(sql.SQL("LOCK TABLE {} IN {} MODE").format(names, sql.SQL(mode)))
            return
        except psycopg.errors.QueryCanceled, psycopg.errors.LockNotAvailable, psycopg.errors.DeadlockDetected:
            connection.rollback()
            time.sleep(_PAUSE_SECONDS)
    raise BackupFailed(
        f"the database {connection.info.dbname} was never still for a moment: a transaction has been changing it for "
        "long. End it and start the backup again"
    )
