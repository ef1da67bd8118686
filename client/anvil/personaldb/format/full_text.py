"""Full-text tables in a shared file: their text is shared, and each device builds their index.

A group's schema has the statement that creates the virtual table. If the table stores its own text, the schema also has
that shadow table as an ordinary table. Base copies and snapshots contain ordinary tables only.
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager
from typing import Final

import apsw

from anvil.personaldb.format.errors import NotShareable
from anvil.personaldb.format.values import quote_identifier
from anvil.personaldb.format.virtual_tables import (
    ROWID_NAMES,
    VirtualTable,
    copied_columns,
    is_virtual,
    parse_virtual_table,
)

SchemaStatement = tuple[str, str, str]
"""The kind, name and SQL of a schema object."""

VIRTUAL_TABLE: Final = "virtual table"
SETTINGS: Final = "full-text settings"
"""The kind of statement that has an FTS5 table's persistent settings, such as `rank`, as JSON in place of SQL."""
_SETTING_NAMES: Final = frozenset(
    ("automerge", "crisismerge", "deletemerge", "hashsize", "insttoken", "pgsz", "rank", "secure-delete", "usermerge")
)
_SAVED_CONTENT: Final = "main._anvil_content"


def virtual_tables(database: apsw.Connection) -> list[VirtualTable]:
    """Return the virtual tables of the main file. Raise `NotShareable` for one that cannot be shared."""
    rows = list(database.execute("SELECT name, sql FROM main.sqlite_schema WHERE type = 'table' AND NOT rootpage"))
    return [parse_virtual_table(name, sql) for name, sql in rows if is_virtual(sql)]


def unsynced_tables(database: apsw.Connection) -> set[str]:
    """Return the names of the virtual tables and of the shadow tables that hold their indexes."""
    return {name for table in virtual_tables(database) for name in (table.name, *table.index_tables)}


def shared_statements(database: apsw.Connection, statements: list[SchemaStatement]) -> list[SchemaStatement]:
    """Return the statements of the main file in the form in which a group shares them."""
    replaced: set[str] = set()
    added: list[SchemaStatement] = []
    for table in virtual_tables(database):
        replaced.update((table.name, *table.index_tables))
        added.append((VIRTUAL_TABLE, table.name, table.sql))
        if settings := _settings(database, table):
            added.append((SETTINGS, table.name, json.dumps(settings)))
        if table.own_content:
            _check_rowids(database, table, statements)
            replaced.add(table.own_content)
            added.append(("table", table.own_content, _content_statement(database, table.own_content)))
    return [one for one in statements if one[0] != "table" or one[1] not in replaced] + added


def create_full_text(database: apsw.Connection, statements: Sequence[SchemaStatement]) -> None:
    """Create and index the virtual tables in a file that has the schema's tables, rows and views."""
    settings = {name: text for kind, name, text in statements if kind == SETTINGS}
    tables = [parse_virtual_table(name, sql) for kind, name, sql in statements if kind == VIRTUAL_TABLE]
    for table in tables:
        with _translate_errors(table):
            if table.own_content:
                with _preserve_content(database, table.own_content):
                    database.execute(f"DROP TABLE main.{quote_identifier(table.own_content)}; {table.sql}")
            else:
                database.execute(table.sql)
            if table.name in settings:
                _apply_settings(database, table, settings[table.name])
    _rebuild(database, tables)


def detach_full_text(database: apsw.Connection) -> None:
    """Drop the virtual tables and keep their text in ordinary tables. `create_full_text` reverses this."""
    for table in virtual_tables(database):
        drop = f"DROP TABLE main.{quote_identifier(table.name)}"
        with _translate_errors(table):
            if table.own_content:
                statement = _content_statement(database, table.own_content)
                with _preserve_content(database, table.own_content):
                    database.execute(f"{drop}; {statement}")
            else:
                database.execute(drop)


@contextmanager
def reindexing(database: apsw.Connection) -> Iterator[None]:
    """After the block, rebuild each index whose text the block has changed. Use it inside a transaction."""
    if not virtual_tables(database):
        yield
        return
    written: set[str] = set()
    changes_before = database.total_changes()
    database.set_update_hook(lambda _operation, file, name, _rowid: written.add(f"{file}.{name}".lower()))
    try:
        yield
    finally:
        database.set_update_hook(None)
    if database.total_changes() == changes_before:
        return
    # The hook does not report changes to views and to tables without a rowid.
    query = "SELECT name FROM pragma_table_list WHERE schema = 'main' AND (type = 'view' OR wr)"
    written.update(f"main.{name}".lower() for (name,) in database.execute(query))
    tables = virtual_tables(database)
    _rebuild(database, [one for one in tables if f"main.{one.own_content or one.external_content}".lower() in written])


def _rebuild(database: apsw.Connection, tables: Iterable[VirtualTable]) -> None:
    for table in tables:
        if table.has_index:
            name = quote_identifier(table.name)
            with _translate_errors(table):
                _check_source(database, table)
                database.execute(f"INSERT INTO main.{name} ({name}) VALUES ('rebuild')")


def _check_source(database: apsw.Connection, table: VirtualTable) -> None:
    """Raise an error that names a missing table or column. A rebuild may only report "SQL logic error"."""
    if table.external_content:
        columns = ", ".join(f"content.{quote_identifier(column)}" for column in (table.content_rowid, *table.columns))
        database.execute(f"SELECT {columns} FROM main.{quote_identifier(table.external_content)} AS content LIMIT 0")


@contextmanager
def _translate_errors(table: VirtualTable) -> Iterator[None]:
    try:
        yield
    except (apsw.SQLError, apsw.ConstraintError, apsw.MismatchError) as error:
        raise NotShareable(
            f"the full-text table {table.name!r} cannot be rebuilt ({error}): correct its definition, or drop it"
        ) from error


@contextmanager
def _preserve_content(database: apsw.Connection, content: str) -> Iterator[None]:
    """Keep the rows of a table that the block drops and creates again."""
    database.execute(f"CREATE TABLE {_SAVED_CONTENT} AS SELECT * FROM main.{quote_identifier(content)}")
    yield
    database.execute(
        f"INSERT INTO main.{quote_identifier(content)} SELECT * FROM {_SAVED_CONTENT}; DROP TABLE {_SAVED_CONTENT}"
    )


def _content_statement(database: apsw.Connection, content: str) -> str:
    """Return a statement that is the same on every device. SQLite's own text changes when the table is renamed."""
    rows = database.execute("SELECT name, pk FROM pragma_table_info(?, 'main')", (content,))
    columns = [quote_identifier(name) + (" INTEGER PRIMARY KEY" if is_key else "") for name, is_key in rows]
    return f"CREATE TABLE {quote_identifier(content)} ({', '.join(columns)})"


def _settings(database: apsw.Connection, table: VirtualTable) -> dict[str, str | int]:
    if table.module != "fts5":
        return {}
    rows = database.execute(f"SELECT k, v FROM main.{quote_identifier(table.name + '_config')} ORDER BY k")
    return {key: value for key, value in rows if key in _SETTING_NAMES}


def _apply_settings(database: apsw.Connection, table: VirtualTable, text: str) -> None:
    name = quote_identifier(table.name)
    try:
        settings = [(key, value) for key, value in json.loads(text).items() if key in _SETTING_NAMES]
        for setting in settings:
            database.execute(f"INSERT INTO main.{name} ({name}, rank) VALUES (?, ?)", setting)
    except (ValueError, TypeError, AttributeError, OverflowError, RecursionError) as error:
        raise NotShareable(f"the settings of the full-text table {table.name!r} cannot be read: {error}") from error


def _check_rowids(database: apsw.Connection, table: VirtualTable, statements: Iterable[SchemaStatement]) -> None:
    """Refuse text that is stored under the hidden rowids of another table, because these differ between devices."""
    has_hidden_rowids = (
        "SELECT 1 FROM pragma_index_list(?1, 'main') WHERE origin = 'pk' "
        "AND NOT EXISTS (SELECT 1 FROM pragma_table_info(?1, 'main') WHERE name = ?2 COLLATE NOCASE)"
    )
    for kind, trigger, sql in statements:
        for copied in copied_columns(table, sql) if kind == "trigger" else ():
            if copied.source.lower() in ROWID_NAMES and list(database.execute(has_hidden_rowids, copied[:2])):
                raise NotShareable(
                    f"the trigger {trigger!r} stores rowids of {copied.table!r} in the full-text table {table.name!r}. "
                    f"They differ between devices, because {copied.table!r} has no INTEGER PRIMARY KEY: create "
                    f"{table.name!r} with content={copied.table!r}, or store the primary key in it"
                )
