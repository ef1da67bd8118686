"""Prepares a merge across schemas, so that values written by a migration are not mistaken for a user's edits.

The connection's `main` database is the base (the common ancestor of both sides), converted to the target schema. The
files of the `MigrationPlan` are attached.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass

import apsw

from anvil.personaldb.engine.conflicts import MergeConflict
from anvil.personaldb.engine.schema_changes.frameworks import ALEMBIC, has_records
from anvil.personaldb.engine.schema_changes.migration_plan import THEIRS, MigrationPlan
from anvil.personaldb.format.layout import TableLayout, layout_of, same_key, same_row
from anvil.personaldb.format.lineage import QualifiedName
from anvil.personaldb.format.migration import FillValue
from anvil.personaldb.format.values import quote_identifier, select_rows


@dataclass(frozen=True, slots=True)
class _TableVersions:
    """The three versions of a table, as SQL, all with the column names of the target schema."""

    layout: TableLayout
    base: str
    mine: str
    theirs: str


def align(
    database: apsw.Connection, plan: MigrationPlan, fills: Mapping[QualifiedName, FillValue]
) -> list[MergeConflict]:
    """Write the initial values of new columns and tables to the merge base. Return conflicts for discarded values."""
    conflicts: list[MergeConflict] = []
    inherited = plan.origin_to_target
    for name, layout in layout_of(plan.target).items():
        if (own := plan.mine.to_target.get(name)) is None:
            continue
        columns = ", ".join(f"{quote_identifier(old)} AS {quote_identifier(new)}" for new, old in own.columns.items())
        mine = f"(SELECT {columns} FROM {plan.mine.file.table(own.table)})"
        tables = _TableVersions(layout, f"main.{quote_identifier(name)}", mine, f"{THEIRS}.{quote_identifier(name)}")
        if name not in inherited:
            if name in layout_of(plan.origin) and own.columns.keys() == layout.columns.keys():
                _share_rekeyed_rows(database, tables)
            continue
        for column in layout.value_columns:
            if column not in inherited[name].columns:
                sides = (column in own.columns, column in plan.theirs.to_target[name].columns)
                conflicts += _align_column(database, tables, column, sides, fills.get((name, column)))
            elif layout_of(plan.origin)[inherited[name].table].columns[inherited[name].columns[column]].not_null:
                continue
            if layout.columns[column].not_null and column in own.columns:
                _align_placeholders(database, tables, column, fills.get((name, column)))
    return conflicts


def keep_newer_revision(database: apsw.Connection, plan: MigrationPlan) -> None:
    """Ignore the group's Alembic revision if the file is ahead. Two revisions would look like two branches."""
    if plan.is_ahead and has_records(layout_of(plan.target), ALEMBIC):
        database.execute(
            f"DELETE FROM {THEIRS}.{ALEMBIC}; "
            f"INSERT INTO {THEIRS}.{ALEMBIC} (version_num) SELECT version_num FROM main.{ALEMBIC}"
        )


def _align_column(
    database: apsw.Connection, tables: _TableVersions, name: str, sides: tuple[bool, bool], fill: FillValue | None
) -> Iterator[MergeConflict]:
    """Fill in a new column in the base table (the common ancestor) of a three-way merge.

    Yield a conflict where one side set the column in a row that the other side deleted. If the group's shared schema
    has the column, the base starts with the values that the group's migration assigned.
    """
    is_mine, is_theirs = sides
    layout, column = tables.layout, quote_identifier(name)
    definition = layout.columns[name]
    default = "NULL" if definition.default is None or definition.has_volatile_default else definition.default
    unedited = f"coalesce(?, {default})", (None if fill is None else fill.value,)
    if is_theirs:
        yield from _values_of_deleted_rows(database, tables, name, (tables.theirs, tables.mine), unedited)
    if not is_mine:
        return
    yield from _values_of_deleted_rows(database, tables, name, (tables.mine, tables.theirs), unedited)
    if is_theirs:
        agreeing = (
            f"SELECT b.{column} AS value FROM {tables.base} b JOIN {tables.mine} m "
            f"ON {same_key(layout, 'm', 'b')} AND m.{column} IS b.{column}"
        )
        # Where the two migrations differ, one value is an edit. The value in all other rows shows which one.
        start = f"(SELECT iif(count(DISTINCT quote(value)) = 1, max(value), {default}) FROM ({agreeing}))"
        database.execute(f"CREATE TEMP TABLE start AS SELECT {start} AS value")
        _update_base(database, tables, column, "(SELECT value FROM temp.start)", f"m.{column} IS NOT b.{column}")
        database.execute("DROP TABLE temp.start")
        is_deleted = f"NOT EXISTS (SELECT 1 FROM {tables.theirs} t WHERE {same_key(layout, 't', 'b')})"
        _update_base(database, tables, column, f"m.{column}", is_deleted)
    else:
        _update_base(database, tables, column, f"m.{column}", "1")
        database.execute(
            f"UPDATE {tables.theirs} AS t SET {column} = b.{column} FROM {tables.base} b "
            f"WHERE {same_key(layout, 'b', 't')}"
        )


def _align_placeholders(database: apsw.Connection, tables: _TableVersions, name: str, fill: FillValue | None) -> None:
    """Let an edit or a deletion win over the value with which the other side's migration has replaced NULL."""
    layout, column = tables.layout, quote_identifier(name)
    for filled, other in ((tables.mine, tables.theirs), (tables.theirs, tables.mine)):
        database.execute(
            f"UPDATE {tables.base} AS b SET {column} = f.{column} FROM {filled} f "
            f"WHERE {same_key(layout, 'f', 'b')} AND b.{column} IS NULL AND f.{column} = ? COLLATE BINARY "
            f"AND NOT EXISTS (SELECT 1 FROM {other} o WHERE {same_key(layout, 'o', 'b')} AND o.{column} IS NULL)",
            ("" if fill is None else fill.value,),
        )


def _update_base(database: apsw.Connection, tables: _TableVersions, column: str, value: str, condition: str) -> None:
    database.execute(
        f"UPDATE {tables.base} AS b SET {column} = {value} FROM {tables.mine} m "
        f"WHERE {same_key(tables.layout, 'm', 'b')} AND {condition}"
    )


def _values_of_deleted_rows(
    database: apsw.Connection,
    tables: _TableVersions,
    name: str,
    sides: tuple[str, str],
    unedited: tuple[str, tuple[object, ...]],
) -> Iterator[MergeConflict]:
    """List the values that one side has in a new column for rows that the other side has deleted.

    The migration may have computed them, so they do not bring the rows back.
    """
    layout, column, (having, deleting) = tables.layout, quote_identifier(name), sides
    source = (
        f"FROM {having} r WHERE {column} IS NOT NULL AND {column} IS NOT {unedited[0]} "
        f"AND EXISTS (SELECT 1 FROM {tables.base} b WHERE {same_key(layout, 'b', 'r')}) "
        f"AND NOT EXISTS (SELECT 1 FROM {deleting} d WHERE {same_key(layout, 'd', 'r')})"
    )
    for *key, value in select_rows(database, (*layout.key, name), source, unedited[1]):
        yield MergeConflict(
            layout.name, tuple(key), "the row was deleted while this column was added", name, None, value
        )


def _share_rekeyed_rows(database: apsw.Connection, tables: _TableVersions) -> None:
    """Add equal rows to the base if both sides changed the table's primary key, so that they are not duplicated."""
    columns = ", ".join(map(quote_identifier, tables.layout.columns))
    database.execute(
        f"INSERT OR IGNORE INTO {tables.base} ({columns}) SELECT {columns} FROM {tables.theirs} t "
        f"WHERE EXISTS (SELECT 1 FROM {tables.mine} m WHERE {same_row(tables.layout, 'm', 't')})"
    )
