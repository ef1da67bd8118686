"""Reconstructs the rows of a group from its entries, and derives projection files from them.

This module uses SQLite, so a node runs it only in a process with resource limits.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any, Final

import apsw

from anvil.personaldb.format.changesets import apply_agreed
from anvil.personaldb.format.conversion import apply_or_skip
from anvil.personaldb.format.entries import READER, Kind
from anvil.personaldb.format.full_text_projection import ordinary_tables, with_full_text
from anvil.personaldb.format.migration import read_migration
from anvil.personaldb.format.row_names import Shared, row_name
from anvil.personaldb.format.schema import (
    ROW_NUMBER,
    SNAPSHOT_TABLE,
    NotShareable,
    Schema,
    Table,
    read_snapshot_schema,
    tables_of,
)
from anvil.personaldb.format.values import name_of

_RENAMED: Final = "_anvil_renamed"


def take_step(database: apsw.Connection, schema: Schema, kind: Kind, payload: bytes) -> Schema:
    """Apply an entry to the database, and return the resulting schema. A snapshot may only be the first entry."""
    if kind is Kind.SNAPSHOT:
        _copy(database, payload)
        schema = read_snapshot_schema(database)
        database.execute(f"DROP TABLE {SNAPSHOT_TABLE}")
    elif kind is Kind.SCHEMA:
        schema = apply_or_skip(database, schema, read_migration(payload)) or schema
    elif kind is Kind.CHANGESET:
        apply_agreed(database, tables_of(database), payload)
    return schema


def replay(entries: Iterable[tuple[Kind, bytes]]) -> tuple[apsw.Connection, Schema]:
    """Return a database in memory with the tables and rows that the entries make, and its schema."""
    database, schema = apsw.Connection(":memory:"), Schema((), 0, 0)
    for kind, payload in entries:
        schema = take_step(database, schema, kind, payload)
    return database, schema


def derive(entries: Iterable[tuple[Kind, bytes]], wanted: Mapping[str, Any], readers: Mapping[str, Shared]) -> bytes:
    """Return a SQLite file with the selected tables, columns and rows.

    `projections.py` describes the format of `wanted`. Raises `NotShareable` if it does not match the schema.
    """
    database, schema = replay(entries)
    _restore_defined_names(database, schema, wanted)
    database.execute("ATTACH ':memory:' AS derived")
    tables = tables_of(database)
    for name, of_table in ordinary_tables(schema, wanted).items():
        if name not in tables:
            raise NotShareable(f"there is no table {name!r}: there are {', '.join(tables)}")
        _derive_table(database, name, tables[name], of_table, readers)
    return with_full_text(database, schema, wanted)


def _restore_defined_names(database: apsw.Connection, schema: Schema, wanted: Mapping[str, Any]) -> None:
    """Give renamed tables and columns the names that a projection still uses, unless others have taken these."""
    database.execute("PRAGMA legacy_alter_table = ON")
    for name, definition in wanted.items():
        current = next((table for table, column, former in schema.former_names if (column, former) == ("", name)), name)
        if name in tables_of(database):
            current = name
        elif current in tables_of(database) and current not in wanted:
            database.execute(
                f"ALTER TABLE {name_of(current)} RENAME TO {_RENAMED}"
            )  # Rename in two steps, because the names may differ only in case.
            database.execute(f"ALTER TABLE {_RENAMED} RENAME TO {name_of(name)}")
        else:
            continue
        used = {*(definition.get("columns") or ()), *(definition.get("where") or ())}
        for table, column, former in schema.former_names:
            columns = tables_of(database)[name].columns
            if table == current and former in used and former not in columns and column in set(columns) - used:
                database.execute(f"ALTER TABLE {name_of(name)} RENAME COLUMN {name_of(column)} TO {name_of(former)}")


def _derive_table(
    database: apsw.Connection, name: str, table: Table, wanted: Mapping[str, Any], readers: Mapping[str, Shared]
) -> None:
    there = tuple(column for column in table.columns if column != ROW_NUMBER)
    columns, where = wanted.get("columns") or there, dict(wanted.get("where") or {})
    shared = readers[str(where.pop(READER))] if READER in where else None
    for column in (*columns, *where):
        if column not in there:
            raise NotShareable(f"the table {name!r} has no column {column!r}: it has {', '.join(there)}")
    kinds = dict(list(database.execute("SELECT name, type FROM pragma_table_info(?, 'main')", (name,))))
    keys = [
        column
        for (column,) in list(
            database.execute("SELECT name FROM pragma_table_info(?, 'main') WHERE pk ORDER BY pk", (name,))
        )
    ]
    lines = [f"{name_of(column)} {kinds[column]}" for column in columns]
    if keys and set(keys) <= set(columns):
        lines.append(f"PRIMARY KEY ({', '.join(map(name_of, keys))})")
    database.execute(f"CREATE TABLE derived.{name_of(name)} ({', '.join(lines)})")
    taken = ", ".join(map(name_of, columns))
    fitting = " AND ".join(f"{name_of(column)} IS ?" for column in where) or "1"
    if shared is not None:
        database.create_scalar_function("is_shared", lambda *key: row_name(name, key) in shared)
        fitting += f" AND is_shared({', '.join(name_of(table.columns[place]) for place in sorted(table.key))})"
    database.execute(
        f"INSERT INTO derived.{name_of(name)} ({taken}) SELECT {taken} FROM main.{name_of(name)} WHERE {fitting}",
        tuple(where.values()),
    )


def _copy(database: apsw.Connection, snapshot: bytes) -> None:
    source = apsw.Connection(":memory:")
    source.deserialize("main", snapshot)
    with database.backup("main", source, "main") as copying:
        copying.step()
    source.close()
