"""Enforces a new schema's constraints in the local database. Violating rows are removed and recorded as conflicts."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from dataclasses import replace

import apsw

from anvil.personaldb.engine.conflicts import MergeConflict, dropped_row
from anvil.personaldb.engine.declarations import Declarations, format_flag
from anvil.personaldb.engine.errors import DeclarationNeededError, SyncError
from anvil.personaldb.engine.merging.orphans import ReferenceDetacher
from anvil.personaldb.engine.merging.row_references import find_references
from anvil.personaldb.format.changesets import ROW_ERRORS, find_row, key_condition, put_row
from anvil.personaldb.format.conversion import enforce_constraints, make_derived, relax_tables
from anvil.personaldb.format.errors import NotShareable
from anvil.personaldb.format.layout import TableLayout, layout_of, same_key, same_row
from anvil.personaldb.format.lineage import QualifiedName, lineage_by_name
from anvil.personaldb.format.migration import FillValue
from anvil.personaldb.format.schema import SqliteSchema, make_schema
from anvil.personaldb.format.values import Row, bind_values, quote_identifier, select_rows


def fill_required_columns(
    database: apsw.Connection,
    tables: Collection[TableLayout],
    fills: Mapping[QualifiedName, FillValue],
    declarations: Declarations,
    wording: tuple[str, str],
) -> list[MergeConflict]:
    """Fill in the rows that were written before a column became NOT NULL, and return the resulting conflicts.

    Raises `DeclarationNeededError` if no value is known. `wording` has two phrases for its message: a description of
    the rows, and the start of the sentence that gives the remedy.
    """
    conflicts: list[MergeConflict] = []
    missing: list[str] = []
    for table in tables:
        for name in table.value_columns:
            if table.columns[name].not_null:
                conflicts += _fill(database, table, name, fills.get((table.name, name)), declarations)
                if database.execute(
                    f"SELECT 1 FROM main.{quote_identifier(table.name)} WHERE {quote_identifier(name)} IS NULL LIMIT 1"
                ).get:
                    missing.append(f"{table.name}.{name}")
    if missing:
        flags = [format_flag("--fill", f"{name}=SQL") for name in missing]
        whose, remedy = wording
        raise DeclarationNeededError(
            f"{whose} have no value for the NOT NULL column {', '.join(missing)}, and the migration did not give one "
            f"value to all rows. Nothing was changed. {remedy} with {' '.join(flags)}, where SQL is a value or an "
            "expression over the row, such as 0 or lower(title)",
            [[one] for one in flags],
        )
    return conflicts


def _fill(
    database: apsw.Connection, table: TableLayout, name: str, fill: FillValue | None, declarations: Declarations
) -> Iterator[MergeConflict]:
    rows, column = f"main.{quote_identifier(table.name)}", quote_identifier(name)
    update, where = f"UPDATE {rows} SET {column} =", f"WHERE {column} IS NULL"
    if (expression := declarations.fill_for(table.name, name)) is not None:
        try:
            database.execute(f"{update} ({expression}\n) {where}")
        except (*ROW_ERRORS, apsw.BindingsError) as error:
            declared = format_flag("--fill", f"{table.name}.{name}={expression}")
            raise SyncError(f"{declared} cannot be evaluated: {error}. Write a text in single quotes") from error
    elif fill is not None:
        what = "the row had no value for this NOT NULL column, and got the most common one"
        for key in () if fill.is_certain else select_rows(database, table.key, f"FROM {rows} {where}"):
            yield MergeConflict(table.name, key, what, name, fill.value)
        database.execute(f"{update} ? {where}", (fill.value,))
    elif (default := table.columns[name].default) is not None:
        database.execute(f"{update} {default} {where}")


def enforce(database: apsw.Connection, schema: SqliteSchema, agreed: str | None) -> list[MergeConflict]:
    """Restore the constraints and indexes that were removed for a merge, and return conflicts for the rejected rows.

    `agreed` is the alias of an attached database with the group's rows. These are inserted first, and replace local
    versions that violate a constraint.
    """
    enforcer = _ConstraintEnforcer(database, schema, agreed)
    enforce_constraints(database, schema, enforcer.copy_rows)
    if not enforcer.conflicts:
        return []
    detacher = ReferenceDetacher(database, layout_of(schema), find_references(database, schema), enforcer.group_row)
    return enforcer.conflicts + detacher.detach_children(enforcer.conflicts)


def complete_new_file(database: apsw.Connection, schema: SqliteSchema) -> list[MergeConflict]:
    """Add indexes, views and triggers to a new file, and return conflicts for the rows that an index rejects.

    The node does not check a changeset against the other rows, so a faulty client can break a unique index.
    """
    conflicts: list[MergeConflict] = []
    database.execute("BEGIN")
    try:
        make_derived(database, schema)
    except NotShareable:
        database.execute("ROLLBACK; BEGIN")
        relax_tables(database, schema, lineage_by_name(layout_of(schema), layout_of(schema)))
        conflicts = enforce(database, schema, None)
        make_derived(database, schema)
    database.execute("COMMIT")
    return conflicts


class _ConstraintEnforcer:
    def __init__(self, database: apsw.Connection, schema: SqliteSchema, agreed: str | None) -> None:
        self._database, self._schema, self._agreed = database, schema, agreed
        self._layout = layout_of(schema)
        self.conflicts: list[MergeConflict] = []

    def copy_rows(self, name: str, former: str) -> None:
        database, table = self._database, self._layout[name]
        make_schema(database, replace(self._schema, statements=table.indexes), ("index",))
        columns = ", ".join(map(quote_identifier, table.columns))
        insert = f"INSERT OR ABORT INTO main.{quote_identifier(name)} ({columns}) SELECT {columns} FROM main.{former}"
        try:
            database.execute(insert)
        except ROW_ERRORS:
            self._copy_each(table, former, insert)

    def _copy_each(self, table: TableLayout, former: str, insert: str) -> None:
        database, order, rejected = self._database, ", ".join(map(quote_identifier, table.key)), []
        if self._agreed is not None:
            is_absent = f"NOT EXISTS (SELECT 1 FROM {self._agreed}.{quote_identifier(table.name)} a WHERE"
            order = f"{is_absent} {same_row(table, 'a', 'r')}), {is_absent} {same_key(table, 'a', 'r')}), {order}"
        for key in select_rows(database, table.key, f"FROM main.{former} r ORDER BY {order}"):
            try:
                database.execute(f"{insert} WHERE {key_condition(table.table, key)}", bind_values(key))
            except ROW_ERRORS as error:
                rejected.append((find_row(database, "main", former, table.table, key) or (), str(error)))
        for row, reason in rejected:
            what = f"it does not fit the schema ({reason}): left out"
            self.conflicts.append(dropped_row(table.name, table.table, row, what))
            if agreed := self.group_row(table.name, table.table.key_of(row)):
                put_row(database, table.name, table.table, agreed)

    def group_row(self, name: str, key: Row) -> Row | None:
        return find_row(self._database, self._agreed, name, self._layout[name].table, key) if self._agreed else None
