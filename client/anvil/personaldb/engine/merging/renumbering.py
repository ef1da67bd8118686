"""Reassigns the integer primary keys of local rows to agree with other devices, and updates references to them."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from itertools import count
from typing import Final

from anvil.personaldb.engine.conflicts import MergeConflict, dropped_row
from anvil.personaldb.engine.merging.merge_context import MergeContext, Referrer
from anvil.personaldb.engine.merging.reused_numbers import reused_numbers
from anvil.personaldb.engine.merging.row_identity import identify_new_rows
from anvil.personaldb.engine.merging.row_references import ReferenceBasis, parents_first
from anvil.personaldb.engine.merging.undeclared_references import require_declared_references
from anvil.personaldb.format.sequences import MAX_NUMBER, advance_sequences, read_sequences
from anvil.personaldb.format.values import quote_identifier, select_rows

_DERIVED_TABLES: Final = ("django_content_type", "auth_permission")
"""The tables that Django fills from its models on every device. Equal rows in them are not reported as conflicts."""
_MOVES: Final = "temp._anvil_moves"


def renumber(context: MergeContext, *, skipped: Collection[str]) -> list[MergeConflict]:
    """Reassign integer primary keys in the local file, so that each identifies the same row as in incoming changes.

    Tables in `skipped` are not renumbered. Return the conflicts to report, or raise `DeclarationNeededError`.
    """
    names = [
        name
        for name in parents_first(context.tables, context.references)
        if context.tables[name].integer_key and name not in skipped
    ]
    reused = {name: dict(reused_numbers(context, name)) for name in names}
    conflicts: list[MergeConflict] = []
    for index, name in enumerate(names):
        found = identify_new_rows(context, name, names[index:])
        displaced = reused[name] | found.displaced
        # Rows may swap numbers, so those that get a number of the group pass through a free one.
        leaving = [*displaced, *(old for old, new in found.same.items() if old != new)]
        moves = _move(context, name, dict(zip(leaving, _free_numbers(context, name), strict=False)), conflicts)
        _move(context, name, {moves[old]: new for old, new in found.same.items() if old in moves}, conflicts)
        for old in filter(moves.__contains__, displaced):
            what = f"another device used this number too, so this device's row is now {moves[old]}"
            conflicts.append(MergeConflict(name, (old,), what, brought_back=displaced[old], new_key=(moves[old],)))
        if moves and context.layout[name].autoincrement:
            advance_sequences(context.database, {name: max(moves.values())})
        for old, new in () if name in _DERIVED_TABLES else found.same.items():
            what = f"others have added the same row: it is kept once, as {new}, with the references to both"
            conflicts.append(MergeConflict(name, (old,), what, new_key=(new,)))
    require_declared_references(context, conflicts)
    return conflicts


def redirect_references(
    context: MergeContext, name: str, moves: Mapping[int, int], followed: Collection[Referrer] = ()
) -> Iterator[MergeConflict]:
    """Replace old numbers of a table by new ones wherever rows refer to them. No number may be both old and new."""
    for referrer in context.referrers(name):
        if referrer in followed:
            continue
        child, table, column = (
            quote_identifier(referrer.table),
            context.tables[referrer.table],
            quote_identifier(referrer.column),
        )
        condition = f"r.{column} IN (SELECT old FROM {_MOVES})"
        if referrer.basis is not ReferenceBasis.FOREIGN_KEY:
            condition += f" AND {context.unsent_condition(referrer.table, referrer.column)}"
        _update(context, referrer.table, referrer.column, moves, condition)
        if rejected := select_rows(context.database, table.columns, f"FROM main.{child} r WHERE {condition}"):
            context.database.execute(f"DELETE FROM main.{child} AS r WHERE {condition}")
            what = f"it breaks a constraint with the new number of its row of {name}: left out"
            yield from (dropped_row(referrer.table, table, row, what) for row in rejected)
        if context.layout[referrer.table].key == (referrer.column,):
            yield from redirect_references(context, referrer.table, moves, {*followed, referrer})


def _move(context: MergeContext, name: str, moves: dict[int, int], conflicts: list[MergeConflict]) -> dict[int, int]:
    """Renumber rows and the references to them, and return the moves that succeeded.

    A constraint such as `CHECK (id = 1)` prevents a move, and makes the number the row's identity.
    """
    if moves:
        column = context.tables[name].number_column
        _update(context, name, column, moves, f"r.{quote_identifier(column)} IN (SELECT old FROM {_MOVES})")
        moves = {old: new for old, new in moves.items() if context.live_row(name, (old,)) is None}
        conflicts += redirect_references(context, name, moves)
    return moves


def _update(context: MergeContext, name: str, column: str, moves: Mapping[int, int], condition: str) -> None:
    _load(context, moves)
    context.database.execute(
        f"UPDATE OR IGNORE main.{quote_identifier(name)} AS r "
        f"SET {quote_identifier(column)} = (SELECT m.new FROM {_MOVES} m WHERE m.old = "
        f"r.{quote_identifier(column)}) WHERE {condition}"
    )


def _load(context: MergeContext, moves: Mapping[int, int]) -> None:
    context.database.execute(
        f"CREATE TABLE IF NOT EXISTS {_MOVES} (old INTEGER PRIMARY KEY, new); DELETE FROM {_MOVES}"
    )
    context.database.executemany(f"INSERT INTO {_MOVES} VALUES (?, ?)", list(moves.items()))


def _free_numbers(context: MergeContext, name: str) -> Iterator[int]:
    """Yield numbers that neither side uses. Reusing a locally deleted number would turn a new row into an edit."""
    database, column = context.database, quote_identifier(context.tables[name].number_column)
    used = [key for (key,) in context.incoming[name]] + [
        key for table_name, (key,) in context.history.inserted if table_name == name
    ]
    for file in ("main", "agreed"):
        used.append(database.execute(f"SELECT max({column}) FROM {file}.{quote_identifier(name)}").get)
        used.append(read_sequences(database, file).get(name, 0))
    yield from range(max(number for number in used if isinstance(number, int)) + 1, MAX_NUMBER + 1)
    for number in count(1):
        if not any(find(name, (number,)) for find in (context.live_row, context.base_row, context.group_row)):
            yield number
