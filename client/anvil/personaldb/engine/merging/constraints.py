"""Puts a new schema's constraints into force in a live file. Rows that break them move to the conflict list."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from dataclasses import replace

import apsw

from anvil.personaldb.engine.conflicts import Conflict, dropped_row
from anvil.personaldb.engine.declarations import Declarations, flag
from anvil.personaldb.engine.errors import DeclarationNeededError, SyncError
from anvil.personaldb.engine.merging.orphans import Detacher
from anvil.personaldb.engine.merging.row_references import find_references
from anvil.personaldb.format.changesets import ROW_ERRORS, find_row, keyed, put_row
from anvil.personaldb.format.conversion import enforce_constraints, make_derived, relax_tables
from anvil.personaldb.format.errors import NotShareable
from anvil.personaldb.format.layout import TableLayout, layout_of, same_key, same_row
from anvil.personaldb.format.lineage import Name, by_name
from anvil.personaldb.format.migration import Fill
from anvil.personaldb.format.schema import Schema, make_schema
from anvil.personaldb.format.values import Row, bound, name_of, selected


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
    if not enforcer.conflicts:
        return []
    detacher = Detacher(database, layout_of(schema), find_references(database, schema), enforcer.group_row)
    return enforcer.conflicts + detacher.detach_children(enforcer.conflicts)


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
            is_absent = f"NOT EXISTS (SELECT 1 FROM {self._agreed}.{name_of(table.name)} a WHERE"
            order = f"{is_absent} {same_row(table, 'a', 'r')}), {is_absent} {same_key(table, 'a', 'r')}), {order}"
        for key in selected(database, table.key, f"FROM main.{former} r ORDER BY {order}"):
            try:
                database.execute(f"{insert} WHERE {keyed(table.table, key)}", bound(key))
            except ROW_ERRORS as error:
                rejected.append((find_row(database, "main", former, table.table, key) or (), str(error)))
        for row, reason in rejected:
            what = f"it does not fit the schema ({reason}): left out"
            self.conflicts.append(dropped_row(table.name, table.table, row, what))
            if agreed := self.group_row(table.name, table.table.key_of(row)):
                put_row(database, table.name, table.table, agreed)

    def group_row(self, name: str, key: Row) -> Row | None:
        return find_row(self._database, self._agreed, name, self._layout[name].table, key) if self._agreed else None
