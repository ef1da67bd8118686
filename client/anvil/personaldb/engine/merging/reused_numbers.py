"""Finds apparent edits that are really a deletion followed by a new row with the same number (integer primary key).

Without AUTOINCREMENT, SQLite reuses the highest number after its row is deleted. If the two steps were synced
separately, the history proves the reuse. Otherwise a row counts as replaced if it had the highest number and all of its
values changed.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator

from anvil.personaldb.engine.conflicts import MergeConflict, dropped_row
from anvil.personaldb.engine.merging.merge_context import MergeContext
from anvil.personaldb.engine.merging.row_identity import extended_tables
from anvil.personaldb.engine.schema_changes.column_names import is_timestamp
from anvil.personaldb.format.values import Row, quote_identifier


def reused_numbers(context: MergeContext, name: str) -> Iterator[tuple[int, bool]]:
    """Yield each number whose row one side has replaced while the other has changed it or added a reference to it.

    The flag is true if the live file has the old row.
    """
    return _replaced_rows(context, name, reuses=not context.layout[name].autoincrement)


def possible_reuses(context: MergeContext, name: str, known: Collection[int]) -> Iterator[MergeConflict]:
    """List the rows that look replaced despite AUTOINCREMENT, whose counter a rebuild of the table resets.

    An edit is more likely in such a table, so the rows are merged as edited.
    """
    if context.layout[name].autoincrement and name in context.history.inherited:
        what = (
            "all its values changed together with a migration, which was merged as an edit. If it was replaced by a "
            "new row instead, check the changes and references that other devices made to the former row"
        )
        for number, _ in _replaced_rows(context, name, reuses=True):
            if number not in known and (former := context.base_row(name, (number,))):
                yield dropped_row(name, context.tables[name], former, what)


def _replaced_rows(context: MergeContext, name: str, *, reuses: bool) -> Iterator[tuple[int, bool]]:
    incoming = context.incoming[name]
    if any(extended_tables(context, name)):
        return
    keys = {key for key, change in incoming.items() if change.operation == "UPDATE"}
    if reuses:
        keys.update(_referred_to_by_others(context, name))
    else:
        keys = {key for key in keys if (name, key) in context.history.inserted}
    referred_to: set[Row] | None = None
    for key in sorted(keys):
        base, local, remote = context.base_row(name, key), context.live_row(name, key), context.group_row(name, key)
        if base is None or local is None or remote is None or local == remote:
            continue
        if reuses and _is_different_row(context, name, base, local) and _was_last_here(context, name, key):
            yield key[0], False
        elif (is_proven := (name, key) in context.history.inserted) or _is_different_row(context, name, base, remote):
            if referred_to is None:
                referred_to = set(_referred_to_here(context, name))
            is_needed = local != base or key in referred_to
            if is_needed and (is_proven or all(one in incoming for one in _higher_keys(context, name, key))):
                yield key[0], True


def _is_different_row(context: MergeContext, name: str, base: Row, row: Row) -> bool:
    """Return whether `row` looks like a replacement of `base` rather than an edit.

    All non-NULL values outside the key must have changed, including at least two that are not timestamps. Few edits do
    that, and an extra row is better than a lost one.
    """
    table = context.tables[name]
    indexes = [index for index, value in enumerate(base) if value is not None and index not in table.key]
    if (source := context.history.inherited.get(name)) is not None:
        indexes = [index for index in indexes if table.columns[index] in source.columns]
    if any(base[index] == row[index] for index in indexes):
        return False
    return sum(not is_timestamp(table.columns[index]) for index in indexes) > 1


def _was_last_here(context: MergeContext, name: str, key: Row) -> bool:
    """Return whether the row may have had the highest number in the live file, so that SQLite could reuse it.

    A higher row proves an edit, but only if the live file had that row all the time.
    """
    received, brought_back = context.history.received(), context.history.brought_back
    return not any(
        context.live_row(name, one) == context.base_row(name, one)
        for one in _higher_keys(context, name, key)
        if (name, one) not in received and (name, one) not in brought_back
    )


def _higher_keys(context: MergeContext, name: str, key: Row) -> Iterator[Row]:
    number = quote_identifier(context.tables[name].number_column)
    return context.database.execute(f"SELECT {number} FROM agreed.{quote_identifier(name)} WHERE {number} > ?", key)


def _referred_to_by_others(context: MergeContext, name: str) -> Iterator[Row]:
    for child, column, _ in context.referrers(name):
        index = context.tables[child].columns.index(column)
        for change in context.incoming[child].values():
            if change.new is not None and isinstance(change.new[index], int):
                yield (change.new[index],)


def _referred_to_here(context: MergeContext, name: str) -> Iterator[Row]:
    for child, source, _ in context.referrers(name):
        column, is_unsent = quote_identifier(source), context.unsent_condition(child, source)
        yield from context.database.execute(
            f"SELECT {column} FROM main.{quote_identifier(child)} r WHERE typeof({column}) = 'integer' AND {is_unsent}"
        )
