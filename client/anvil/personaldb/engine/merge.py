"""Brings what others did into the live file, beside what was done here since the last sync.

Two people change different columns of a row: both changes stay. The same column: one of them wins, as `Policy` says.
Deleted by one and changed by the other: the row stays. New rows with the same number, also one that a deleted row had:
the one from here gets another.
Must not know: groups, files.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Final

import apsw

from anvil.personaldb.engine.conflicts import Conflict, Policy
from anvil.personaldb.engine.implicit_references import named_references, parents_first
from anvil.personaldb.engine.resurrected_rows import Place, most_alike
from anvil.personaldb.engine.unique_conflicts import refer_to_others
from anvil.personaldb.format.full_text_links import full_text_references
from anvil.personaldb.format.schema import Table
from anvil.personaldb.format.tables import (
    Change,
    Reference,
    Tables,
    apply,
    apply_agreed,
    changes_in,
    delete_row,
    difference,
    find_row,
    fits,
    merged,
    put_row,
    references,
)
from anvil.personaldb.format.values import Row, equal, is_identical, name_of, selected

_LEFT_OUT: Final = "it breaks a constraint together with rows of others: left out"


@dataclass(frozen=True, slots=True)
class Past:
    """What the two files do not tell."""

    brought_back: Collection[Place]
    """Rows from here that are not new, though the agreed file lacks them."""
    returned: Collection[Place]
    """Rows that others bring back with their changes."""
    received: Callable[[], Collection[Place]]
    """Rows that others have changed since the files were equal: a program here may have written before they came."""


def merge(database: apsw.Connection, tables: Tables, theirs: bytes, policy: Policy, past: Past) -> list[Conflict]:
    """`theirs`: a changeset on the agreed file. In a transaction of the caller's."""
    conflicts: list[Conflict] = []
    if not fits(database, tables, theirs):
        conflicts += _renumber(database, tables, theirs, past)
        mine = difference(database, tables)
        if mine:
            apply_agreed(database, tables, apsw.Changeset.invert(mine))
        apply_agreed(database, tables, theirs)
        for change in apply(database, tables, mine) if mine else ():
            conflicts += _settle(database, tables[change.table], change, policy)
        left_out = [(one.table, tuple(one.dropped.values())) for one in conflicts if one.what == _LEFT_OUT]
        for name, row in refer_to_others(database, tables, left_out):
            conflicts.append(_left_out(name, tables[name], row))
    conflicts += _bring_parents_back(database, tables)
    if past.returned:
        back = {(name, key): key for name, key in past.brought_back}
        back |= {(one.table, one.new_key or one.key): one.key for one in conflicts if one.brought_back}
        for (name, key), change in _unite(database, tables, theirs, back, past.returned):
            conflicts.append(Conflict(name, key, "others have brought it back too: it has their number now"))
            conflicts += _settle(database, tables[name], change, policy)
    return conflicts


def _unite(
    database: apsw.Connection,
    tables: Tables,
    theirs: bytes,
    brought_back: Mapping[Place, Row],
    returned: Collection[Place],
) -> Iterator[tuple[Place, Change]]:
    """Removes rows that were brought back here, and by others under another number. With each what it changes of
    theirs. `brought_back`: with the keys that they had before this merge."""
    operations = {(one.table, one.key(tables[one.table])): one.operation for one in changes_in(theirs)}
    declared = references(database, tables)
    named = named_references(tables, declared)
    named += full_text_references(database, tables, [*declared, *named])
    for name, table in tables.items():
        if not table.integer_key:
            continue
        coming = (key for of, key in returned if of == name and operations.get((name, key), "DELETE") != "DELETE")
        others = {key: row for key in coming if (row := find_row(database, "main", name, table, key))}
        for key in sorted(key for of, key in brought_back if of == name):
            row, before = (find_row(database, file, name, table, key) for file in ("main", "agreed"))
            is_agreed = operations.get((name, key), "INSERT" if before else "DELETE") != "DELETE"
            former = find_row(database, "agreed", name, table, brought_back[name, key])
            if row is None or is_agreed or (twin := most_alike(table, (row, former or row), others)) is None:
                continue
            other = others.pop(twin)
            delete_row(database, name, table, key)
            for update in (*_referring(tables, name, declared), *_referring(tables, name, named, only_new=True)):
                database.execute(update, (*twin, *key))
            mine = tuple(
                other[place] if place in table.key or (former and value == former[place]) else value
                for place, value in enumerate(row)
            )
            yield (name, key), Change(name, "INSERT", None, mine)


def _settle(database: apsw.Connection, table: Table, change: Change, policy: Policy) -> Iterator[Conflict]:
    """One change from here that did not fit."""
    name, key = change.table, change.key(table)
    row = find_row(database, "main", name, table, key)
    if change.operation == "DELETE":
        if row is not None:
            yield Conflict(name, key, "deleted here and changed by others: it stays")
        return
    assert change.new is not None, "only deletions have none"
    if row is None and change.operation == "UPDATE":
        former = find_row(database, "agreed", name, table, key)
        assert former is not None, "what was updated was there"
        row = merged(former, change.new)
        yield Conflict(name, key, "deleted by others and changed here: it stays", brought_back=True)
    elif row is None:
        row = change.new
    else:
        for place, (old, new) in enumerate(zip(change.old or row, change.new, strict=True)):
            if new is apsw.no_change or is_identical(new, row[place]):
                continue
            kept, dropped = new, row[place]
            if not is_identical(old, row[place]) or change.operation == "INSERT":
                if policy is Policy.THEIRS:
                    kept, dropped = dropped, kept
                yield Conflict(name, key, "changed here and by others", table.columns[place], kept, dropped)
            row = (*row[:place], kept, *row[place + 1 :])
    if not put_row(database, name, table, row):
        yield _left_out(name, table, row)


def _left_out(name: str, table: Table, row: Row) -> Conflict:
    key = tuple(row[place] for place in table.key)
    return Conflict(name, key, _LEFT_OUT, dropped=dict(zip(table.columns, row, strict=True)))


def _renumber(database: apsw.Connection, tables: Tables, theirs: bytes, past: Past) -> Iterator[Conflict]:
    """New rows from here whose numbers others gave to theirs."""
    found = changes_in(theirs)
    declared = references(database, tables)
    named = named_references(tables, declared)
    named += full_text_references(database, tables, [*declared, *named])
    for name in parents_first(tables, [*declared, *named]):
        table = tables[name]
        if not table.integer_key:
            continue
        of_table = {change.key(table): change for change in found if change.table == name}
        new = {key: change.new for key, change in of_table.items() if change.operation == "INSERT"}
        is_back = dict(_given_again(database, name, table, of_table, past))
        for key, row in new.items():
            here = find_row(database, "main", name, table, key)
            if here is None or here == row or find_row(database, "agreed", name, table, key) is not None:
                continue
            if (name, key) not in past.brought_back:
                is_back[key] = False
            elif (name, key) not in past.returned or most_alike(table, (here,), {key: row or ()}) is None:
                is_back[key] = True
        taken = list(is_back)
        for parent in _extended(tables, name, [*declared, *named]):
            taken = [key for key in taken if find_row(database, "main", parent, tables[parent], key) is None]
        if not taken:
            continue
        column = name_of(table.columns[table.key[0]])
        highest = [
            number
            for file in ("main", "agreed")  # the number of a row that was deleted here would make it an edit of that
            for (number,) in database.execute(f"SELECT coalesce(max({column}), 0) FROM {file}.{name_of(name)}")
        ]
        referring = [*_referring(tables, name, declared), *_referring(tables, name, named, only_new=True)]
        following = max([*highest, *(key[0] for key in new)]) + 1
        for number, (old,) in enumerate(taken, following):
            database.execute(f"UPDATE main.{name_of(name)} SET {column} = ? WHERE {column} = ?", (number, old))
            for update in referring:
                database.execute(update, (number, old))
            what = f"others have a row of this number too: the one from here is {number} now"
            yield Conflict(name, (old,), what, brought_back=is_back[old,], new_key=(number,))
        if list(database.execute("SELECT 1 FROM main.sqlite_schema WHERE name = 'sqlite_sequence'")):
            last = following + len(taken) - 1
            database.execute("UPDATE main.sqlite_sequence SET seq = max(seq, ?) WHERE name = ?", (last, name))


def _extended(tables: Tables, name: str, found: Sequence[Reference]) -> list[str]:
    """Tables whose rows these rows go on with, under the same number."""
    key = tables[name].columns[tables[name].key[0]]
    return [
        one.parent
        for one in found
        if one.child == name != one.parent
        and tables[one.parent].integer_key
        and [key] == [each for each, _ in one.columns]
    ]


def _referring(tables: Tables, parent: str, found: Sequence[Reference], *, only_new: bool = False) -> Iterator[str]:
    """Statements that give a row's new number to those that refer to it. `only_new`: not to agreed ones."""
    number = tables[parent].columns[tables[parent].key[0]].lower()
    for reference in found:
        child = tables[reference.child]
        for source, target in reference.columns:
            if reference.parent == parent and target.lower() == number:
                name, column = name_of(reference.child), name_of(source)
                update = f"UPDATE OR REPLACE main.{name} AS r SET {column} = ?1 WHERE {column} = ?2"
                if only_new:
                    same = " AND ".join(
                        f"o.{one} = r.{one}" for one in (name_of(child.columns[at]) for at in child.key)
                    )
                    update += f" AND NOT EXISTS (SELECT 1 FROM agreed.{name} o WHERE {same} AND o.{column} = ?2)"
                yield update


def _given_again(
    database: apsw.Connection, name: str, table: Table, theirs: Mapping[Row, Change], past: Past
) -> Iterator[tuple[Row, bool]]:
    """Numbers of rows that both sides seem to have changed, while one has deleted the row and made a new one: SQLite
    gives the highest number again, unless the table says AUTOINCREMENT. With each: whether the old row is here."""
    column, rows = name_of(table.columns[table.key[0]]), name_of(name)
    if _numbers_once(database, name):
        return
    for key, change in theirs.items():
        if change.operation != "UPDATE":
            continue
        agreed = find_row(database, "agreed", name, table, key)
        here = find_row(database, "main", name, table, key)
        if agreed is None or here is None or here == agreed:
            continue
        there = merged(agreed, change.new)
        if here == there:
            continue
        behind = f"SELECT {column} FROM agreed.{rows} WHERE {column} > ? ORDER BY {column}"
        if _is_another(agreed, here, table):
            # A higher row shows that it is an edit, but only one that was here all the time.
            late = {*past.received(), *past.brought_back}
            higher = (one for one in database.execute(behind, key) if (name, one) not in late)
            if not any(_is_kept(database, name, table, one) for one in higher):
                yield key, False
                continue
        if _is_another(agreed, there, table) and all(number in theirs for number in database.execute(behind, key)):
            yield key, True


def _numbers_once(database: apsw.Connection, name: str) -> bool:
    has_sequences = list(database.execute("SELECT 1 FROM main.sqlite_schema WHERE name = 'sqlite_sequence'"))
    return bool(has_sequences and list(database.execute("SELECT 1 FROM main.sqlite_sequence WHERE name = ?", (name,))))


def _is_kept(database: apsw.Connection, name: str, table: Table, key: Row) -> bool:
    return find_row(database, "main", name, table, key) == find_row(database, "agreed", name, table, key)


def _is_another(agreed: Row, row: Row, table: Table) -> bool:
    """Of two values or more none is left: few edits do that, and then a row too many is better than one lost."""
    values = [place for place, value in enumerate(agreed) if value is not None and place not in table.key]
    return len(values) > 1 and all(agreed[place] != row[place] for place in values)


def _bring_parents_back(database: apsw.Connection, tables: Tables) -> Iterator[Conflict]:
    """Rows that one has deleted and to which a row of another refers."""
    found = references(database, tables)
    restored = True
    while restored:
        restored = False
        for child, parent, columns in found:
            sources, targets = zip(*columns, strict=True)
            given = " AND ".join(f"c.{name_of(source)} IS NOT NULL" for source, _ in columns)
            fitting = " AND ".join(f"p.{name_of(target)} = c.{name_of(source)}" for source, target in columns)
            missing = (
                f"FROM main.{name_of(child)} c WHERE {given} "
                f"AND NOT EXISTS (SELECT 1 FROM main.{name_of(parent)} p WHERE {fitting}) "
                f"GROUP BY {', '.join(map(name_of, sources))}"
            )
            table = tables[parent]
            for values in selected(database, sources, missing):
                wanted = f"FROM agreed.{name_of(parent)} WHERE {equal(targets, values)}"
                for row in selected(database, table.columns, wanted, values):
                    if put_row(database, parent, table, row):
                        restored = True
                        key = tuple(row[place] for place in table.key)
                        what = f"deleted, but a row of {child} refers to it: it stays"
                        yield Conflict(parent, key, what, brought_back=True)
