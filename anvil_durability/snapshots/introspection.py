"""Inspects databases that may not have any tables yet."""

from __future__ import annotations

from collections.abc import Iterable

from psycopg import sql

from anvil_durability.backup.rows.snapshot import Connection


def has_table(connection: Connection, table: str) -> bool:
    """Return whether the table exists."""
    # Unlike `to_regclass`, a query also sees a table that was created since the transaction began.
    query = "SELECT EXISTS (SELECT FROM pg_class WHERE relname = %s AND pg_table_is_visible(oid))"
    return connection.execute(query, [table]).fetchone() == (True,)


def tables_with_rows(connection: Connection, tables: Iterable[str]) -> list[str]:
    """Return those of the tables that exist and are not empty."""
    query = sql.SQL("SELECT EXISTS (SELECT FROM {})")
    return [
        table
        for table in tables
        if has_table(connection, table)
        and connection.execute(query.format(sql.Identifier(table))).fetchone() == (True,)
    ]
