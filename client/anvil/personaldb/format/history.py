"""Reconstructs a shared database from its log entries, and derives projections (filtered copies) from it.

This module uses SQLite, so a node runs it only in a process with resource limits.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any, Final

import apsw

from anvil.personaldb.format.changesets import apply_accepted
from anvil.personaldb.format.conversion import apply_or_skip
from anvil.personaldb.format.entries import READER, EntryKind
from anvil.personaldb.format.full_text_projection import ordinary_tables, with_full_text
from anvil.personaldb.format.migration import read_migration
from anvil.personaldb.format.row_names import SharedRows, row_name
from anvil.personaldb.format.schema import (
    ROW_NUMBER,
    SNAPSHOT_TABLE,
    NotShareable,
    SqliteSchema,
    SqliteTable,
    read_snapshot_schema,
    tables_of,
)
from anvil.personaldb.format.values import quote_identifier

_RENAMED: Final = "_anvil_renamed"


def apply_entry(database: apsw.Connection, schema: SqliteSchema, kind: EntryKind, payload: bytes) -> SqliteSchema:
    """Apply an entry to the database, and return the resulting schema. A snapshot may only be the first entry."""
    if kind is EntryKind.SNAPSHOT:
        _load_snapshot(database, payload)
        schema = read_snapshot_schema(database)
        database.execute(f"DROP TABLE {SNAPSHOT_TABLE}")
    elif kind is EntryKind.SCHEMA:
        schema = apply_or_skip(database, schema, read_migration(payload)) or schema
    elif kind is EntryKind.CHANGESET:
        apply_accepted(database, tables_of(database), payload)
    return schema


def replay(entries: Iterable[tuple[EntryKind, bytes]]) -> tuple[apsw.Connection, SqliteSchema]:
    """Return a database in memory with the tables and rows that the entries make, and its schema."""
    database, schema = apsw.Connection(":memory:"), SqliteSchema((), 0, 0)
    for kind, payload in entries:
        schema = apply_entry(database, schema, kind, payload)
    return database, schema


def build_projection(
    entries: Iterable[tuple[EntryKind, bytes]], wanted: Mapping[str, Any], readers: Mapping[str, SharedRows]
) -> bytes:
    """Return a SQLite file with the selected tables, columns and rows.

    `projections.py` describes the format of `wanted`. Raises `NotShareable` if it does not match the schema.
    """
    database, schema = replay(entries)
    _restore_defined_names(database, schema, wanted)
    database.execute("ATTACH ':memory:' AS derived")
    tables = tables_of(database)
    for name, table_spec in ordinary_tables(schema, wanted).items():
        if name not in tables:
            raise NotShareable(f"there is no table {name!r}: there are {', '.join(tables)}")
        _derive_table(database, name, tables[name], table_spec, readers)
    return with_full_text(database, schema, wanted)


def _restore_defined_names(database: apsw.Connection, schema: SqliteSchema, wanted: Mapping[str, Any]) -> None:
    """Give renamed tables and columns the names that a projection still uses, unless others have taken these."""
    database.execute("PRAGMA legacy_alter_table = ON")
    for name, definition in wanted.items():
        current = next((table for table, column, former in schema.former_names if (column, former) == ("", name)), name)
        if name in tables_of(database):
            current = name
        elif current in tables_of(database) and current not in wanted:
            database.execute(
                f"ALTER TABLE {quote_identifier(current)} RENAME TO {_RENAMED}"
            )  # Rename in two steps, because the names may differ only in case.
            database.execute(f"ALTER TABLE {_RENAMED} RENAME TO {quote_identifier(name)}")
        else:
            continue
        used = {*(definition.get("columns") or ()), *(definition.get("where") or ())}
        for table, column, former in schema.former_names:
            columns = tables_of(database)[name].columns
            if table == current and former in used and former not in columns and column in set(columns) - used:
                database.execute(
                    f"ALTER TABLE {quote_identifier(name)} RENAME COLUMN {quote_identifier(column)} TO "
                    f"{quote_identifier(former)}"
                )


def _derive_table(
    database: apsw.Connection,
    name: str,
    table: SqliteTable,
    wanted: Mapping[str, Any],
    readers: Mapping[str, SharedRows],
) -> None:
    available = tuple(column for column in table.columns if column != ROW_NUMBER)
    columns, where = wanted.get("columns") or available, dict(wanted.get("where") or {})
    shared = readers[str(where.pop(READER))] if READER in where else None
    for column in (*columns, *where):
        if column not in available:
            raise NotShareable(f"the table {name!r} has no column {column!r}: it has {', '.join(available)}")
    kinds = dict(list(database.execute("SELECT name, type FROM pragma_table_info(?, 'main')", (name,))))
    keys = [
        column
        for (column,) in list(
            database.execute("SELECT name FROM pragma_table_info(?, 'main') WHERE pk ORDER BY pk", (name,))
        )
    ]
    lines = [f"{quote_identifier(column)} {kinds[column]}" for column in columns]
    if keys and set(keys) <= set(columns):
        lines.append(f"PRIMARY KEY ({', '.join(map(quote_identifier, keys))})")
    database.execute(f"CREATE TABLE derived.{quote_identifier(name)} ({', '.join(lines)})")
    column_list = ", ".join(map(quote_identifier, columns))
    condition = " AND ".join(f"{quote_identifier(column)} IS ?" for column in where) or "1"
    if shared is not None:
        database.create_scalar_function("is_shared", lambda *key: row_name(name, key) in shared)
        condition += (
            f" AND is_shared({', '.join(quote_identifier(table.columns[index]) for index in sorted(table.key))})"
        )
    database.execute(
        f"INSERT INTO derived.{quote_identifier(name)} ({column_list}) SELECT {column_list} FROM "
        f"main.{quote_identifier(name)} WHERE {condition}",
        tuple(where.values()),
    )


def _load_snapshot(database: apsw.Connection, snapshot: bytes) -> None:
    source = apsw.Connection(":memory:")
    source.deserialize("main", snapshot)
    with database.backup("main", source, "main") as copying:
        copying.step()
    source.close()
