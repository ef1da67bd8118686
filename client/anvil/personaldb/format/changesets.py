"""Computes changesets between two SQLite files, and applies the changes that do not conflict.

Both nodes and clients use this module. The connection has the application's database (the live file) as `main`, and its
state at the last sync (the base copy) as `agreed`.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final, NamedTuple
from urllib.parse import quote

import apsw

from anvil.personaldb.format.full_text import reindexing
from anvil.personaldb.format.schema import SqliteTable
from anvil.personaldb.format.values import (
    Row,
    bind_values,
    equality_sql,
    placeholder,
    quote_identifier,
    rows_of,
    select_rows,
)

Tables = Mapping[str, SqliteTable]

BUSY_MILLISECONDS: Final = 30_000
ROW_ERRORS: Final = (apsw.ConstraintError, apsw.MismatchError, apsw.SQLError, apsw.TooBigError)
"""What SQLite raises for a row that a table does not accept. An expression that fails on a value raises `SQLError`."""


class KeyRange(NamedTuple):
    """An inclusive range of integer primary keys."""

    first: int
    last: int


DirtyRanges = Mapping[str, Sequence[KeyRange] | None]
"""The tables whose rows may differ, each with the primary key ranges to compare, or None for all rows."""


class RowChange(NamedTuple):
    """A change to one row in a changeset. Columns that an update does not change are `apsw.no_change`."""

    table: str
    operation: str
    """INSERT, UPDATE or DELETE."""
    old: Row | None
    new: Row | None

    def key(self, table: SqliteTable) -> Row:
        row = self.new if self.old is None else self.old
        assert row is not None, "a change has one of them at least"
        return table.key_of(row)


class RowReference(NamedTuple):
    """A foreign key."""

    child: str
    parent: str
    columns: tuple[tuple[str, str], ...]
    """The pairs of a child column and the parent column that it refers to."""


def open_database(path: Path, *, agreed: Path | None = None) -> apsw.Connection:
    """Open a SQLite file with triggers and foreign keys disabled.

    They already took effect on the device that made a change, and their effects are part of the changeset.
    """
    database = apsw.Connection(str(path), flags=apsw.SQLITE_OPEN_READWRITE | apsw.SQLITE_OPEN_URI)
    database.set_busy_timeout(BUSY_MILLISECONDS)
    database.config(apsw.SQLITE_DBCONFIG_ENABLE_TRIGGER, 0)
    database.execute("PRAGMA foreign_keys = OFF; PRAGMA synchronous = FULL")
    if agreed is not None:
        attach_base_copy(database, agreed)
    return database


def attach_base_copy(database: apsw.Connection, agreed: Path) -> None:
    """Attach the base copy and the scratch databases that `compute_changeset` needs."""
    attach(database, "agreed", agreed)
    attach_scratch(database)


def attach(database: apsw.Connection, alias: str, path: Path, *, writable: bool = False) -> None:
    database.execute(f"ATTACH ? AS {alias}", (f"file:{quote(str(path.absolute()))}?mode={'rw' if writable else 'ro'}",))


def attach_scratch(database: apsw.Connection) -> None:
    database.execute("ATTACH ':memory:' AS scratch_new; ATTACH ':memory:' AS scratch_old")


def compute_changeset(database: apsw.Connection, tables: Tables, touched: DirtyRanges | None = None) -> bytes:
    """Return the changeset that turns the base copy into the live file, which is empty if they are equal.

    `touched` limits the comparison. If it is None, all tables are compared.
    """
    whole, found = [], []
    for name, table in tables.items():
        ranges = None if touched is None else touched.get(name, ())
        if ranges is None and not (table.has_generated or table.compares_loosely):
            whole.append(name)
        elif ranges is None or ranges:
            found.append(_difference_of_rows(database, name, table, ranges))
    if whole:
        found.append(_difference(database, whole))
    return concat_changesets([changes for changes in found if changes])


def concat_changesets(changesets: Sequence[bytes]) -> bytes:
    """Combine consecutive changesets into one with the same effect."""
    if len(changesets) < 2:
        return b"".join(changesets)
    builder = apsw.ChangesetBuilder()  # type: ignore[no-untyped-call]
    try:
        for changeset in changesets:
            builder.add(changeset)
        return builder.output()
    finally:
        builder.close()


def _difference(database: apsw.Connection, names: Iterable[str]) -> bytes:
    session = apsw.Session(database, "main")
    session.config(apsw.SQLITE_SESSION_OBJCONFIG_ROWID, 1)
    try:
        for name in names:
            session.attach(name)
            session.diff("agreed", name)
        return session.changeset()
    finally:
        session.close()


def _difference_of_rows(
    database: apsw.Connection, name: str, table: SqliteTable, ranges: Sequence[KeyRange] | None
) -> bytes:
    key = quote_identifier(table.columns[table.key[0]])
    within = "" if ranges is None else f"AND r.{key} BETWEEN ? AND ?"
    rows = create_scratch(database, name, table)
    for copy, file, other in (("scratch_new", "main", "agreed"), ("scratch_old", "agreed", "main")):
        database.executemany(rows.differing(copy, file, other) + within, [()] if ranges is None else ranges)
    return rows.difference()


@dataclass(frozen=True, slots=True)
class ScratchTables:
    """Temporary tables that hold the differing rows of one table.

    SQLite can only compare whole tables, and cannot compare tables with generated columns.
    """

    database: apsw.Connection
    name: str
    columns: str
    same: str
    """The SQL condition that the rows `o` and `r` are identical."""
    same_key: str
    values: tuple[str, ...]
    """The quoted names of the columns outside the primary key."""

    def differing(self, copy: str, file: str, other: str) -> str:
        """Return SQL that copies the rows `r` of `file` that differ in `other`. The caller may append conditions."""
        name = quote_identifier(self.name)
        return (
            f"INSERT OR IGNORE INTO {copy}.{name} SELECT {self.columns} FROM {file}.{name} r "
            f"WHERE NOT EXISTS (SELECT 1 FROM {other}.{name} o WHERE {self.same}) "
        )

    def difference(self) -> bytes:
        """Return the changeset from the old rows to the new ones.

        It is recorded from statements, because `Session.diff` treats 1 and 1.0 as equal.
        """
        old, new = (f"{copy}.{quote_identifier(self.name)}" for copy in ("scratch_old", "scratch_new"))
        session = apsw.Session(self.database, "scratch_old")
        try:
            session.attach(self.name)
            self.database.execute(
                f"DELETE FROM {old} AS o WHERE NOT EXISTS (SELECT 1 FROM {new} r WHERE {self.same_key})"
            )
            if self.values:
                assignments = ", ".join(f"{column} = r.{column}" for column in self.values)
                self.database.execute(f"UPDATE {old} AS o SET {assignments} FROM {new} r WHERE {self.same_key}")
            self.database.execute(f"INSERT OR IGNORE INTO {old} SELECT * FROM {new}")
            return session.changeset()
        finally:
            session.close()


def create_scratch(database: apsw.Connection, name: str, table: SqliteTable) -> ScratchTables:
    """Create the scratch tables for a table. Call it once per table and connection; they last until it closes."""
    columns = ", ".join(map(quote_identifier, table.columns))
    key = [quote_identifier(table.columns[index]) for index in table.key]
    same_key = " AND ".join(f"o.{column} = r.{column} COLLATE BINARY" for column in key)
    values = tuple(column for column in map(quote_identifier, table.columns) if column not in key)
    identical = "(o.{0} IS r.{0} COLLATE BINARY AND typeof(o.{0}) = typeof(r.{0}))"
    same = " AND ".join([same_key, *map(identical.format, values)])
    for copy in ("scratch_new", "scratch_old"):
        database.execute(f"CREATE TABLE {copy}.{quote_identifier(name)} ({columns}, PRIMARY KEY ({', '.join(key)}))")
    return ScratchTables(database, name, columns, same, same_key, values)


def split_changeset(changeset: bytes, most: int) -> Iterator[bytes]:
    """Split a changeset into parts of about `most` bytes.

    Applied in order they have the same effect, except for rows that block each other through a constraint.
    """
    builder, size = apsw.ChangesetBuilder(), 0  # type: ignore[no-untyped-call]
    for change in apsw.Changeset.iter(changeset):
        builder.add_change(change)
        old, new = rows_of(change)
        size += sum(len(value) if isinstance(value, str | bytes) else 9 for value in bind_values(new or old or ()))
        if size >= most:
            yield builder.output()
            builder.close()
            builder, size = apsw.ChangesetBuilder(), 0  # type: ignore[no-untyped-call]
    if size:
        yield builder.output()
    builder.close()


def tag_changeset(changeset: bytes, tag: str) -> bytes:
    """Change a changeset's hash but not its effect, by prepending the header of an unchanged table named `tag`."""
    return b"T\1\1" + tag.encode() + b"\0" + changeset


def changes_in(changeset: bytes) -> list[RowChange]:
    return [_copy_change(change) for change in apsw.Changeset.iter(changeset)]


def apply(database: apsw.Connection, tables: Tables, changeset: bytes) -> list[RowChange]:
    """Apply a changeset to the main file. Skip the changes that conflict, and return them."""
    skipped: list[RowChange] = []

    def on_conflict(_reason: int, change: Any) -> int:
        skipped.append(_copy_change(change))
        return int(apsw.SQLITE_CHANGESET_OMIT)

    row_by_row = _tables_with_conflict_clause(tables)
    try:
        apsw.Changeset.apply(changeset, database, filter=lambda name: name not in row_by_row, conflict=on_conflict)
    except ROW_ERRORS:  # SQLite has rolled back the whole changeset because of one row.
        skipped, row_by_row = [], set(tables)
    if not row_by_row:
        return skipped
    others = [_copy_change(change) for change in apsw.Changeset.iter(changeset) if change.name in row_by_row]
    return skipped + _apply_each(database, tables, others)


def _tables_with_conflict_clause(tables: Tables) -> set[str]:
    return {name for name, table in tables.items() if table.has_conflict_clause}


def _apply_each(database: apsw.Connection, tables: Tables, changes: list[RowChange]) -> list[RowChange]:
    """Apply changes one by one, with statements that override ON CONFLICT, and return those that conflict.

    The clause already took effect on the device that made the change. Here it would remove another device's row.
    """
    skipped: list[RowChange] = []
    while True:
        blocked = []
        for change in changes:
            table = tables[change.table]
            row = find_row(database, "main", change.table, table, change.key(table))
            if not _matches_old_values(row, change.old):
                skipped.append(change)
            elif change.new is None:
                delete_row(database, change.table, table, change.key(table))
            elif not put_row(
                database, change.table, table, change.new if row is None else apply_update(row, change.new)
            ):
                blocked.append(change)
        if len(blocked) == len(changes):
            return skipped + blocked
        changes = blocked[::-1]  # Reverse the order: if each row takes the next one's value, the last must go first.


def _matches_old_values(row: Row | None, old: Row | None) -> bool:
    if row is None or old is None:
        return row is old
    return all(former is apsw.no_change or former == value for former, value in zip(old, row, strict=True))


def try_apply(database: apsw.Connection, tables: Tables, changeset: bytes) -> bool:
    """Apply a changeset to the main file only if none of its changes conflicts. Return whether it was applied."""
    if _tables_with_conflict_clause(tables):
        database.execute("SAVEPOINT fitting")
        if skipped := apply(database, tables, changeset):
            database.execute("ROLLBACK TO fitting")
        database.execute("RELEASE fitting")
        return not skipped
    try:
        apsw.Changeset.apply(changeset, database, conflict=lambda *_: int(apsw.SQLITE_CHANGESET_ABORT))
    except (apsw.AbortError, *ROW_ERRORS):
        return False
    return True


def apply_accepted(database: apsw.Connection, tables: Tables, changeset: bytes) -> list[tuple[str, Row]]:
    """Apply an accepted changeset with the same result everywhere, and return the rows that a constraint rejects."""
    skipped = apply(database, tables, changeset)
    # Rows that swap unique values block each other, so delete them all before inserting them again.
    to_insert: list[tuple[RowChange, Row]] = []
    for change in skipped:
        table = tables[change.table]
        former = find_row(database, "main", change.table, table, change.key(table))
        if change.operation == "DELETE":
            new_row = None
        elif change.operation == "INSERT" or former is None:
            new_row = change.new if change.operation == "INSERT" else None
        else:
            new_row = apply_update(former, change.new)
        if former is not None:
            delete_row(database, change.table, table, change.key(table))
        if new_row is not None:
            to_insert.append((change, new_row))
    return [(one.table, row) for one, row in to_insert if not put_row(database, one.table, tables[one.table], row)]


def apply_update(row: Row, new: Row | None) -> Row:
    """Return the row with the new values of an update applied."""
    assert new is not None, "updates have new values"
    return tuple(old if value is apsw.no_change else value for old, value in zip(row, new, strict=True))


def find_row(database: apsw.Connection, file: str, name: str, table: SqliteTable, key: Row) -> Row | None:
    source = f"FROM {file}.{quote_identifier(name)} WHERE {key_condition(table, key)}"
    return next(iter(select_rows(database, table.columns, source, key)), None)


def delete_row(database: apsw.Connection, name: str, table: SqliteTable, key: Row) -> None:
    database.execute(f"DELETE FROM main.{quote_identifier(name)} WHERE {key_condition(table, key)}", bind_values(key))


def put_row(database: apsw.Connection, name: str, table: SqliteTable, row: Row) -> bool:
    """Insert a row, or replace the one with its key. Return False, with no change, if a constraint rejects it."""
    columns, marks = ", ".join(map(quote_identifier, table.columns)), ", ".join(map(placeholder, row))
    changed = [column for index, column in enumerate(table.columns) if index not in table.key]
    key = ", ".join(quote_identifier(table.columns[index]) for index in table.key)
    setting = ", ".join(f"{quote_identifier(column)} = excluded.{quote_identifier(column)}" for column in changed)
    action = f"UPDATE SET {setting}" if changed else "NOTHING"
    query = (
        f"INSERT OR ABORT INTO main.{quote_identifier(name)} ({columns}) VALUES ({marks}) ON CONFLICT ({key}) "
        f"DO {action}"
    )
    try:
        database.execute(query, bind_values(row))
    except ROW_ERRORS:
        return False
    return True


def references(database: apsw.Connection, tables: Tables) -> list[RowReference]:
    """Return all foreign keys whose parent table exists."""
    names = {name.lower(): name for name in tables}
    found: dict[tuple[str, int], list[tuple[str, str]]] = {}
    parents: dict[tuple[str, int], str] = {}
    for child in tables:
        for number, index, parent, source, target in list(
            database.execute(
                'SELECT id, seq, "table", "from", "to" FROM pragma_foreign_key_list(?) ORDER BY id, seq', (child,)
            )
        ):
            if (name := names.get(parent.lower())) is None:
                continue
            key = tables[name].key
            parents[child, number] = name
            implied = tables[name].columns[key[min(index, len(key) - 1)]]
            found.setdefault((child, number), []).append((source, target or implied))
    return [RowReference(child, parents[child, number], tuple(columns)) for (child, number), columns in found.items()]


def in_transaction[Result](database: apsw.Connection, work: Callable[[], Result]) -> Result:
    """Run `work` and bring the full-text indexes up to date. All writes are then durable, or have not happened."""
    database.execute("BEGIN IMMEDIATE")
    try:
        with reindexing(database):
            result = work()
    except BaseException:
        database.execute("ROLLBACK")
        raise
    database.execute("COMMIT")
    return result


def key_condition(table: SqliteTable, key: Row) -> str:
    """Return the SQL condition that selects the row with this key."""
    return equality_sql((table.columns[index] for index in table.key), key)


def _copy_change(change: Any) -> RowChange:
    """Copy an `apsw.TableChange`, which is valid only during its iteration step or callback."""
    return RowChange(change.name, change.op, *rows_of(change))
