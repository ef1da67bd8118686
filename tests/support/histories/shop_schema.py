"""The schema versions of an application, and the random migrations that lead from each to the next.

A name has the form `IDENTITY_vVERSION`. A rename changes only the version, so tests can tell what a name stands for.
"""

from __future__ import annotations

import random
from collections.abc import Callable
from dataclasses import dataclass, replace

from tests.support.programs.migrations import rebuild

COMPUTED = "upper(mark)"
"""The value that a data migration gives to a new column."""


def identity(name: str) -> str:
    return name.partition("_v")[0]


@dataclass(frozen=True)
class Table:
    name: str
    columns: dict[str, str]
    """The definitions of the columns that users edit and migrations change."""
    parent: str = ""
    """The identity of the table that the column `owner` refers to."""
    fixed: str = "mark TEXT NOT NULL"
    """The columns that never change. A `mark` identifies a row whatever its number."""


Tables = dict[str, Table]


@dataclass(frozen=True)
class Version:
    tables: Tables
    script: str


def random_versions(chance: random.Random, count: int) -> list[Version]:
    """Return the first version and `count` later ones."""
    tables = {
        "people": Table("people_v0", {"city_v0": "TEXT"}, fixed="mark TEXT NOT NULL, login TEXT UNIQUE"),
        "orders": Table("orders_v0", {"title_v0": "TEXT NOT NULL", "note_v0": "TEXT"}, "people"),
        "lines": Table("lines_v0", {"item_v0": "TEXT", "remark_v0": "TEXT"}, "orders"),
        "sales": Table("sales_v0", {}, fixed="product TEXT"),
        "receipts": Table("receipts_v0", {"text_v0": "TEXT"}, "sales"),
    }
    versions = [Version(tables, "".join(_create(tables, table) for table in tables.values()))]
    while len(versions) <= count:
        step, operation = _Step(dict(versions[-1].tables), len(versions), chance), chance.choice(_OPERATIONS)
        if script := operation(step):
            versions.append(Version(step.tables, script))
    return versions


def _definitions(tables: Tables, table: Table) -> list[str]:
    owner = [f"owner INTEGER REFERENCES {tables[table.parent].name} (id) ON DELETE CASCADE"] if table.parent else []
    edited = [f"{name} {definition}" for name, definition in table.columns.items()]
    return ["id INTEGER PRIMARY KEY AUTOINCREMENT", *table.fixed.split(", "), *owner, *edited]


def _create(tables: Tables, table: Table) -> str:
    return f"CREATE TABLE {table.name} ({', '.join(_definitions(tables, table))});"


class _Step:
    """Each operation changes `tables` and returns its SQL, or nothing if it does not apply to the chosen table."""

    def __init__(self, tables: Tables, number: int, chance: random.Random) -> None:
        self.tables, self._number, self._chance = tables, number, chance
        self._key = chance.choice([*tables, "orders", "orders"])
        self._table = tables[self._key]
        self._column = chance.choice(list(self._table.columns) or [""])

    def add_column(self) -> str:
        if self._key == "sales":
            return ""
        name = f"added{self._number}_v0"
        definition, value = self._chance.choice(
            [("TEXT", ""), ("TEXT NOT NULL DEFAULT 'none'", ""), ("TEXT NOT NULL", "''"), ("TEXT NOT NULL", COMPUTED)]
        )
        statement = "" if value else f"ADD COLUMN {name} {definition}"
        return self._alter(self._table.columns | {name: definition}, {name: value}, statement)

    def rename_column(self) -> str:
        old, new = self._column, f"{identity(self._column)}_v{self._number}"
        columns = {new if name == old else name: one for name, one in self._table.columns.items()}
        return old and self._alter(columns, {new: old}, self._chance.choice(["", f"RENAME COLUMN {old} TO {new}"]))

    def drop_column(self) -> str:
        columns = {name: one for name, one in self._table.columns.items() if name != self._column}
        return self._column and self._alter(columns, {}, self._chance.choice(["", f"DROP COLUMN {self._column}"]))

    def alter_column(self) -> str:
        """Make the column required and move it to the end, as Django does."""
        name = self._column
        columns = {other: one for other, one in self._table.columns.items() if other != name}
        columns[name] = f"VARCHAR({100 + self._number}) NOT NULL"
        return name and self._alter(columns, {name: f"coalesce({name}, '')"})

    def rename_table(self) -> str:
        self.tables[self._key] = replace(self._table, name=f"{self._key}_v{self._number}")
        return f"ALTER TABLE {self._table.name} RENAME TO {self.tables[self._key].name};"

    def add_table(self) -> str:
        key = f"extra{self._number}"
        self.tables[key] = Table(f"{key}_v0", {f"detail{self._number}_v0": "TEXT"}, "orders")
        return _create(self.tables, self.tables[key])

    def drop_table(self) -> str:
        return f"DROP TABLE {self.tables.pop(self._key).name};" if self._table.parent == "orders" else ""

    def _alter(self, columns: dict[str, str], values: dict[str, str], statement: str = "") -> str:
        """Use ALTER TABLE if there is a statement for it, and rebuild the table otherwise."""
        table = self.tables[self._key] = replace(self._table, columns=columns)
        if statement:
            return f"ALTER TABLE {table.name} {statement};"
        definitions = _definitions(self.tables, table)
        names = [definition.split()[0] for definition in definitions]
        return rebuild(table.name, ", ".join(definitions), ", ".join(values.get(name, name) for name in names))


_OPERATIONS: list[Callable[[_Step], str]] = [
    *[_Step.add_column, _Step.rename_column] * 2,
    _Step.drop_column,
    _Step.alter_column,
    _Step.rename_table,
    _Step.add_table,
    _Step.drop_table,
]
