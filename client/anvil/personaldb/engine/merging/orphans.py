"""Prevents a merge from leaving a reference to a missing row, or to an unrelated row from another device."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Iterator, Sequence

import apsw

from anvil.personaldb.engine.conflicts import MergeConflict, dropped_row
from anvil.personaldb.engine.merging.merge_context import MergeContext
from anvil.personaldb.engine.merging.resurrected_rows import RowRef
from anvil.personaldb.format.changesets import RowReference, delete_row, find_row, put_row
from anvil.personaldb.format.layout import SchemaLayout
from anvil.personaldb.format.schema import SqliteTable
from anvil.personaldb.format.values import Row, equality_sql, quote_identifier, select_rows


class ReferenceDetacher:
    """Removes the references to rows that a merge has discarded.

    `group_row(table, key)` returns the version of a row that the devices share, or None.
    """

    def __init__(
        self,
        database: apsw.Connection,
        layout: SchemaLayout,
        references: Collection[RowReference],
        group_row: Callable[[str, Row], Row | None],
    ) -> None:
        self._database, self._layout, self._references, self._group_row = database, layout, references, group_row

    def detach_children(self, conflicts: Iterable[MergeConflict]) -> list[MergeConflict]:
        """Detach the rows that refer to the rows that these conflicts have dropped, and then their own children."""
        result: list[MergeConflict] = []
        waiting = list(conflicts)
        while waiting:
            parent = waiting.pop()
            for reference in self._references:
                if reference.parent == parent.table and parent.key and isinstance(parent.dropped, dict):
                    found = [one for row in self._children(reference, parent) for one in self._detach(reference, row)]
                    result += found
                    waiting += found
        return result

    def _children(self, reference: RowReference, dropped: MergeConflict) -> Iterator[Row]:
        sources, targets = zip(*reference.columns, strict=True)
        child, parent = self._layout[reference.child].table, self._layout[reference.parent].table
        wanted = tuple(dropped.dropped[target] for target in targets)
        if _values(parent, find_row(self._database, "main", reference.parent, parent, dropped.key), targets) == wanted:
            return
        has_rival = bool(self._rows(reference.parent, targets, wanted))
        for row in self._rows(reference.child, sources, wanted):
            agreed = self._group_row(reference.child, child.key_of(row))
            if not has_rival or _values(child, agreed, sources) != _values(child, row, sources):
                yield row

    def _rows(self, name: str, columns: Sequence[str], values: Row) -> list[Row]:
        source = f"FROM main.{quote_identifier(name)} WHERE {equality_sql(columns, values)}"
        return select_rows(self._database, self._layout[name].columns, source, values)

    def _detach(self, reference: RowReference, row: Row) -> list[MergeConflict]:
        """Reset a row's dangling reference to its synced value, or else to NULL. If both fail, delete the row."""
        layout, sources = self._layout[reference.child], [source for source, _ in reference.columns]
        name, table, key = layout.name, layout.table, layout.table.key_of(row)
        what = f"it referred to a row of {reference.parent} that was left out"
        old, agreed = dict(zip(table.columns, row, strict=True)), _values(table, self._group_row(name, key), sources)
        nulls = {one: None for one in sources if not layout.columns[one].not_null and one not in layout.key}
        for replacement in (dict(zip(sources, agreed, strict=True)) if agreed else {}, nulls):
            new = old | replacement
            if new != old and put_row(self._database, name, table, tuple(new.values())):
                return [
                    MergeConflict(name, key, what, one, new[one], old[one]) for one in sources if new[one] != old[one]
                ]
        delete_row(self._database, name, table, key)
        return [dropped_row(name, table, row, f"{what}: left out too")]


def deleted_by_both(context: MergeContext) -> set[RowRef]:
    """Return the parent rows that both sides have deleted. Call it before the incoming changes are applied."""
    return {
        (name, key)
        for name in {reference.parent for reference in context.references}
        for key, change in context.incoming[name].items()
        if change.operation == "DELETE" and context.live_row(name, key) is None
    }


def repair_references(
    context: MergeContext, conflicts: Sequence[MergeConflict], gone: Collection[RowRef]
) -> list[MergeConflict]:
    """Detach the children of rows that were left out, and bring back deleted rows that the other side refers to.

    `gone` is the result of `deleted_by_both`.
    """
    detacher = ReferenceDetacher(context.database, context.layout, context.references, context.group_row)
    result, tried = detacher.detach_children(conflicts), set[RowRef]()
    while True:
        affected = {(one.table, one.new_key or one.key) for one in (*conflicts, *result)}
        found = []
        for reference in context.references:
            name, table = reference.parent, context.tables[reference.parent]
            for row in _needed_parents(context, reference, affected, gone):
                if (name, key := table.key_of(row)) in tried:
                    continue
                tried.add((name, key))
                what = f"deleted, but a row of {reference.child} refers to it"
                if context.live_row(name, key) is not None:
                    what = f"changed, but a row of {reference.child} refers to this former version"
                    found.append(dropped_row(name, table, row, what))
                elif put_row(context.database, name, table, row):
                    found.append(MergeConflict(name, key, f"{what}: it stays", brought_back=True))
                else:
                    found.append(dropped_row(name, table, row, f"{what}, and it breaks a constraint now: left out"))
        if not found:
            return result
        result += [*found, *detacher.detach_children(found)]


def _needed_parents(
    context: MergeContext, reference: RowReference, affected: Collection[RowRef], gone: Collection[RowRef]
) -> Iterator[Row]:
    """Yield the deleted parent rows to restore from the base copy, because rows still refer to them after the merge.

    Dangling references that the application itself left behind are ignored.
    """
    name, parents = reference.child, quote_identifier(reference.parent)
    child, parent = context.tables[name], context.tables[reference.parent]
    sources, targets = zip(*reference.columns, strict=True)
    matches = " AND ".join(
        f"p.{quote_identifier(target)} = c.{quote_identifier(source)}" for source, target in reference.columns
    )
    orphans = (
        f"FROM main.{quote_identifier(name)} c WHERE NOT EXISTS (SELECT 1 FROM main.{parents} p WHERE {matches}) "
        f"AND {' AND '.join(f'c.{quote_identifier(source)} IS NOT NULL' for source in sources)} "
        f"AND EXISTS (SELECT 1 FROM agreed.{parents} p WHERE {matches})"
    )
    for orphan in select_rows(context.database, child.columns, orphans):
        key, values = child.key_of(orphan), _values(child, orphan, sources)
        for row in select_rows(
            context.database, parent.columns, f"FROM agreed.{parents} WHERE {equality_sql(targets, values)}", values
        ):
            agreed = context.group_row(reference.parent, parent.key_of(row))
            is_local = _values(child, context.group_row(name, key), sources) != values
            if _values(parent, agreed, targets) == _values(parent, row, targets):  # The parent was deleted locally.
                is_needed = not is_local and (key in context.incoming[name] or (name, key) in affected)
            else:
                is_needed = is_local and (reference.parent, parent.key_of(row)) not in gone
            if is_needed:
                yield row


def _values(table: SqliteTable, row: Row | None, columns: Sequence[str]) -> Row:
    """Return some columns of a row, or an empty tuple if there is no row."""
    return () if row is None else tuple(row[table.columns.index(column)] for column in columns)
