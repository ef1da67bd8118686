"""Stops a merge that has renumbered a row while a column of unknown meaning holds the row's former number.

If that column is a reference, it would point at another device's row. If it is not, changing it would corrupt it.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator
from typing import Final

from anvil.personaldb.engine.conflicts import MergeConflict
from anvil.personaldb.engine.declarations import format_flag
from anvil.personaldb.engine.errors import DeclarationNeededError
from anvil.personaldb.engine.merging.merge_context import MergeContext
from anvil.personaldb.engine.merging.row_references import referring_columns
from anvil.personaldb.engine.schema_changes.column_names import is_flag, is_identifier, is_time
from anvil.personaldb.engine.schema_changes.frameworks import MIGRATION_TABLES
from anvil.personaldb.format.lineage import QualifiedName
from anvil.personaldb.format.values import quote_identifier

_MOVED: Final = "temp._anvil_moved"


def require_declared_references(context: MergeContext, conflicts: Collection[MergeConflict]) -> None:
    """Raise `DeclarationNeededError` if an unsent value may refer to a row to which `conflicts` give a new number."""
    moved = {
        (one.key[0], one.table)
        for one in conflicts
        if one.new_key and one.new_key != one.key and one.table not in MIGRATION_TABLES
    }
    if not moved:
        return
    database, lines, choices = context.database, [], []
    database.execute(f"CREATE TABLE IF NOT EXISTS {_MOVED} (old INTEGER, parent, PRIMARY KEY (old, parent))")
    database.execute(f"DELETE FROM {_MOVED}")
    database.executemany(f"INSERT INTO {_MOVED} VALUES (?, ?)", list(moved))
    for name, column in _undeclared_columns(context):
        value, is_key = f"r.{quote_identifier(column)}", context.layout[name].key == (column,)
        query = (
            f"SELECT m.parent, min(m.old) FROM main.{quote_identifier(name)} r CROSS JOIN {_MOVED} m "
            f"WHERE m.old = {value} AND typeof({value}) != 'real' AND m.parent != ? "
            f"AND {context.unsent_condition(name, column)} GROUP BY m.parent"
        )
        if found := dict(database.execute(query, (name if is_key else "",))):
            choices.append([format_flag("--reference", f"{name}.{column}={parent}") for parent in (*found, "")])
            lines.append(f"  {name}.{column} holds {min(found.values())}: {' or '.join(choices[-1])}")
    if lines:
        raise DeclarationNeededError(
            "rows of this device need new numbers, and these columns may refer to them. Nothing was sent. Sync once "
            "with a flag for each, which names the table whose row numbers the column holds, or no table:\n"
            + "\n".join(lines),
            choices,
        )


def _undeclared_columns(context: MergeContext) -> Iterator[QualifiedName]:
    """Yield the columns that could hold row numbers, and are neither known references nor declared to be none."""
    known = referring_columns(context.references) | {(name, column) for name, column, _ in context.schema.references}
    known |= context.trigger_columns.keys()
    for name, table in context.tables.items():
        layout = context.layout[name]
        constrained = {column for key in layout.foreign_keys for column in key.columns}
        for column in () if name in MIGRATION_TABLES else table.columns:
            if table.integer_key and column == table.number_column and (layout.autoincrement or is_identifier(column)):
                continue
            declared_type = layout.columns[column].declared_type
            has_other_role = is_flag(column, declared_type) or is_time(column, declared_type)
            if (name, column) not in known and column not in constrained and not has_other_role:
                yield name, column
