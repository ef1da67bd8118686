"""Holds and validates declarations, the user's sync options such as `--rename` and `--fill`.

They resolve changes that are ambiguous from the files alone.
"""

from __future__ import annotations

import shlex
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass, replace
from typing import Literal

from anvil.personaldb.engine.errors import SyncError
from anvil.personaldb.format.layout import SchemaLayout, layout_of
from anvil.personaldb.format.schema import SqliteSchema


@dataclass(frozen=True, slots=True)
class Declarations:
    renames: Sequence[str] = ()
    """The declared renames, each `OLD=NEW` for a table or `TABLE.OLD=NEW` for a column."""
    drops: Sequence[str] = ()
    """The tables and columns that were dropped rather than renamed, each `TABLE` or `TABLE.COLUMN`."""
    fills: Sequence[str] = ()
    """The values for rows that have none in a NOT NULL column, each `TABLE.COLUMN=SQL`."""
    schema: Literal["mine", "theirs"] | None = None
    """The side whose schema is newer, if both have changed."""
    references: Sequence[str] = ()
    """The columns that hold row numbers of a table, each `TABLE.COLUMN=PARENT`.

    An empty `PARENT` declares that the column is not a reference.
    """
    same_rows: Sequence[str] = ()
    """The tables in which new rows of two devices are one row if they are equal or have the same unique value."""
    distinct_rows: Sequence[str] = ()
    """The tables in which equal new rows of two devices are two rows, even if they look like copies."""
    edited_rows: Sequence[str] = ()
    """The tables whose last rows were edited, if they may also have been replaced by rows with the same numbers."""
    replaced_rows: Sequence[str] = ()
    """The tables in which such rows were replaced."""
    counters: Sequence[str] = ()
    """The columns in which the changes of two devices are added, each `TABLE.COLUMN`."""
    same_values: Sequence[str] = ()
    """The columns in which equal changes of two devices are one change, each `TABLE.COLUMN`."""
    allow_deletions: bool = False
    """Whether the sync may delete most rows."""
    confirmed: Sequence[str] = ()
    """The `effect` of each `ConfirmationNeededError` that the user has accepted."""

    def with_references(self, schema: SqliteSchema) -> SqliteSchema:
        """Return `schema` with the user's declared references, except those that name unknown tables or columns."""
        found = (_reference(text, layout_of(schema)) for text in self.references)
        parents = {(name, column): parent for name, column, parent in (*schema.references, *filter(None, found))}
        return replace(schema, references=tuple(sorted((*name, parent) for name, parent in parents.items())))

    def check_references(self, *schemas: SqliteSchema) -> None:
        """Raise `SyncError` for a declared reference that is impossible in the first schema that has its names."""
        for text in self.references:
            layout = next((one for one in map(layout_of, schemas) if _reference(text, one)), layout_of(schemas[0]))
            if (found := _reference(text, layout)) is None:
                problem = f"write TABLE.COLUMN=PARENT with names of this file, whose tables are {', '.join(layout)}"
            elif found[2] and not layout[found[2]].table.integer_key:
                problem = f"{found[2]} has no INTEGER PRIMARY KEY, so its rows are never renumbered"
            elif (found[0], (found[1],)) == (found[2], layout[found[0]].key):
                problem = "a table's key cannot refer to itself"
            elif any(found[1] in key.columns for key in layout[found[0]].foreign_keys):
                problem = "the column has a foreign key, which needs no declaration"
            else:
                continue
            raise SyncError(f"{format_flag('--reference', text)}: {problem}")

    def _check_tables(self, tables: Collection[str]) -> None:
        """Raise `SyncError` if a flag about rows names an unknown table, or opposite flags name the same one."""
        for opposites in (
            {"--same-rows": self.same_rows, "--distinct-rows": self.distinct_rows},
            {"--edited-rows": self.edited_rows, "--replaced-rows": self.replaced_rows},
        ):
            for option, name in ((option, name) for option, names in opposites.items() for name in names):
                if name not in tables:
                    raise SyncError(
                        f"{format_flag(option, name)}: name one of the tables {', '.join(tables)}. Nothing was sent"
                    )
                if all(name in names for names in opposites.values()):
                    raise SyncError(f"{name} has both {' and '.join(opposites)}: give only one. Nothing was sent")

    def _check_columns(self, columns: Collection[str]) -> None:
        """Raise `SyncError` if `--counter` or `--same-value` names an unknown column, or both name the same one."""
        for option, names in (("--counter", self.counters), ("--same-value", self.same_values)):
            for name in names:
                if name not in columns:
                    raise SyncError(
                        f"{format_flag(option, name)}: write TABLE.COLUMN with a column of this file that is not "
                        "part of a primary key. Nothing was sent"
                    )
                if name in self.counters and name in self.same_values:
                    raise SyncError(f"{name} has both --counter and --same-value: give only one. Nothing was sent")

    def without_renames_between(self, old: SqliteSchema, new: SqliteSchema) -> Declarations:
        """Leave out the renames that the group has just made. A second swap of two names would undo the first."""
        made = {
            f"{table}.{former}={column}" if column else f"{former}={table}"
            for table, column, former in set(new.former_names) - set(old.former_names)
        }
        return replace(self, renames=tuple(text for text in self.renames if text not in made))

    def fill_for(self, table: str, column: str) -> str | None:
        """Return the SQL expression that is declared for a column."""
        start = f"{table}.{column}="
        return next((text.removeprefix(start) for text in self.fills if text.startswith(start)), None)

    def check_names(self, schemas: Sequence[SqliteSchema]) -> None:
        """Raise `SyncError` for a declaration with a name that none of these schemas has."""
        layouts = [layout_of(schema) for schema in schemas]
        names = {name for layout in layouts for name in _names(layout)}
        tables = {name for layout in layouts for name in layout}
        columns = {column for layout in layouts for table in layout.values() for column in table.columns}
        self._check_tables(sorted(tables))
        self._check_columns(
            {f"{name}.{one}" for layout in layouts for name in layout for one in layout[name].value_columns}
        )
        if len(set(schemas)) == 1:
            return  # Without a schema change the other flags have no effect, so a command can be repeated.

        def is_known(text: str, place: int) -> bool:
            old, new = text[:place], text[place + 1 :]
            is_column = any(old.startswith(f"{table}.") and old[len(table) + 1 :] in columns for table in tables)
            return (old in tables and new in tables) or (is_column and new in columns)

        unknown = [
            *(("--rename", text) for text in self.renames if not any(is_known(text, at) for at in _equal_signs(text))),
            *(("--drop", text) for text in self.drops if text not in names),
            *(("--fill", text) for text in self.fills if not any(text[:at] in names for at in _equal_signs(text))),
        ]
        if unknown:
            raise SyncError(
                f"{format_flag(*unknown[0])} does not name tables or columns of this file or its group: "
                "correct it, or leave "
                "it out. Nothing was sent"
            )


def format_flag(name: str, value: str) -> str:
    """Return a command-line flag that can be pasted into a shell."""
    return f"{name}{'=' if value.startswith('-') else ' '}{shlex.quote(value)}"


def _reference(text: str, layout: SchemaLayout) -> tuple[str, str, str] | None:
    for name, table in layout.items():
        for column in table.columns:
            parent = text.removeprefix(f"{name}.{column}=")
            if parent != text and (not parent or parent in layout):
                return name, column, parent
    return None


def _names(layout: SchemaLayout) -> Iterator[str]:
    for name, table in layout.items():
        yield name
        yield from (f"{name}.{column}" for column in table.columns)


def _equal_signs(text: str) -> list[int]:
    """Return the position of every `=`. Names may contain the character, so any of them can be the separator."""
    return [index for index, character in enumerate(text) if character == "="]
