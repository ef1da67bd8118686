"""Converts a file and its rows to another schema, with the same result on every device and on the node."""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping
from dataclasses import replace

import apsw

from anvil.personaldb.format.changesets import ROW_ERRORS, apply_accepted
from anvil.personaldb.format.errors import NotShareable
from anvil.personaldb.format.full_text import detach_full_text
from anvil.personaldb.format.layout import MisnamedTableError, SchemaLayout, layout_of
from anvil.personaldb.format.lineage import Lineage, QualifiedName, lineage_by_name, new_names
from anvil.personaldb.format.migration import FillValue, Migration
from anvil.personaldb.format.schema import (
    INTERNAL_PREFIX,
    SqliteSchema,
    make_schema,
    read_schema,
    set_version_pragmas,
    tables_of,
)
from anvil.personaldb.format.values import quote_identifier

CopyRows = Callable[[str, str], None]
"""Fills a new table, given its name and the name of the table that has its rows."""


class InapplicableMigrationError(NotShareable):
    """A migration contradicts the group's tables or rows, so it fails in the same way wherever it is applied."""


def apply_migration(database: apsw.Connection, old: SqliteSchema, migration: Migration) -> SqliteSchema:
    """Convert a file that has only the tables of `old`, and return its new schema. Raise `NotShareable`."""
    relaxed = begin_migration(database, old, migration)
    finish_migration(database, migration, relaxed)
    return next_schema(old, migration)


def next_schema(old: SqliteSchema, migration: Migration) -> SqliteSchema:
    """Return the migration's schema, with the references and former names that it inherits."""
    lineage = lineage_of(old, migration)
    inherited = renamed_references(old, lineage)
    declared = {(table, column): parent for table, column, parent in (*inherited, *migration.schema.references)}
    references = tuple(sorted((*name, parent) for name, parent in declared.items()))
    return replace(migration.schema, references=references, former_names=_former_names(old, lineage))


def renamed_references(old: SqliteSchema, lineage: Lineage) -> tuple[tuple[str, str, str], ...]:
    """Return the declared references under their new names, without those of dropped tables and columns."""
    names: dict[tuple[str, str], tuple[str, str]] = new_names(lineage) | {("", ""): ("", "")}
    return tuple(
        (*names[table, column], names[parent, ""][0])
        for table, column, parent in old.references
        if (table, column) in names and (parent, "") in names
    )


def apply_or_skip(database: apsw.Connection, old: SqliteSchema, migration: Migration) -> SqliteSchema | None:
    """Apply an accepted entry like `apply_migration`. Return None, with the file unchanged, if it is inapplicable.

    Earlier releases accepted such entries. All devices have the same rows at an entry, so all skip the same ones.
    """
    database.execute("SAVEPOINT migration")
    try:
        schema = apply_migration(database, old, migration)
    except InapplicableMigrationError, MisnamedTableError:
        database.execute("ROLLBACK TO migration")
        schema = None
    database.execute("RELEASE migration")
    return schema


def begin_migration(database: apsw.Connection, old: SqliteSchema, migration: Migration) -> set[str]:
    """Convert the rows to the state that the migration's changeset starts from.

    Return the names of the relaxed tables, which lack their constraints until `finish_migration`.
    """
    before, after, lineage = layout_of(old), layout_of(migration.schema), lineage_of(old, migration)
    relaxed = set() if migration.lineage is None else changed_tables(before, after, lineage)
    statements = {name: table.relaxed_sql() if name in relaxed else table.sql for name, table in after.items()}
    rebuild_tables(database, migration.schema, lineage, statements, fills=migration.fills)
    return relaxed


def finish_migration(database: apsw.Connection, migration: Migration, relaxed: Collection[str]) -> None:
    """Apply the migration's changeset, and then the constraints."""
    if migration.changes:
        apply_accepted(database, tables_of(database), migration.changes)
    if relaxed:
        enforce_constraints(database, migration.schema)


def enforce_constraints(database: apsw.Connection, schema: SqliteSchema, copy_rows: CopyRows | None = None) -> None:
    """Rebuild the relaxed tables of a file as the schema defines them."""
    layout = layout_of(schema)
    statements = {name: table.sql for name, table in layout.items()}
    rebuild_tables(database, schema, lineage_by_name(layout, layout), statements, copy_rows=copy_rows)


def relax_tables(
    database: apsw.Connection, schema: SqliteSchema, lineage: Lineage, *, volatile_defaults: bool = False
) -> None:
    """Convert a file to the tables of a schema, all without their constraints."""
    layout = layout_of(schema)
    statements = {name: table.relaxed_sql(volatile_defaults=volatile_defaults) for name, table in layout.items()}
    rebuild_tables(database, schema, lineage, statements)


def lineage_of(old: SqliteSchema, migration: Migration) -> Lineage:
    """Return the lineage that a migration declares or implies. Raise `InapplicableMigrationError`."""
    before, after = layout_of(old), layout_of(migration.schema)
    if migration.lineage is None:
        return lineage_by_name(before, after)
    for name, (table, columns) in migration.lineage.items():
        is_known = name in after and table in before and columns.keys() <= after[name].columns.keys()
        if not is_known or not set(columns.values()) <= before[table].columns.keys():
            raise InapplicableMigrationError(
                f"the migration derives {name!r} from {table!r}, but names a table or column that does not exist"
            )
    if len(new_names(migration.lineage)) < sum(len(source.columns) + 1 for source in migration.lineage.values()):
        raise InapplicableMigrationError("the migration gives two new names to one table or column")
    return migration.lineage


def changed_tables(old: SchemaLayout, new: SchemaLayout, lineage: Lineage) -> set[str]:
    """Return the tables that survive a migration, but with another CREATE statement or another mapping of columns."""
    return {
        name
        for name, (table, columns) in lineage.items()
        if old[table].sql != new[name].sql or columns != {column: column for column in new[name].columns}
    }


def rebuild_tables(
    database: apsw.Connection,
    schema: SqliteSchema,
    lineage: Lineage,
    statements: Mapping[str, str],
    *,
    fills: Mapping[QualifiedName, FillValue] | None = None,
    copy_rows: CopyRows | None = None,
) -> None:
    """Rebuild the main database with exactly the tables in `statements`, and set the schema's version pragmas.

    Each table gets the rows of the old table that `lineage` maps it to. A table that is rebuilt loses its indexes. The
    file must have no views, triggers or virtual tables.
    """
    current = {name: sql for kind, name, sql in read_schema(database).statements if kind == "table"}
    tables = tables_of(database)
    kept = {
        name
        for name, (table, columns) in lineage.items()
        if table == name
        and current[name] == statements[name]
        and columns == {column: column for column in tables[name].columns}
    }
    formers = {name: f"{INTERNAL_PREFIX}_former_{number}" for number, name in enumerate(lineage) if name not in kept}
    # This keeps SQLite from rewriting foreign keys to point to the renamed old tables.
    database.execute("PRAGMA legacy_alter_table = ON")
    try:
        for name in sorted(current.keys() - {source.table for source in lineage.values()}):
            database.execute(f"DROP TABLE main.{quote_identifier(name)}")
        for name, former in formers.items():
            database.execute(f"ALTER TABLE main.{quote_identifier(lineage[name].table)} RENAME TO {former}")
    finally:
        database.execute("PRAGMA legacy_alter_table = OFF")
    created = tuple(("table", name, sql) for name, sql in statements.items() if name not in kept)
    make_schema(database, replace(schema, statements=created), ("table",))
    for name, former in formers.items():
        if copy_rows is None:
            own_fills = {column: fill for (table, column), fill in (fills or {}).items() if table == name}
            _copy_rows(database, name, former, lineage[name].columns, own_fills)
        else:
            copy_rows(name, former)
        if layout_of(schema)[name].autoincrement:
            _copy_sequence(database, name, former)
        database.execute(f"DROP TABLE main.{former}")
    set_version_pragmas(database, schema)


def drop_derived(database: apsw.Connection) -> None:
    """Drop what each device derives from the tables: triggers, views, indexes and full-text indexes."""
    statements = read_schema(database).statements
    detach_full_text(database)
    for wanted in ("trigger", "view", "index"):
        for kind, name, _ in statements:
            if kind == wanted:
                database.execute(f"DROP {kind} IF EXISTS main.{quote_identifier(name)}")


def make_derived(database: apsw.Connection, schema: SqliteSchema) -> None:
    """Create the indexes, views, triggers and full-text indexes that the file lacks. Raise `NotShareable`."""
    existing = {name for (name,) in database.execute("SELECT name FROM main.sqlite_schema WHERE type = 'index'")}
    missing = tuple(one for one in schema.statements if one[0] != "index" or one[1] not in existing)
    make_schema(database, replace(schema, statements=missing), ("index", "view", "trigger"))


def _copy_rows(
    database: apsw.Connection, name: str, former: str, columns: Mapping[str, str], fills: Mapping[str, FillValue]
) -> None:
    values = {new: quote_identifier(old) for new, old in columns.items()}
    values = {column: value for column, value in values.items() if column not in fills} | {
        column: f"coalesce({values.get(column, 'NULL')}, ?)" for column in fills
    }
    try:
        database.execute(
            f"INSERT OR ABORT INTO main.{quote_identifier(name)} ({', '.join(map(quote_identifier, values))}) "
            f"SELECT {', '.join(values.values())} FROM main.{former}",
            [fill.value for fill in fills.values()],
        )
    except ROW_ERRORS as error:
        raise InapplicableMigrationError(f"rows of the table {name!r} do not fit its new schema ({error})") from error


def _copy_sequence(database: apsw.Connection, name: str, former: str) -> None:
    """Keep AUTOINCREMENT from reusing the numbers of deleted rows."""
    query = "SELECT max(seq) FROM main.sqlite_sequence WHERE name IN (?, ?)"
    ((highest,),) = list(database.execute(query, (name, former)))
    if highest is not None:
        database.execute("DELETE FROM main.sqlite_sequence WHERE name = ?", (name,))
        database.execute("INSERT INTO main.sqlite_sequence VALUES (?, ?)", (name, highest))


def _former_names(old: SqliteSchema, lineage: Lineage) -> tuple[tuple[str, str, str], ...]:
    names = new_names(lineage)
    earlier = [
        (*names[table, column], former) for table, column, former in old.former_names if (table, column) in names
    ]
    latest = [
        (*new, column or table) for (table, column), new in names.items() if (column or table) != (new[1] or new[0])
    ]
    return tuple(dict.fromkeys(latest + earlier))
