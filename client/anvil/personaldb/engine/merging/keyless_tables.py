"""Merges a table without a primary key by its values if its rowids have changed, as they do in a VACUUM.

The local changes are taken out of the database before the merge, and applied again to the merged rows afterwards.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator

from anvil.personaldb.engine.conflicts import MergeConflict, dropped_row
from anvil.personaldb.engine.merging.merge_context import MergeContext
from anvil.personaldb.format.changesets import delete_row, put_row
from anvil.personaldb.format.layout import same_row
from anvil.personaldb.format.schema import ROW_NUMBER
from anvil.personaldb.format.values import Row, quote_identifier, select_rows


class KeylessTable:
    def __init__(self, context: MergeContext, name: str) -> None:
        self._context, self._name, self._table = context, name, context.tables[name]
        self._their_old = _values(context.base_row(name, key) for key in context.incoming[name])
        self._their_new = _values(context.group_row(name, key) for key in context.incoming[name])
        self._removed, self._added = Counter[Row](), Counter[Row]()

    def is_renumbered(self) -> bool:
        """Return whether the table has local changes, and either side has moved a row to another number."""
        old, new = map(_values, self._local_changes())
        return bool((old or new) and (old & new or self._their_old & self._their_new))

    def revert(self) -> None:
        """Remember the local changes, and give the table the rows of the base copy."""
        old, new = self._local_changes()
        self._removed, self._added = _values(old) - _values(new), _values(new) - _values(old)
        for row in new:
            delete_row(self._context.database, self._name, self._table, row[:1])
        for row in old:
            put_row(self._context.database, self._name, self._table, row)

    def reapply(self) -> Iterator[MergeConflict]:
        """Repeat the local changes. An edit counts as the deletion of one row and the insertion of another."""
        database, name, table = self._context.database, self._name, self._table
        removed_by_both = self._removed & (self._their_old - self._their_new)
        removing, last = self._removed - removed_by_both, 0
        for row in select_rows(database, table.columns, f"FROM main.{quote_identifier(name)}"):
            last = max(last, row[0])
            if removing[row[1:]]:
                removing[row[1:]] -= 1
                delete_row(database, name, table, row[:1])
        for number, values in enumerate(self._added.elements(), last + 1):
            if not put_row(database, name, table, (number, *values)):
                yield dropped_row(name, table, (number, *values), "it breaks a constraint after the merge: left out")
        for values in removed_by_both if self._added or self._their_new - self._their_old else ():
            what = "both sides changed or deleted this row, which has no primary key: every new version of it stays"
            yield MergeConflict(name, (), what, dropped=dict(zip(table.columns[1:], values, strict=True)))

    def _local_changes(self) -> tuple[list[Row], list[Row]]:
        """Return the rows that only the base copy has, and those that only the live file has."""
        rows, same = quote_identifier(self._name), same_row(self._context.layout[self._name], "o", "r")
        sources = (
            f"FROM {file}.{rows} r WHERE NOT EXISTS (SELECT 1 FROM {other}.{rows} o WHERE {same})"
            for file, other in (("agreed", "main"), ("main", "agreed"))
        )
        old, new = (select_rows(self._context.database, self._table.columns, source) for source in sources)
        return old, new


def renumbered_tables(context: MergeContext) -> dict[str, KeylessTable]:
    """Return the tables without a primary key that must be merged by value, because their rowids have changed.

    Tables whose rowids other rows refer to are excluded, because the application must keep those stable.
    """
    tables = {
        name: KeylessTable(context, name)
        for name, table in context.tables.items()
        if table.number_column == ROW_NUMBER and context.incoming[name] and not context.referrers(name)
    }
    return {name: table for name, table in tables.items() if table.is_renumbered()}


def _values(rows: Iterable[Row | None]) -> Counter[Row]:
    return Counter(row[1:] for row in rows if row is not None)
