"""Marks a global database as superseded, and makes it refuse changes. The mark is in no backup or copy."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from datetime import datetime
from typing import Any, Final, NamedTuple

from psycopg import sql
from psycopg.types.json import Jsonb

from anvil_durability.backup.rows.snapshot import Connection
from anvil_durability.snapshots.introspection import has_table, tables_with_rows
from dataplane.metadata.database.failover_connection import FailoverConnection

TABLE: Final = "superseded"
_LOCK: Final = "SELECT pg_advisory_xact_lock(hashtext('anvil fence'))"
_CREATE: Final = f"""
    CREATE TABLE {TABLE} (successor jsonb NOT NULL, is_merged boolean NOT NULL DEFAULT false);
    CREATE FUNCTION refuse_superseded() RETURNS trigger LANGUAGE plpgsql AS $$
    BEGIN
        RAISE EXCEPTION 'This global database has been superseded by the promotion of a region.'
            USING ERRCODE = 'object_not_in_prerequisite_state';
    END $$
    """
# A region that could not renew its copy would withdraw it, and have nothing to serve from.
_OPEN_TABLES: Final = """
    SELECT relname FROM pg_class c
    WHERE relnamespace = current_schema()::text::regnamespace AND relkind = 'r' AND starts_with(relname, 'control_')
        AND relname NOT IN ('control_regioncopy', 'control_queuedchange')
        AND NOT EXISTS (SELECT FROM pg_trigger WHERE tgrelid = c.oid AND tgname = 'fence')
    """
_GUARD: Final = sql.SQL(
    "CREATE OR REPLACE TRIGGER fence BEFORE INSERT OR UPDATE OR DELETE ON {} EXECUTE FUNCTION refuse_superseded()"
)


class Fence(NamedTuple):
    successor: dict[str, Any]
    """The generation of the `promotion`, with its `home` if that is self-managed, and otherwise with its `region`."""
    is_merged: bool


class Ancestor(NamedTuple):
    """A promotion that has led to a database."""

    generation: int
    cluster: str
    copied_at: datetime


def connect(url: str, **options: Any) -> Connection:
    return FailoverConnection.connect(url, autocommit=True, prepare_threshold=None, **options)


def read(database: Connection) -> Fence | None:
    if not has_table(database, TABLE):
        return None
    [row] = database.execute(f"SELECT successor, is_merged FROM {TABLE}")  # noqa: S608
    return Fence(*row)


def promotions_in(database: Connection) -> list[Ancestor]:
    """Return the promotions of a global database or of a copy, oldest first."""
    if not has_table(database, "control_promotion"):
        return []
    rows = database.execute("SELECT generation, cluster, copied_at FROM control_promotion ORDER BY generation")
    return [Ancestor(*row) for row in rows]


def is_in_use(database: Connection) -> bool:
    return bool(tables_with_rows(database, ("control_region",)))


def install(database: Connection, successor: Mapping[str, Any], *, even_if_later: bool = False) -> None:
    """Fence a database that is in use and older than its successor. Its running changes end first."""
    with database.transaction():
        database.execute(_LOCK)
        if read(database) is None:
            is_later = any(each.generation >= successor["promotion"] for each in promotions_in(database))
            if (is_later and not even_if_later) or not is_in_use(database):
                return
            database.execute(_CREATE)
            database.execute(f"INSERT INTO {TABLE} VALUES (%s)", [Jsonb(successor)])  # noqa: S608
    refuse_changes(database)


def refuse_changes(database: Connection) -> None:
    """Guard each table in a transaction of its own, which cannot deadlock with a writer."""
    for (table,) in database.execute(_OPEN_TABLES).fetchall():
        with database.transaction():
            database.execute(_LOCK)
            database.execute(_GUARD.format(sql.Identifier(table)))


@contextmanager
def merging(database: Connection) -> Iterator[bool]:
    """Yield whether the database is fenced and has yet to be merged. Other nodes wait until the block has done that."""
    if (found := read(database)) is None or found.is_merged:
        yield False
        return
    refuse_changes(database)
    with database.transaction():
        # A node that hangs must not keep the others from starting for ever.
        database.execute("SET LOCAL idle_in_transaction_session_timeout = '10min'")
        yield bool(database.execute(f"UPDATE {TABLE} SET is_merged = true WHERE NOT is_merged").rowcount)  # noqa: S608
