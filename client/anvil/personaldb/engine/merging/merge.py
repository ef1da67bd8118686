"""Merges the changes of other devices into the local database (the live file) when it has unsent changes.

Changes to different columns of a row both stay. For the same column, the `ConflictPolicy` decides. A row that one side
has deleted and the other has changed stays. Every value that the merge drops is returned in a `MergeConflict`.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

import apsw

from anvil.personaldb.engine.conflicts import ConflictPolicy, MergeConflict, dropped_row
from anvil.personaldb.engine.merging.equal_changes import require_declared_counters
from anvil.personaldb.engine.merging.keyless_tables import renumbered_tables
from anvil.personaldb.engine.merging.merge_context import MergeContext
from anvil.personaldb.engine.merging.orphans import deleted_by_both, repair_references
from anvil.personaldb.engine.merging.renumbering import redirect_references, renumber
from anvil.personaldb.engine.merging.resurrected_rows import RowRef, most_similar
from anvil.personaldb.engine.merging.row_references import referring_columns
from anvil.personaldb.engine.merging.undeclared_references import require_declared_references
from anvil.personaldb.format.changesets import (
    RowChange,
    apply,
    apply_accepted,
    apply_update,
    compute_changeset,
    delete_row,
    put_row,
    try_apply,
)
from anvil.personaldb.format.sequences import MAX_NUMBER
from anvil.personaldb.format.values import Row, is_identical


def merge(context: MergeContext) -> list[MergeConflict]:
    """Apply the incoming changes in the caller's transaction. Raise `DeclarationNeededError`."""
    database, tables = context.database, context.tables
    gone = deleted_by_both(context)
    keyless = renumbered_tables(context)
    conflicts = renumber(context, skipped=keyless)
    for table in keyless.values():
        table.revert()
    if not try_apply(database, tables, context.changeset):
        mine = compute_changeset(database, tables)
        if mine:
            apply_accepted(database, tables, apsw.Changeset.invert(mine))
        for name, row in apply_accepted(database, tables, context.changeset):
            conflicts.append(
                dropped_row(name, tables[name], row, "others sent it, but it breaks a constraint: left out")
            )
        rejected = apply(database, tables, mine) if mine else []
        counted = _independently_changed(context, mine, rejected).union(keyless)
        require_declared_counters(context, rejected, counted)
        for change in rejected:
            conflicts += _resolve_change(context, change, counted)
    for table in keyless.values():
        conflicts += table.reapply()
    conflicts += repair_references(context, conflicts, gone)
    if context.history.returned:
        resurrected = {(name, key): key for name, key in context.history.brought_back}
        resurrected |= {(one.table, one.new_key or one.key): one.key for one in conflicts if one.brought_back}
        merged = list(_merge_resurrected(context, resurrected))
        require_declared_references(context, merged)
        conflicts += merged
    return conflicts


def _independently_changed(context: MergeContext, mine: bytes, rejected: Sequence[RowChange]) -> frozenset[str]:
    """Return the tables that both sides have changed, unless all local changes only repeat those of others."""
    if not context.trigger_columns:
        return frozenset()
    counts = Counter(change.name for change in apsw.Changeset.iter(mine))
    counts -= Counter(
        one.table for one in rejected if one == context.incoming[one.table].get(one.key(context.tables[one.table]))
    )
    return frozenset(name for name in counts if context.incoming[name])


def _merge_resurrected(context: MergeContext, brought_back: Mapping[RowRef, Row]) -> Iterator[MergeConflict]:
    """Merge the duplicates that arise when this device and another restore a deleted row under different keys.

    The other device's key is kept. `brought_back` maps each locally restored row to its key before this merge.
    """
    for name, table in context.tables.items():
        if not table.integer_key:
            continue
        references = {column for table_name, column in referring_columns(context.references) if table_name == name}
        coming = (
            key for table_name, key in context.history.returned if table_name == name and key in context.incoming[name]
        )
        others = {key: row for key in coming if context.group_row(name, key) and (row := context.live_row(name, key))}
        for key in sorted(key for table_name, key in brought_back if table_name == name):
            row, former = context.live_row(name, key), context.base_row(name, brought_back[name, key])
            if row is None or context.group_row(name, key) is not None:
                continue
            is_displaced = key != brought_back[name, key] or (name, key) in context.history.displaced
            was_reused = is_displaced or (name, key) in context.history.inserted
            candidates = {one: others[one] for one in others if was_reused or _may_be_renumbered(context, name, one)}
            if (duplicate := most_similar(table, (row, former or row), candidates, ignored=references)) is None:
                continue
            other = others.pop(duplicate)
            delete_row(context.database, name, table, key)
            yield MergeConflict(
                name, key, "others have brought it back too: it has their number now", new_key=duplicate
            )
            yield from redirect_references(context, name, {key[0]: duplicate[0]})
            mine = tuple(
                other[index] if index in table.key or (former and value == former[index]) else value
                for index, value in enumerate(row)
            )
            yield from _resolve_change(context, RowChange(name, "INSERT", None, mine), None)


def _may_be_renumbered(context: MergeContext, name: str, key: Row) -> bool:
    """Return whether a deleted row that another device restored may have had a different integer key before.

    The history may show the reuse of its old key only as an edit.
    """
    if context.layout[name].autoincrement or context.base_row(name, key) is not None:
        return False
    return (name, key) not in context.history.inserted and (name, key) not in context.history.received()


def _resolve_change(
    context: MergeContext, change: RowChange, counted: frozenset[str] | None
) -> Iterator[MergeConflict]:
    """Resolve a local change that does not apply after those of others.

    `counted` are the tables whose triggers have fired for different changes on the two sides. It is None if both
    sides have restored the same row, whose counters must not be added.
    """
    name, table = change.table, context.tables[change.table]
    key = change.key(table)
    row = context.live_row(name, key)
    if change.new is None:
        if row is not None:
            yield MergeConflict(name, key, "deleted here and changed by others: it stays")
        return
    if row is None and change.operation == "UPDATE":
        former = context.base_row(name, key)
        assert former is not None, "an updated row is in the base copy"
        row = apply_update(former, change.new)
        yield MergeConflict(name, key, "deleted by others and changed here: it stays", brought_back=True)
    elif row is None:
        row = change.new
    else:
        values = list(apply_update(row, change.new))
        for index, mine in enumerate(change.new):
            if mine is apsw.no_change or (change.old and is_identical(change.old[index], row[index])):
                continue
            versions = (change.old[index] if change.old else None, mine, row[index])
            if conflict := _resolve_value(context, (name, key), table.columns[index], versions, counted):
                values[index] = conflict.kept
                yield conflict
        row = tuple(values)
    if not put_row(context.database, name, table, row):
        outcome = "left out" if context.live_row(name, key) is None else "the row stays, and this version is left out"
        yield dropped_row(
            name, table, row, f"it breaks a UNIQUE or CHECK constraint after the changes of others: {outcome}"
        )


def _resolve_value(
    context: MergeContext, row_ref: RowRef, column: str, versions: tuple[Any, Any, Any], counted: frozenset[str] | None
) -> MergeConflict | None:
    """Resolve a column that both sides changed. `versions` holds its base, local and incoming values.

    Return a conflict with the value to keep, or None if both sides made the same change.
    """
    base, mine, theirs = versions
    is_key = column in context.layout[row_ref[0]].key  # Keys that a collation makes equal keep the first spelling.
    kept, dropped = (theirs, mine) if is_key or context.policy is ConflictPolicy.THEIRS else (mine, theirs)
    trigger = context.trigger_columns.get((row_ref[0], column))
    is_declared = counted is not None and f"{row_ref[0]}.{column}" in context.declarations.counters
    is_triggered = trigger is not None and not trigger.sources.isdisjoint(counted or ())
    is_counter = is_declared or (trigger is not None and is_triggered and trigger.is_counter)
    is_numeric = all(isinstance(value, int | float) for value in (base or 0, mine, theirs))
    if is_counter and is_numeric and abs(total := theirs + mine - (base or 0)) <= MAX_NUMBER:
        who = "triggers counted" if is_triggered else "it was counted"
        what = f"{who} from {base or 0} to {mine} here and to {theirs} for others, so the sum replaces both"
        return MergeConflict(*row_ref, what, column, total, mine)
    if is_triggered:
        what = "triggers computed it here and for others from different rows: check it"
        return MergeConflict(*row_ref, what, column, kept, dropped)
    if is_identical(mine, theirs) and not (is_declared and is_numeric):
        return None
    return MergeConflict(*row_ref, "changed here and by others", column, kept, dropped)
