"""Checks that devices can use a proposed schema or snapshot. Uses SQLite, so it runs in the sandboxed process."""

from __future__ import annotations

from itertools import takewhile
from typing import Final

import apsw

from anvil.personaldb.format.changesets import attach_scratch, compute_changeset
from anvil.personaldb.format.conversion import apply_migration, lineage_of, make_derived
from anvil.personaldb.format.errors import NotShareable
from anvil.personaldb.format.layout import layout_of
from anvil.personaldb.format.lineage import added_volatile_columns, with_same_keys
from anvil.personaldb.format.migration import Migration
from anvil.personaldb.format.schema import (
    INTERNAL_PREFIX,
    SNAPSHOT_TABLE,
    SqliteSchema,
    make_schema,
    read_schema,
    read_snapshot_schema,
    tables_of,
)
from anvil.personaldb.format.sql_text import tokenize, unquoted
from anvil.personaldb.format.values import quote_identifier

_WRITE_VERSION: Final = 18
"""The position of the write version in the header of a SQLite file."""
_NEWEST_WRITE_VERSION: Final = 2


def create_database(schema: SqliteSchema) -> apsw.Connection:
    """Return an empty database with a schema. Raise `NotShareable` unless each statement creates what it names."""
    for kind, name, sql in schema.statements:
        if kind in ("table", "index", "view", "trigger") and not _is_one_definition(kind, sql):
            raise NotShareable(f"the {kind} {name!r} is not made by a single CREATE statement without a query's rows")
        if name.lower().startswith(INTERNAL_PREFIX):
            raise NotShareable(f"the {kind} {name!r} has the reserved prefix {INTERNAL_PREFIX}: rename it")
        if kind in ("table", "index") and not _has_name(sql, name):
            raise NotShareable(f"the {kind} {name!r} is not both listed and made by the schema")
    database = apsw.Connection(":memory:")
    make_schema(database, schema)
    listed, made = ({(kind, name) for kind, name, _ in one.statements} for one in (schema, read_schema(database)))
    if listed != made:
        kind, name = min(listed - made or made - listed)
        raise NotShareable(f"the {kind} {name!r} is not both listed and made by the schema")
    layout_of(schema)
    return database


def check_migration(database: apsw.Connection, schema: SqliteSchema, migration: Migration) -> None:
    """Apply a migration to the group's rows as a device would. Raise `NotShareable` if that fails."""
    try:
        _check_deterministic(database, schema, migration)
        make_derived(database, apply_migration(database, schema, migration))
    except NotShareable as error:
        raise NotShareable(
            f"others could not apply this schema, so it was not accepted: {error}. Update Anvil on this device, which "
            "then sends a schema together with the row changes that it needs"
        ) from error


def _check_deterministic(database: apsw.Connection, schema: SqliteSchema, migration: Migration) -> None:
    """Raise `NotShareable` if devices could convert the same rows differently."""
    old, new, lineage = layout_of(schema), layout_of(migration.schema), lineage_of(schema, migration)
    if migration.lineage is None:
        for table, column in added_volatile_columns(old, new):
            if database.execute(f"SELECT 1 FROM {quote_identifier(table)} LIMIT 1").get:
                raise NotShareable(f"the default of {table}.{column} would have another value on each device")
    elif rekeyed := lineage.keys() - with_same_keys(lineage, old, new).keys():
        raise NotShareable(f"the migration keeps the rows of {min(rekeyed)!r}, but not their primary key")


def check_snapshot_file(database: apsw.Connection, snapshot: bytes) -> None:
    """Raise `NotShareable` unless a device can use the opened snapshot as its base copy."""
    if snapshot[_WRITE_VERSION] > _NEWEST_WRITE_VERSION or database.pragma("encoding") != "UTF-8":
        raise NotShareable("the snapshot is not a writable SQLite file in UTF-8")
    expected, schema = apsw.Connection(":memory:"), read_snapshot_schema(database)
    create_database(schema)
    make_schema(expected, schema, ("table",))
    objects = f"SELECT name, sql FROM sqlite_schema WHERE name NOT GLOB 'sqlite_*' AND name != '{SNAPSHOT_TABLE}'"
    is_table = database.execute("SELECT type FROM sqlite_schema WHERE name = ?", (SNAPSHOT_TABLE,)).get == "table"
    if not is_table or set(database.execute(objects)) != set(expected.execute(objects)):
        raise NotShareable("the snapshot does not consist of exactly the tables of its schema")


def check_snapshot(database: apsw.Connection, schema: SqliteSchema, snapshot: bytes) -> None:
    """Raise `NotShareable` unless a snapshot has the group's schema and rows."""
    copy = apsw.Connection(":memory:")
    copy.deserialize("main", snapshot)
    if read_snapshot_schema(copy) != schema:
        raise NotShareable("the snapshot has another schema than the group")
    copy.close()
    database.execute("ATTACH ':memory:' AS agreed")
    database.deserialize("agreed", snapshot)
    attach_scratch(database)
    for change in apsw.Changeset.iter(compute_changeset(database, tables_of(database))):
        raise NotShareable(f"the snapshot has other rows in the table {change.name!r} than the group")


def _has_name(sql: str, name: str) -> bool:
    head = list(takewhile(lambda token: token.lower() not in ("(", "on"), tokenize(sql)))
    return bool(head) and unquoted(head[-1]) == name


def _is_one_definition(kind: str, sql: str) -> bool:
    tokens = [token.lower() for token in tokenize(sql)]
    if kind == "table" and next((token for token in tokens if token in ("(", "as")), "(") != "(":
        return False
    if kind != "trigger":
        return ";" not in tokens[:-1]
    # A trigger ends at the first END that follows a semicolon.
    ends = [place for place in range(1, len(tokens)) if tokens[place - 1 : place + 1] == [";", "end"]]
    return not ends or tokens[ends[0] + 1 :] in ([], [";"])
