"""Lists the changes that a merge across schemas cannot keep, because their table or column is gone."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

import apsw

from anvil.personaldb.engine.conflicts import MergeConflict, dropped_row
from anvil.personaldb.engine.schema_changes.migration_plan import ORIGIN, MergeSide, MigrationPlan
from anvil.personaldb.engine.schema_changes.table_comparison import AttachedFile, infer_fills
from anvil.personaldb.format.layout import TableLayout, layout_of
from anvil.personaldb.format.lineage import TableSource, invert
from anvil.personaldb.format.values import quote_identifier, select_rows


def dropped_changes(database: apsw.Connection, plan: MigrationPlan) -> Iterator[MergeConflict]:
    """Yield a conflict for each change since the last sync to a table or column that the newer schema has dropped."""
    side: MergeSide = plan.theirs if plan.is_ahead else plan.mine
    origin = AttachedFile(ORIGIN, layout_of(plan.origin))
    cause = "changed by others, but a migration here" if plan.is_ahead else "changed here, but a migration of others"
    targets = invert(side.to_target)
    for name, table in side.file.layout.items():
        source, rows = side.from_origin.get(name), f"FROM {side.file.table(name)} r"
        if name not in targets:
            changed = f"{rows} WHERE {_is_changed(origin, table, source, table.value_columns)}"
            for row in select_rows(database, table.columns, changed):
                yield dropped_row(name, table.table, row, f"{cause} has dropped the table or changed its primary key")
            continue
        for column in (one for one in table.value_columns if one not in targets[name].columns):
            changed, values = f"{rows} WHERE {_is_changed(origin, table, source, (column,))}", []
            if source is None or column not in source.columns:
                fills = {} if source is None else infer_fills(database, origin, side.file, {name: source})
                values = [fills[name, column].value if (name, column) in fills else None]
                default = table.columns[column].default or "NULL"
                changed = f"{rows} WHERE r.{quote_identifier(column)} IS NOT coalesce(?, {default})"
            for *key, value in select_rows(database, (*table.key, column), changed, values):
                if value is not None:
                    yield MergeConflict(name, tuple(key), f"{cause} has dropped the column", column, None, value)


def _is_changed(origin: AttachedFile, table: TableLayout, source: TableSource | None, columns: tuple[str, ...]) -> str:
    """Return the SQL condition that the row `r` is new, or has changed in one of these columns."""
    if source is None:
        return "1"
    names: Mapping[str, str] = source.columns
    same = [f"o.{quote_identifier(names[column])} = r.{quote_identifier(column)}" for column in table.key]
    same += [
        f"o.{quote_identifier(names[column])} IS r.{quote_identifier(column)} COLLATE BINARY"
        if column in names
        else f"r.{quote_identifier(column)} IS NULL"
        for column in columns
    ]
    return f"NOT EXISTS (SELECT 1 FROM {origin.table(source.table)} o WHERE {' AND '.join(same)})"
