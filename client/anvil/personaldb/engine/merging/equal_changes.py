"""Stops a merge in which both sides have changed a number in the same way, unless its meaning is known.

Files show values and not statements, so two decrements of 10 look like two assignments of 9.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Any

from anvil.personaldb.engine.declarations import format_flag
from anvil.personaldb.engine.errors import DeclarationNeededError
from anvil.personaldb.engine.merging.merge_context import MergeContext
from anvil.personaldb.engine.merging.row_references import referring_columns
from anvil.personaldb.engine.schema_changes.column_names import is_flag, is_time
from anvil.personaldb.engine.schema_changes.frameworks import MIGRATION_TABLES
from anvil.personaldb.format.changesets import RowChange


def require_declared_counters(context: MergeContext, rejected: Sequence[RowChange], counted: frozenset[str]) -> None:
    """Raise `DeclarationNeededError` if one of these local changes repeats a change of a number that may be a counter.

    The live file must already have the changes of others. `counted` are the tables whose triggers have fired for
    different changes on the two sides.
    """
    known = {*context.declarations.counters, *context.declarations.same_values}
    known |= {f"{name}.{column}" for name, column in referring_columns(context.references)}
    repeated = {
        one.table for one in rejected if one == context.incoming[one.table].get(one.key(context.tables[one.table]))
    }
    known |= {
        f"{name}.{column}"
        for (name, column), trigger in context.trigger_columns.items()
        if trigger.sources & (counted | repeated)
    }
    lines, choices = [], []
    for change in rejected:
        for column, old, new in _equal_changes(context, change):
            if (name := f"{change.table}.{column}") not in known:
                known.add(name)
                choices.append([format_flag("--counter", name), format_flag("--same-value", name)])
                key = "/".join(map(str, change.key(context.tables[change.table])))
                lines.append(
                    f"  {name} went from {old} to {new} in row {key}: {choices[-1][0]} gives {2 * new - old}, "
                    f"{choices[-1][1]} gives {new}"
                )
    if lines:
        raise DeclarationNeededError(
            "this device and others have changed a number in the same way, which may be two changes or one. Nothing "
            "was sent. Sync with one flag from each line:\n" + "\n".join(lines),
            choices,
        )


def _equal_changes(context: MergeContext, change: RowChange) -> Iterator[tuple[str, Any, Any]]:
    """Yield the column, the old value and the new value of each number that the live file already has as changed."""
    name, table = change.table, context.tables[change.table]
    if change.old is None or change.new is None or name in MIGRATION_TABLES:
        return
    if (row := context.live_row(name, change.key(table))) is None:
        return
    for column, old, mine, theirs in zip(table.columns, change.old, change.new, row, strict=True):
        if isinstance(old, int | float) and isinstance(mine, int | float) and old != mine == theirs:
            declared_type = context.layout[name].columns[column].declared_type
            if not is_time(column, declared_type) and not (is_flag(column, declared_type) and {old, mine} == {0, 1}):
                yield column, old, mine
