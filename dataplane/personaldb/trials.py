"""Checks that devices can use a proposed schema or snapshot. Uses SQLite, so it runs in the sandboxed process."""

from __future__ import annotations

import apsw

from anvil.personaldb.format.conversion import apply_migration, make_derived
from anvil.personaldb.format.errors import NotShareable
from anvil.personaldb.format.layout import layout_of
from anvil.personaldb.format.migration import Migration
from anvil.personaldb.format.schema import (
    SNAPSHOT_TABLE,
    Schema,
    make_schema,
    read_schema,
    read_snapshot_schema,
    tables_of,
)
from anvil.personaldb.format.sql_text import tokenize
from anvil.personaldb.format.tables import attach_scratch, difference


def created(schema: Schema) -> apsw.Connection:
    """Return an empty database with a schema. Raise `NotShareable` unless each statement creates what it names."""
    for kind, name, sql in schema.statements:
        if kind in ("table", "index", "view", "trigger") and not _is_one_definition(kind, sql):
            raise NotShareable(f"the {kind} {name!r} is not made by a single CREATE statement without a query's rows")
    database = apsw.Connection(":memory:")
    make_schema(database, schema)
    listed, made = ({(kind, name) for kind, name, _ in one.statements} for one in (schema, read_schema(database)))
    if listed != made:
        kind, name = min(listed - made or made - listed)
        raise NotShareable(f"the {kind} {name!r} is not both listed and made by the schema")
    layout_of(schema)
    return database


def check_migration(database: apsw.Connection, schema: Schema, migration: Migration) -> None:
    """Apply a migration to the group's rows as a device would. Raise `NotShareable` if that fails."""
    try:
        make_derived(database, apply_migration(database, schema, migration))
    except NotShareable as error:
        raise NotShareable(
            f"others could not apply this schema, so it was not accepted: {error}. Update Anvil on this device, which "
            "then sends a schema together with the row changes that it needs"
        ) from error


def check_snapshot(database: apsw.Connection, schema: Schema, snapshot: bytes) -> None:
    """Raise `NotShareable` unless a snapshot has the group's schema and rows, and nothing else."""
    copy = apsw.Connection(":memory:")
    copy.deserialize("main", snapshot)
    objects = f"SELECT name, sql FROM sqlite_schema WHERE name NOT GLOB 'sqlite_*' AND name != '{SNAPSHOT_TABLE}'"
    if read_snapshot_schema(copy) != schema or set(copy.execute(objects)) != set(database.execute(objects)):
        raise NotShareable("the snapshot has another schema than the group")
    copy.close()
    database.execute("ATTACH ':memory:' AS agreed")
    database.deserialize("agreed", snapshot)
    attach_scratch(database)
    for change in apsw.Changeset.iter(difference(database, tables_of(database))):
        raise NotShareable(f"the snapshot has other rows in the table {change.name!r} than the group")


def _is_one_definition(kind: str, sql: str) -> bool:
    tokens = [token.lower() for token in tokenize(sql)]
    if kind == "table" and next((token for token in tokens if token in ("(", "as")), "(") != "(":
        return False
    if kind != "trigger":
        return ";" not in tokens[:-1]
    # A trigger ends at the first END that follows a semicolon.
    ends = [place for place in range(1, len(tokens)) if tokens[place - 1 : place + 1] == [";", "end"]]
    return not ends or tokens[ends[0] + 1 :] in ([], [";"])
