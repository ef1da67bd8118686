"""Decides which rows of a table with an integer key are the same row on this device and in the group.

A number alone does not identify a row: two devices give the same number to different rows, and SQLite gives the number
of a deleted row again. Rows that were inserted separately are different rows, even if their values are equal, unless a
unique constraint or the user says otherwise.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from contextlib import closing
from dataclasses import dataclass, field
from typing import Final

from anvil.personaldb.engine.declarations import format_flag
from anvil.personaldb.engine.errors import DeclarationNeededError
from anvil.personaldb.engine.merging.merge_context import MergeContext
from anvil.personaldb.engine.merging.resurrected_rows import most_similar
from anvil.personaldb.engine.merging.unique_conflicts import UniqueProbe
from anvil.personaldb.engine.schema_changes.column_names import is_identifier, is_timestamp
from anvil.personaldb.format.values import Row, quote_identifier, select_rows

_MANY_ROWS: Final = 100
"""The number of equal rows, with no different one among them, that suggests a copied file or a repeated import."""
_MAX_GAP: Final = 1000
"""The gap above the preceding row number beyond which a new number was probably chosen by the program."""


@dataclass(frozen=True, slots=True)
class RowMatches:
    same: dict[int, int] = field(default_factory=dict)
    """The group's number for each new local row that the group has too."""
    displaced: dict[int, bool] = field(default_factory=dict)
    """The local rows whose number belongs to another row in the group. True marks a row that others have deleted."""


def identify_new_rows(context: MergeContext, name: str, pending: Collection[str]) -> RowMatches:
    """Compare the new rows of both sides. `pending` are the tables that have not been renumbered yet.

    Raise `DeclarationNeededError` if equal rows may well be one row.
    """
    history, table, result = context.history, context.tables[name], RowMatches()
    theirs = {key: one.new for (key,), one in context.incoming[name].items() if one.new and one.operation == "INSERT"}
    used = {key for table_name, (key,) in history.inserted if table_name == name and context.layout[name].autoincrement}
    if not (theirs or used) or not (mine := _new_rows(context, name)):
        return result
    matcher = _RowMatcher(context, name, pending, result.same)
    is_declared = name in context.declarations.same_rows
    unmatched, equal = dict(theirs), []
    with closing(UniqueProbe(context.layout[name], theirs)) as probe:
        for number, row in mine.items():
            is_resurrected, other = (name, (number,)) in history.brought_back, unmatched.get(number)
            if is_resurrected and other is not None:
                is_returned = (name, (number,)) in history.returned and most_similar(table, (row,), {(number,): other})
                if row == other or is_returned:
                    del unmatched[number]
                    continue
            comparable = matcher.comparable(row)
            duplicate = probe.conflicting_number(comparable)
            is_equal = other is not None and matcher.is_equal(comparable, other)
            if (
                duplicate is None
                and is_declared
                and other is not None
                and (is_equal or _is_natural_key(context, name, number))
            ):
                duplicate = number
            if (
                duplicate is not None
                and duplicate in unmatched
                and (is_declared or matcher.is_equal(comparable, unmatched[duplicate]))
            ):
                result.same[number] = duplicate
                del unmatched[duplicate]
            elif number in theirs or (number in used and not is_resurrected):
                result.displaced[number] = is_resurrected
                equal += [number] * is_equal
    if name not in context.declarations.distinct_rows:
        if equal:
            _require_distinct(context, name, equal, len(result.displaced))
        if not is_declared:
            _require_row_numbers(context, name, [number for number, is_old in result.displaced.items() if not is_old])
    return result


class _RowMatcher:
    """Compares a local row with a row of others, whose references may use other numbers."""

    def __init__(self, context: MergeContext, name: str, pending: Collection[str], same: Mapping[int, int]) -> None:
        self._context, self._name, self._same = context, name, same
        table = context.tables[name]
        self._open_references = {
            table.columns.index(referrer.column): parent
            for parent in pending
            for referrer in context.referrers(parent)
            if referrer.table == name
        }
        self._compared = [
            index
            for index, column in enumerate(table.columns)
            if index not in table.key and not is_timestamp(column) and (name, column) not in context.trigger_columns
        ]

    def comparable(self, row: Row) -> Row:
        """Return the row with the group's numbers in its references. A number that only this device has is negated."""
        values = list(row)
        for index, parent in self._open_references.items():
            number = row[index]
            if parent == self._name and number in self._same:
                values[index] = self._same[number]
            elif isinstance(number, int) and self._is_new(parent, (number,)):
                values[index] = ~number
        return tuple(values)

    def is_equal(self, row: Row, other: Row) -> bool:
        """Return whether two rows are equal, ignoring their numbers, timestamps and counters."""
        return all(row[index] == other[index] for index in self._compared)

    def _is_new(self, name: str, key: Row) -> bool:
        return self._context.base_row(name, key) is None and self._context.live_row(name, key) is not None


def _new_rows(context: MergeContext, name: str) -> dict[int, Row]:
    table = context.tables[name]
    number, rows = quote_identifier(table.number_column), quote_identifier(name)
    conditions = [f"NOT EXISTS (SELECT 1 FROM agreed.{rows} o WHERE o.{number} = r.{number})"]
    for parent in extended_tables(context, name):
        key = quote_identifier(context.tables[parent].number_column)
        conditions.append(f"NOT EXISTS (SELECT 1 FROM main.{quote_identifier(parent)} p WHERE p.{key} = r.{number})")
    source = f"FROM main.{rows} r WHERE {' AND '.join(conditions)} ORDER BY {number}"
    return {row[table.key[0]]: row for row in select_rows(context.database, table.columns, source)}


def extended_tables(context: MergeContext, name: str) -> Iterator[str]:
    """Yield the tables that this table's key refers to. Its rows have the identity of the rows that they extend."""
    for child, parent, columns in context.references:
        is_key = [source for source, _ in columns] == [context.tables[name].number_column]
        if child == name != parent and is_key and context.tables[parent].integer_key:
            yield parent


def _require_distinct(context: MergeContext, name: str, equal: list[int], collisions: int) -> None:
    if context.history.has_migrated:
        reason = "a migration may have inserted them on both devices"
    elif collisions == len(equal) >= _MANY_ROWS:
        reason = "they may come from a copy of the file or from the same import"
    elif _is_natural_key(context, name, equal[0]):
        reason = f"the program seems to choose the values of {context.tables[name].number_column} itself"
    else:
        return
    same, distinct = format_flag("--same-rows", name), format_flag("--distinct-rows", name)
    raise DeclarationNeededError(
        f"this device and others have added equal rows to {name} under the same numbers ({len(equal):,}, the first is "
        f"{equal[0]}), and {reason}. Nothing was sent. Sync with {same} to keep each row once, or with {distinct} to "
        "keep both",
        [[same, distinct]],
    )


def _require_row_numbers(context: MergeContext, name: str, displaced: list[int]) -> None:
    """Raise `DeclarationNeededError` if the keys of rows that would get other numbers look like data."""
    if (number := next((one for one in displaced if _is_natural_key(context, name, one)), None)) is None:
        return
    column = context.tables[name].number_column
    same, distinct = format_flag("--same-rows", name), format_flag("--distinct-rows", name)
    raise DeclarationNeededError(
        f"this device and others have added different rows to {name} with the {column} {number}, which the program "
        f"seems to choose itself. Nothing was sent. Sync with {same} to merge them, with {distinct} to give this "
        f"device's row another {column}, or with {format_flag('--reference', f'{name}.{column}=TABLE')} if that is the "
        "number of a row in another table",
        [[same, distinct]],
    )


def _is_natural_key(context: MergeContext, name: str, number: int) -> bool:
    """Return whether a key looks like data, such as a version or an ID from another system."""
    column = context.tables[name].number_column
    return not context.layout[name].autoincrement and (not is_identifier(column) or follows_gap(context, name, number))


def follows_gap(context: MergeContext, name: str, number: int) -> bool:
    """Return whether a number is so far above the preceding row's that SQLite has probably not chosen it."""
    column = context.tables[name].number_column
    query = (
        f"SELECT coalesce(max({quote_identifier(column)}), "
        f"0) FROM main.{quote_identifier(name)} WHERE {quote_identifier(column)} < ?"
    )
    return bool(number - context.database.execute(query, (number,)).get > _MAX_GAP)
