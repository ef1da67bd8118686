"""Puts a new schema's constraints into force in a live file. Rows that break them move to the conflict list."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from dataclasses import replace

import apsw

from anvil.personaldb.engine.conflicts import Conflict, dropped_row
from anvil.personaldb.engine.declarations import Declarations, flag
from anvil.personaldb.engine.errors import DeclarationNeededError, SyncError
from anvil.personaldb.format.conversion import enforce_constraints, make_derived, relax_tables
from anvil.personaldb.format.errors import NotShareable
from anvil.personaldb.format.layout import TableLayout, layout_of, same_row
from anvil.personaldb.format.lineage import Name, by_name
from anvil.personaldb.format.migration import Fill
from anvil.personaldb.format.schema import Schema, make_schema, tables_of
from anvil.personaldb.format.tables import ROW_ERRORS, delete_row, find_row, keyed, put_row, references
from anvil.personaldb.format.values import Row, bound, equal, name_of, selected


def fill_required_columns(
    database: apsw.Connection,
    tables: Collection[TableLayout],
    fills: Mapping[Name, Fill],
    declarations: Declarations,
    wording: tuple[str, str],
) -> list[Conflict]:
    """Give a value to the rows that were written before a column became NOT NULL. Raise `DeclarationNeededError`.

    `wording` names these rows for the error, and begins the sentence that says what to do.
    """
    conflicts: list[Conflict] = []
    missing: list[str] = []
    for table in tables:
        for name in table.value_columns:
            if table.columns[name].not_null:
                conflicts += _fill(database, table, name, fills.get((table.name, name)), declarations)
                if database.execute(
                    f"SELECT 1 FROM main.{name_of(table.name)} WHERE {name_of(name)} IS NULL LIMIT 1"
                ).get:
                    missing.append(f"{table.name}.{name}")
    if missing:
        flags = [flag("--fill", f"{name}=SQL") for name in missing]
        whose, remedy = wording
        raise DeclarationNeededError(
            f"{whose} have no value for the NOT NULL column {', '.join(missing)}, and the migration did not give one "
            f"value to all rows. Nothing was changed. {remedy} with {' '.join(flags)}, where SQL is a value or an "
            "expression over the row, such as 0 or lower(title)",
            [[one] for one in flags],
        )
    return conflicts


def _fill(
    database: apsw.Connection, table: TableLayout, name: str, fill: Fill | None, declarations: Declarations
) -> Iterator[Conflict]:
    rows, column = f"main.{name_of(table.name)}", name_of(name)
    update, where = f"UPDATE {rows} SET {column} =", f"WHERE {column} IS NULL"
    if (expression := declarations.fill_for(table.name, name)) is not None:
        try:
            database.execute(f"{update} ({expression}\n) {where}")
        except (*ROW_ERRORS, apsw.BindingsError) as error:
            declared = flag("--fill", f"{table.name}.{name}={expression}")
            raise SyncError(f"{declared} cannot be evaluated: {error}. Write a text in single quotes") from error
    elif fill is not None:
        what = "the row had no value for this NOT NULL column, and got the most common one"
        for key in () if fill.is_certain else selected(database, table.key, f"FROM {rows} {where}"):
            yield Conflict(table.name, key, what, name, fill.value)
        database.execute(f"{update} ? {where}", (fill.value,))
    elif (default := table.columns[name].default) is not None:
        database.execute(f"{update} {default} {where}")


def enforce(database: apsw.Connection, schema: Schema, agreed: str | None) -> list[Conflict]:
    """Rebuild the relaxed tables with their constraints and indexes, and return the rows that were left out.

    `agreed` is the alias of a file with the group's rows. These go in first, and replace unfit local versions.
    """
    enforcer = _Enforcer(database, schema, agreed)
    enforce_constraints(database, schema, enforcer.copy_rows)
    enforcer.remove_orphans()
    return enforcer.conflicts


def complete_new_file(database: apsw.Connection, schema: Schema) -> list[Conflict]:
    """Add the derived objects to a file with the group's rows, and return the rows that an index does not accept.

    The node does not check a changeset against the other rows, so a faulty client can break a unique index.
    """
    conflicts: list[Conflict] = []
    database.execute("BEGIN")
    try:
        make_derived(database, schema)
    except NotShareable:
        database.execute("ROLLBACK; BEGIN")
        relax_tables(database, schema, by_name(layout_of(schema), layout_of(schema)))
        conflicts = enforce(database, schema, None)
        make_derived(database, schema)
    database.execute("COMMIT")
    return conflicts


class _Enforcer:
    def __init__(self, database: apsw.Connection, schema: Schema, agreed: str | None) -> None:
        self._database, self._schema, self._agreed = database, schema, agreed
        self._layout = layout_of(schema)
        self._left_out: list[tuple[str, Row]] = []
        self.conflicts: list[Conflict] = []

    def copy_rows(self, name: str, former: str) -> None:
        database, table = self._database, self._layout[name]
        make_schema(database, replace(self._schema, statements=table.indexes), ("index",))
        columns = ", ".join(map(name_of, table.columns))
        insert = f"INSERT OR ABORT INTO main.{name_of(name)} ({columns}) SELECT {columns} FROM main.{former}"
        try:
            database.execute(insert)
        except ROW_ERRORS:
            self._copy_each(table, former, insert)

    def _copy_each(self, table: TableLayout, former: str, insert: str) -> None:
        database, order, rejected = self._database, ", ".join(map(name_of, table.key)), []
        if self._agreed is not None:
            agreed = f"SELECT 1 FROM {self._agreed}.{name_of(table.name)} a WHERE {same_row(table, 'a', 'r')}"
            order = f"NOT EXISTS ({agreed}), {order}"
        for key in selected(database, table.key, f"FROM main.{former} r ORDER BY {order}"):
            try:
                database.execute(f"{insert} WHERE {keyed(table.table, key)}", bound(key))
            except ROW_ERRORS as error:
                rejected.append((find_row(database, "main", former, table.table, key) or (), str(error)))
        for row, reason in rejected:
            self._leave_out(table, row, f"it does not fit the schema ({reason}): left out")

    def _leave_out(self, table: TableLayout, row: Row, what: str, unless_same_in: Collection[str] = ()) -> None:
        conflict = dropped_row(table.name, table.table, row, what)
        self.conflicts.append(conflict)
        self._left_out.append((table.name, row))
        if self._agreed and (agreed := find_row(self._database, self._agreed, table.name, table.table, conflict.key)):
            places = [table.table.columns.index(column) for column in unless_same_in]
            if not places or any(agreed[place] != row[place] for place in places):
                put_row(self._database, table.name, table.table, agreed)

    def remove_orphans(self) -> None:
        """Leave out the rows whose foreign key refers to a row that was left out."""
        database = self._database
        declared = references(database, tables_of(database)) if self._left_out else []
        while self._left_out:
            name, row = self._left_out.pop()
            values = {column.lower(): value for column, value in zip(self._layout[name].columns, row, strict=True)}
            for reference in (one for one in declared if one.parent == name):
                sources, targets = zip(*reference.columns, strict=True)
                wanted = [values.get(target.lower()) for target in targets]
                if selected(database, targets, f"FROM main.{name_of(name)} WHERE {equal(targets, wanted)}", wanted):
                    continue
                child = self._layout[reference.child]
                orphans = f"FROM main.{name_of(child.name)} WHERE {equal(sources, wanted)}"
                for orphan in selected(database, child.columns, orphans, wanted):
                    delete_row(database, child.name, child.table, tuple(orphan[place] for place in child.table.key))
                    stored = [source for source in sources if source in child.columns] or child.key
                    self._leave_out(child, orphan, f"its row of {name} was left out: left out too", stored)
