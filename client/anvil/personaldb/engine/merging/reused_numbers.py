"""Finds apparent edits that are really a deletion followed by a new row with the same number (integer primary key).

Without AUTOINCREMENT, SQLite reuses the highest number after its row is deleted. A rebuild of the table has the same
effect with it. If the two steps were synced separately, the history proves the reuse. Otherwise the values of a row
that had the highest number decide, or else the user.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import closing
from functools import cached_property
from typing import Final

from anvil.personaldb.engine.declarations import format_flag
from anvil.personaldb.engine.errors import DeclarationNeededError
from anvil.personaldb.engine.merging.merge_context import MergeContext
from anvil.personaldb.engine.merging.row_identity import extended_tables, follows_gap
from anvil.personaldb.engine.merging.row_references import referring_columns
from anvil.personaldb.engine.schema_changes.column_names import is_timestamp
from anvil.personaldb.format.sql_text import split_list, tokenize, unquoted
from anvil.personaldb.format.values import Row, quote_identifier

_MAX_COMMON_INTEGER: Final = 1000
"""The size up to which an integer may be a flag or a state, which a new row repeats by chance."""


def reused_numbers(context: MergeContext, name: str) -> Iterator[tuple[int, bool]]:
    """Yield each number whose row one side has replaced while the other has changed it or added a reference to it.

    The flag is true if the live file has the old row. Raise `DeclarationNeededError` if the files do not show whether
    such a row was replaced or edited.
    """
    if any(extended_tables(context, name)):
        return
    table = _TableReuses(context, name)
    keys = {key for key, change in context.incoming[name].items() if change.operation == "UPDATE"}
    if not context.layout[name].autoincrement or name in context.history.inherited:
        keys.update(_referred_to_by_others(context, name))
    else:
        keys = {key for key in keys if (name, key) in context.history.inserted}
    for key in sorted(keys):
        if (has_old_row := table.find_reuse(key)) is not None:
            yield key[0], has_old_row


class _TableReuses:
    def __init__(self, context: MergeContext, name: str) -> None:
        self._context, self._name, self._table = context, name, context.tables[name]
        self._is_autoincrement = context.layout[name].autoincrement
        source = context.history.inherited.get(name)
        self._columns = {
            index: column
            for index, column in enumerate(self._table.columns)
            if index not in self._table.key and (source is None or column in source.columns)
        }

    def find_reuse(self, key: Row) -> bool | None:
        """Return True if others have replaced the row, False if this device has, and None if that did not happen."""
        context, name = self._context, self._name
        base, local, remote = context.base_row(name, key), context.live_row(name, key), context.group_row(name, key)
        if base is None or local is None or remote is None or local == remote:
            return None
        is_proven = (name, key) in context.history.inserted
        may_reuse = not self._is_autoincrement or name in context.history.inherited
        suspects = [(False, local)] if may_reuse and local != base and self._was_last_here(key) else []
        is_needed = remote != base and (local != base or key in self._referred_to)
        if is_needed and (is_proven or self._was_last_for_others(key)):
            suspects.append((True, remote))
        for is_theirs, row in suspects:
            if (is_theirs and is_proven) or (not self._is_autoincrement and self._is_different_row(base, row)):
                return is_theirs
        for is_theirs, row in suspects:
            if self._may_be_different_row(key, base, row) and self._is_declared_replaced(key, is_theirs=is_theirs):
                return is_theirs
        return None

    def _is_different_row(self, base: Row, row: Row) -> bool:
        """Return whether `row` looks like a replacement of `base` rather than an edit.

        All non-NULL values outside the key must have changed, including at least two that are not timestamps. Few
        edits do that, and an extra row is better than a lost one.
        """
        indexes = [index for index in self._columns if base[index] is not None]
        if any(base[index] == row[index] for index in indexes):
            return False
        return sum(not is_timestamp(self._columns[index]) for index in indexes) > 1

    def _may_be_different_row(self, key: Row, base: Row, row: Row) -> bool:
        """Return whether the row has new content, and none of the values that only the old row had."""
        context, name = self._context, self._name
        has_new_content = any(
            base[index] != row[index]
            and not is_timestamp(column)
            and (name, column) not in context.trigger_columns
            and f"{name}.{column}" not in context.declarations.counters
            for index, column in self._columns.items()
        )
        if not has_new_content or self._has_checked_key or follows_gap(context, name, key[0]):
            return False
        return not any(base[index] == row[index] and key in keys for index, keys in self._distinctive.items())

    def _is_declared_replaced(self, key: Row, *, is_theirs: bool) -> bool:
        name, declarations = self._name, self._context.declarations
        if name in declarations.edited_rows or name in declarations.replaced_rows:
            return name in declarations.replaced_rows
        author, other = ("others have", "this device has") if is_theirs else ("this device has", "others have")
        edited, replaced = format_flag("--edited-rows", name), format_flag("--replaced-rows", name)
        raise DeclarationNeededError(
            f"{author} either edited row {key[0]} of {name} or deleted it and added a row that got its number, and "
            f"{other} changed or referred to it. Nothing was sent. Sync with {edited} to merge the changes into one "
            f"row, or with {replaced} to keep both rows",
            [[edited, replaced]],
        )

    def _was_last_here(self, key: Row) -> bool:
        """Return whether the row may have had the highest number in the live file, so that SQLite could reuse it."""
        return self._last_kept_here is None or key >= self._last_kept_here

    def _was_last_for_others(self, key: Row) -> bool:
        return self._last_kept_by_others is None or key >= self._last_kept_by_others

    @cached_property
    def _last_kept_here(self) -> Row | None:
        """The highest key whose row the live file has had all the time."""
        context, name = self._context, self._name
        received, brought_back = context.history.received(), context.history.brought_back
        return self._highest_key(
            lambda key: (
                (name, key) not in received
                and (name, key) not in brought_back
                and context.live_row(name, key) == context.base_row(name, key)
            )
        )

    @cached_property
    def _last_kept_by_others(self) -> Row | None:
        return self._highest_key(lambda key: key not in self._context.incoming[self._name])

    def _highest_key(self, is_wanted: Callable[[Row], bool]) -> Row | None:
        number = quote_identifier(self._table.number_column)
        query = f"SELECT {number} FROM agreed.{quote_identifier(self._name)} ORDER BY 1 DESC"
        with closing(self._context.database.execute(query)) as keys:
            return next(filter(is_wanted, keys), None)

    @cached_property
    def _referred_to(self) -> set[Row]:
        return set(_referred_to_here(self._context, self._name))

    @cached_property
    def _has_checked_key(self) -> bool:
        """Whether a constraint such as `CHECK (id = 1)` concerns only the key, so that the program chooses it."""
        tokens = [token.lower() for token in tokenize(self._context.layout[self._name].sql)]
        columns = {column.lower() for column in self._table.columns}
        checks = (split_list(tokens, index + 2)[0][0] for index, word in enumerate(tokens) if word == "check")
        return any(
            columns.intersection(map(unquoted, check)) == {self._table.number_column.lower()} and ">" not in check
            for check in checks
        )

    @cached_property
    def _distinctive(self) -> dict[int, set[Row]]:
        """For each column, the keys of the base rows whose value a new row is unlikely to repeat."""
        context, name, found = self._context, self._name, {}
        references = set(referring_columns(context.references))
        for index, column in self._columns.items():
            if (name, column) not in references:
                value, default = quote_identifier(column), context.layout[name].columns[column].default
                query = (
                    f"SELECT min({quote_identifier(self._table.number_column)}) FROM agreed.{quote_identifier(name)} "
                    f"WHERE {value} NOT IN ('', ?) AND (typeof({value}) != 'integer' OR {value} "
                    f"NOT BETWEEN -{_MAX_COMMON_INTEGER} AND {_MAX_COMMON_INTEGER}) "
                    f"GROUP BY {value} HAVING count(*) = 1"
                )
                found[index] = set(context.database.execute(query, (unquoted(default or ""),)))
        return found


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
