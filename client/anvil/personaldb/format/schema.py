"""Reads a group's schema from a SQLite file, creates it in another, and rejects what cannot be shared.

This module uses SQLite, so a node runs it only in a process with resource limits.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Any, Final

import apsw

from anvil.personaldb.format import full_text
from anvil.personaldb.format.errors import NotShareable as NotShareable  # noqa: PLC0414 - exported from here too
from anvil.personaldb.format.values import Row

FORMAT: Final = 2
"""The newest format of schema documents. One that needs nothing from it is written in format 1."""
INTERNAL_PREFIX: Final = "_anvil"
"""The name prefix of Anvil's internal tables, which are not synced."""
SNAPSHOT_TABLE: Final = f"{INTERNAL_PREFIX}_schema"
MAX_SCHEMA_BYTES: Final = 1 << 20
ROW_NUMBER: Final = "_rowid_"
"""SQLite's name for the rowid. It serves as the key of tables without a primary key, although VACUUM may change it."""
_CREATION_ORDER: Final = ("table", "index", "view", "trigger", full_text.VIRTUAL_TABLE, full_text.SETTINGS)
_DENIED_ACTIONS: Final = frozenset(
    (apsw.SQLITE_ATTACH, apsw.SQLITE_DETACH, apsw.SQLITE_PRAGMA, apsw.SQLITE_CREATE_VTABLE, apsw.SQLITE_DROP_TABLE)
)
_NO_AFFINITY: Final = re.compile(r"^$|BLOB|^ANY$", re.IGNORECASE)
_CONFLICT: Final = re.compile(r"\bCONFLICT\b", re.IGNORECASE)
_TABLE_STATEMENTS: Final = (
    "SELECT sql FROM main.sqlite_schema WHERE type = 'table' "
    f"AND name NOT GLOB 'sqlite_*' AND name NOT GLOB '{INTERNAL_PREFIX}*' ORDER BY name"
)
_tables_cache: Final[dict[tuple[Any, ...], dict[str, SqliteTable]]] = {}
"""The last result of `tables_of`, cached by the tables' SQL. A sync needs it several times, a replay for each entry."""


@dataclass(frozen=True, slots=True)
class SqliteTable:
    columns: tuple[str, ...]
    """The column names in changeset order, without generated columns."""
    key: tuple[int, ...]
    """The positions of the primary key's columns, in key order."""
    integer_key: bool
    """Whether SQLite assigns the keys of new rows, so that two clients may assign the same key."""
    has_nullable_key: bool
    """Whether SQLite allows a NULL primary key, as it does for most keys that are not INTEGER."""
    has_generated: bool
    """Whether the table also has generated columns."""
    has_conflict_clause: bool
    """Whether a constraint may have an ON CONFLICT clause, which can silently drop rows or end the transaction."""
    compares_loosely: bool
    """Whether SQL may take different values for equal: 1 and 1.0 in a column without affinity, or under a collation."""

    @property
    def number_column(self) -> str:
        """The first column of the primary key, which holds the row's number if the key is an integer."""
        return self.columns[self.key[0]]

    def key_of(self, row: Row) -> Row:
        return tuple(row[position] for position in self.key)


@dataclass(frozen=True, slots=True)
class SqliteSchema:
    statements: tuple[tuple[str, str, str], ...]
    """Kind, name and SQL of each table, index, view and trigger."""
    user_version: int
    application_id: int
    references: tuple[tuple[str, str, str], ...] = field(default=(), compare=False)
    """The user-declared references, as table, column and parent table ("" for none).

    The live file does not store them.
    """
    former_names: tuple[tuple[str, str, str], ...] = field(default=(), compare=False)
    """A table, a column or "" for the table itself, and a name that it had. The latest renames come first."""
    sequences: tuple[tuple[str, int], ...] = field(default=(), compare=False)
    """In a group's first schema, the highest number that each AUTOINCREMENT table had used."""

    def document(self) -> bytes:
        fields = {
            "format": FORMAT if any(kind == full_text.VIRTUAL_TABLE for kind, _, _ in self.statements) else 1,
            "statements": [list(statement) for statement in self.statements],
            "user_version": self.user_version,
            "application_id": self.application_id,
            **({"references": self.references} if self.references else {}),
            **({"former_names": self.former_names} if self.former_names else {}),
            **({"sequences": self.sequences} if self.sequences else {}),
        }
        return json.dumps(fields, ensure_ascii=False, separators=(",", ":")).encode()


def parse_schema_document(data: bytes) -> SqliteSchema:
    """Parse a JSON schema document. Raises `NotShareable` if it is malformed or has an unknown format."""
    try:
        fields = json.loads(data)
        if fields["format"] not in range(1, FORMAT + 1):
            raise NotShareable(f"the schema has the format {fields['format']!r}; this version knows {FORMAT}")
        statements = tuple((str(kind), str(name), str(sql)) for kind, name, sql in fields["statements"])
        declared = tuple((str(name), str(column), str(parent)) for name, column, parent in fields.get("references", ()))
        formers = tuple((str(name), str(column), str(old)) for name, column, old in fields.get("former_names", ()))
        sequences = tuple((str(name), int(number)) for name, number in fields.get("sequences", ()))
        versions = int(fields["user_version"]), int(fields["application_id"])
        schema = SqliteSchema(statements, *versions, declared, formers, sequences)
        if any("\0" in text for names in (*statements, *declared, *formers) for text in names):
            raise NotShareable("the schema contains a NUL character, which SQL cannot express")
        schema.document()  # This fails for a lone surrogate, which JSON can express but SQLite cannot store.
        return schema
    except (KeyError, TypeError, ValueError, OverflowError, RecursionError) as error:
        if isinstance(error, NotShareable):
            raise
        raise NotShareable(f"the schema cannot be read: {type(error).__name__}") from error


def read_schema(database: apsw.Connection) -> SqliteSchema:
    """Return the schema of the main file. Raises `NotShareable` if it cannot be shared."""
    found: list[tuple[str, str, str]] = []
    for kind, name, sql in database.execute("SELECT type, name, sql FROM main.sqlite_schema WHERE sql IS NOT NULL"):
        if not name.startswith(("sqlite_", INTERNAL_PREFIX)):
            found.append((kind, name, sql))
    found = full_text.shared_statements(database, found)
    found.sort(key=lambda statement: (_CREATION_ORDER.index(statement[0]), statement[1]))
    schema = SqliteSchema(tuple(found), _pragma(database, "user_version"), _pragma(database, "application_id"))
    if len(schema.document()) > MAX_SCHEMA_BYTES:
        raise NotShareable(f"the schema has more than {MAX_SCHEMA_BYTES} bytes")
    return schema


def write_snapshot_schema(database: apsw.Connection, schema: SqliteSchema) -> None:
    """Store the schema document in a snapshot, which otherwise has no record of indexes, views and triggers."""
    database.execute(f"CREATE TABLE {SNAPSHOT_TABLE} (document BLOB)")
    database.execute(f"INSERT INTO {SNAPSHOT_TABLE} VALUES (?)", (schema.document(),))


def read_snapshot_schema(database: apsw.Connection) -> SqliteSchema:
    """Return the schema stored in a snapshot. Raises `NotShareable` if it is missing or malformed."""
    try:
        ((document,),) = list(database.execute(f"SELECT document FROM main.{SNAPSHOT_TABLE}"))
    except (apsw.Error, ValueError) as error:
        raise NotShareable(f"the snapshot has no schema: {error}") from error
    return parse_schema_document(document)


def make_schema(database: apsw.Connection, schema: SqliteSchema, kinds: tuple[str, ...] = _CREATION_ORDER[:4]) -> None:
    """Create the schema's objects of the given kinds.

    Full-text tables are created with the indexes. Raises `NotShareable` if a statement fails.
    """
    database.authorizer = _authorize
    try:
        for kind, name, sql in schema.statements:
            if kind in kinds:
                if not sql.upper().startswith("CREATE "):
                    raise NotShareable(f"the {kind} {name!r} is made by something else than CREATE")
                database.execute(sql)
    except apsw.Error as error:
        hint = ""
        if "no such collation" in str(error) or "no such function" in str(error) or "no such module" in str(error):
            hint = ". Only the program that made the file has it: use the program's own way to share"
        raise NotShareable(f"the {kind} {name!r} cannot be made: {error}{hint}") from error
    finally:
        database.authorizer = None
    if "index" in kinds:
        full_text.create_full_text(database, schema.statements)
    set_version_pragmas(database, schema)


def set_version_pragmas(database: apsw.Connection, schema: SqliteSchema) -> None:
    """Set the file's `user_version` and `application_id`, by which programs identify its contents."""
    database.execute(f"PRAGMA user_version = {schema.user_version:d}")
    database.execute(f"PRAGMA application_id = {schema.application_id:d}")


def tables_of(database: apsw.Connection) -> dict[str, SqliteTable]:
    """Return the synced tables of the main file. Raises `NotShareable` if a table cannot be synced."""
    statements = tuple(database.execute(_TABLE_STATEMENTS))
    if (found := _tables_cache.get(statements)) is None:
        found = dict(_tables(database))
        _tables_cache.clear()
        _tables_cache[statements] = found
    return dict(found)


def _tables(database: apsw.Connection) -> Iterator[tuple[str, SqliteTable]]:
    unsynced = full_text.unsynced_tables(database)
    for name, kind, without_rowid in list(
        database.execute("SELECT name, type, wr FROM pragma_table_list WHERE schema = 'main' ORDER BY name")
    ):
        if kind == "view" or name in unsynced or name.startswith(("sqlite_", INTERNAL_PREFIX)):
            continue
        listed = list(database.execute('SELECT name, type, pk, "notnull", hidden FROM pragma_table_xinfo(?)', (name,)))
        columns = [found for *found, hidden in listed if not hidden]
        key = sorted((position, number) for number, (_, _, position, _) in enumerate(columns) if position)
        if not key:
            if any(column.lower() == ROW_NUMBER for column, *_ in listed):
                raise NotShareable(
                    f"the table {name!r} has no PRIMARY KEY, and its column {ROW_NUMBER} hides the rows' numbers: give "
                    "it a key, as `id INTEGER PRIMARY KEY`"
                )
            columns, key = [[ROW_NUMBER, "INTEGER", 1, 1], *columns], [(1, 0)]
        numbers = tuple(number for _, number in key)
        integer_key = len(key) == 1 and columns[numbers[0]][1].upper() == "INTEGER" and not without_rowid
        may_lack_key = not integer_key and not without_rowid and not all(columns[number][3] for number in numbers)
        names = tuple(column for column, *_ in columns)
        ((sql,),) = list(
            database.execute("SELECT sql FROM main.sqlite_schema WHERE type = 'table' AND name = ?", (name,))
        )
        settles = _CONFLICT.search(sql) is not None
        loose = "COLLATE" in sql.upper() or any(_NO_AFFINITY.search(kind) for _, kind, *_ in columns)
        yield name, SqliteTable(names, numbers, integer_key, may_lack_key, len(columns) < len(listed), settles, loose)


def _pragma(database: apsw.Connection, name: str) -> int:
    return int(database.pragma(name))


def _authorize(code: int, *_: Any) -> int:
    return int(apsw.SQLITE_DENY if code in _DENIED_ACTIONS else apsw.SQLITE_OK)
