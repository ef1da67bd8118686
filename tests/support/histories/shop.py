"""A workload with schema changes, equal rows and unique conflicts. Each device migrates at a time of its own."""

from __future__ import annotations

import random
import sqlite3
from collections import Counter
from collections.abc import Sequence
from contextlib import closing
from dataclasses import replace
from pathlib import Path
from typing import Any, NamedTuple

from anvil.personaldb.engine.conflict_list import list_conflicts
from anvil.personaldb.engine.declarations import Declarations
from anvil.personaldb.format.entries import EntryKind, read_statement
from anvil.personaldb.format.history import replay
from tests.support.doubles.memory_group import MemoryGroup
from tests.support.histories.ledger import Ledger, Rows
from tests.support.histories.shop_schema import COMPUTED, identity, random_versions

_MIGRATIONS = 6
_COLUMNS = "SELECT t.name, c.name FROM sqlite_schema t, pragma_table_info(t.name) c WHERE t.name GLOB '*_v[0-9]*'"


class _Framework(NamedTuple):
    """The statements with which an application keeps track of its schema version."""

    create: str
    record: str
    read: str


_FRAMEWORKS = (
    _Framework(
        "CREATE TABLE django_migrations (id INTEGER PRIMARY KEY AUTOINCREMENT, app TEXT, name TEXT, applied TEXT);",
        "INSERT INTO django_migrations VALUES (NULL, 'shop', '{number}', '{time}')",
        "SELECT count(*) FROM django_migrations",
    ),
    _Framework(
        "CREATE TABLE schema_migrations (version TEXT NOT NULL PRIMARY KEY);",
        "INSERT INTO schema_migrations VALUES ('{number}')",
        "SELECT count(*) FROM schema_migrations",
    ),
    _Framework(
        "CREATE TABLE alembic_version (version_num TEXT NOT NULL PRIMARY KEY); INSERT INTO alembic_version VALUES (0);",
        "UPDATE alembic_version SET version_num = '{number}'",
        "SELECT version_num FROM alembic_version",
    ),
    _Framework("", "PRAGMA user_version = {number}", "PRAGMA user_version"),
)


def _path(database: sqlite3.Connection) -> Path:
    return Path(database.execute("PRAGMA database_list").fetchone()[2])


class Shop:
    def __init__(self, chance: random.Random, seen: Counter[str]) -> None:
        self._chance, self._seen, self._ledger = chance, seen, Ledger()
        self._versions, self._framework = random_versions(chance, _MIGRATIONS), chance.choice(_FRAMEWORKS)
        self.unsent_deletions: set[Path] = set()
        """The files in which rows were deleted since their last successful sync."""

    def create(self, database: sqlite3.Connection) -> None:
        database.executescript(self._versions[0].script + self._framework.create)
        for table in list(self._versions[0].tables) * self._chance.randrange(4):
            self._insert(database, table)

    def write(self, database: sqlite3.Connection) -> None:
        chance, before = self._chance, self._rows(database)
        key, table = chance.choice(list(self._versions[self._version(database)].tables.items()))
        action = chance.random()
        if action < 0.2:
            self._migrate(database)
        elif action < 0.55 or key == "sales" or not before[key]:
            self._insert(database, key)
        elif action < 0.9 and table.columns:
            row, column = chance.choice(before[key]), chance.choice(list(table.columns))
            value = self._ledger.new_value(identity(column), row["mark"])
            database.execute(f"UPDATE {table.name} SET {column} = ? WHERE id = ?", (value, row["id"]))
        else:
            self.unsent_deletions.add(_path(database))
            database.execute("PRAGMA foreign_keys = ON")
            database.execute(f"DELETE FROM {table.name} WHERE id = ?", (chance.choice(before[key])["id"],))
        self._ledger.note_removals(before, self._rows(database))

    def declare(self, known: Declarations, choices: Sequence[str], path: Path, group: MemoryGroup) -> Declarations:
        """Add the true answer to a question of a sync."""
        self._seen["questions"] += 1
        for option, _, value in (choice.partition(" ") for choice in choices):
            old, _, new = value.partition("=")
            if option == "--rename" and identity(old.rpartition(".")[2]) == identity(new):
                return replace(known, renames=[*known.renames, value])
            if option == "--drop":
                return replace(known, drops=[*known.drops, value])
            if option == "--distinct-rows":
                return replace(known, distinct_rows=[*known.distinct_rows, value])
            if option == "--edited-rows":
                return replace(known, edited_rows=[*known.edited_rows, value])
            if option == "--fill":
                return replace(known, fills=[*known.fills, f"{old}={COMPUTED}"])
            if option == "--schema":
                entries = ((read_statement(entry.statement).kind, entry.payload) for entry in group.log)
                theirs, _ = replay(entry for entry in entries if entry[0] is not EntryKind.SNAPSHOT)
                with closing(sqlite3.connect(path)) as mine:
                    return replace(known, schema="mine" if self._version(mine) > self._version(theirs) else "theirs")
        raise AssertionError(f"none of these choices is true: {choices}")

    def check(self, paths: Sequence[Path]) -> None:
        with closing(sqlite3.connect(paths[0])) as database:
            rows, tables = self._rows(database), self._versions[self._version(database)].tables
        parents = {key: table.parent for key, table in tables.items() if table.parent}
        dropped = [stored.conflict.dropped for path in paths for stored in list_conflicts(path)]
        self._seen.update(self._ledger.check(rows, parents, dropped))

    def _version(self, database: Any) -> int:
        records = list(database.execute(self._framework.read))
        assert len(records) == 1, f"the file records the versions {records}"
        return int(records[0][0])

    def _rows(self, database: sqlite3.Connection) -> Rows:
        tables = self._versions[number := self._version(database)].tables
        found = {(table, column) for table, column in database.execute(_COLUMNS) if "_v" in column or column == "id"}
        wanted = {(table.name, column) for table in tables.values() for column in ("id", *table.columns)}
        assert found == wanted, f"the file records version {number}, but differs from it in {found ^ wanted}"
        result = {}
        for key, table in tables.items():
            cursor = database.execute(f"SELECT * FROM {table.name} ORDER BY id")
            names = [identity(name) for name, *_ in cursor.description]
            result[key] = [dict(zip(names, row, strict=True)) for row in cursor]
        return result

    def _migrate(self, database: sqlite3.Connection) -> None:
        if (number := self._version(database) + 1) < len(self._versions):
            record = self._framework.record.format(number=number, time=self._chance.random())
            sequences = database.execute("SELECT seq, name FROM sqlite_sequence").fetchall()
            database.executescript(self._versions[number].script + record)
            if _path(database) in self.unsent_deletions:
                # A rebuild frees the numbers of these rows. Preventing their reuse keeps `--edited-rows` true.
                database.executemany("UPDATE sqlite_sequence SET seq = max(seq, ?) WHERE name = ?", sequences)
            self._seen["migrations"] += 1

    def _insert(self, database: sqlite3.Connection, key: str) -> dict[str, Any]:
        chance, ledger, rows = self._chance, self._ledger, self._rows(database)
        table = self._versions[self._version(database)].tables[key]
        row: dict[str, Any] = {"product": "coffee"} if key == "sales" else {"mark": ledger.new_value("mark")}
        ledger.sales += key == "sales"
        for name, definition in table.columns.items():
            if "NOT NULL" in definition or chance.random() < 0.7:
                row[name] = ledger.new_value(identity(name), row["mark"])
        if key == "people" and (login := f"user{chance.randrange(5)}") not in [one["login"] for one in rows[key]]:
            row["login"] = login
        if table.parent:
            is_new = table.parent == "sales" or not rows[table.parent]
            parent = self._insert(database, table.parent) if is_new else chance.choice(rows[table.parent][-3:])
            row["owner"] = parent["id"]
            if "mark" in parent:
                ledger.parents[row["mark"]] = parent["mark"]
        insert = f"INSERT INTO {table.name} ({', '.join(row)}) VALUES ({', '.join('?' * len(row))})"
        return row | {"id": database.execute(insert, list(row.values())).lastrowid}
