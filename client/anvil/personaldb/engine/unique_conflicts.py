"""Rows that two people have added for the same thing, as a user of the same name: a value that must be unique tells it.

The one of others stays. What refers to the one from here, which could not be added, shall refer to it. Must not know:
files, groups.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

import apsw

from anvil.personaldb.engine.implicit_references import named_references
from anvil.personaldb.format.schema import Table
from anvil.personaldb.format.tables import Reference, Tables, delete_row, find_row, keyed, references
from anvil.personaldb.format.values import Row, bound, equal, name_of, selected


def refer_to_others(
    database: apsw.Connection, tables: Tables, left_out: Sequence[tuple[str, Row]]
) -> Iterator[tuple[str, Row]]:
    """Rows that have become the same as ones of others by it, and are deleted."""
    declared = references(database, tables) if left_out else []
    found = [*declared, *named_references(tables, declared)]
    waiting = [(name, row, row) for name, row in left_out]
    while waiting:
        name, former, row = waiting.pop()
        key = tuple(former[place] for place in tables[name].key)
        twin = _twin(database, name, tables[name], row)
        if twin is None or find_row(database, "main", name, tables[name], key) is not None:
            continue
        for reference in found:
            if reference.parent == name:
                for child, changed in _refer(database, tables, reference, former, twin):
                    waiting.append((reference.child, child, changed))
                    yield reference.child, child


def _twin(database: apsw.Connection, name: str, table: Table, row: Row) -> Row | None:
    """The row that has the same values where they must be unique."""
    values = dict(zip(table.columns, row, strict=True))
    indexes = "SELECT name FROM pragma_index_list(?, 'main') WHERE \"unique\" AND NOT partial"
    for (index,) in list(database.execute(indexes, (name,))):
        columns = [column for (column,) in database.execute("SELECT name FROM pragma_index_info(?, 'main')", (index,))]
        if all(values.get(column) is not None for column in columns):
            unique = [values[column] for column in columns]
            source = f"FROM main.{name_of(name)} WHERE {equal(columns, unique)}"
            if found := selected(database, table.columns, source, unique):
                return found[0]
    return None


def _refer(
    database: apsw.Connection, tables: Tables, reference: Reference, former: Row, twin: Row
) -> Iterator[tuple[Row, Row]]:
    """Rows that are there already, before and after it."""
    parent, child = tables[reference.parent], tables[reference.child]
    places = [parent.columns.index(target) for _, target in reference.columns]
    sources = [source for source, _ in reference.columns]
    name, old = name_of(reference.child), [former[place] for place in places]
    new = dict(zip(sources, (twin[place] for place in places), strict=True))
    setting = equal(new, new.values(), ", ")
    for row in selected(database, child.columns, f"FROM main.{name} WHERE {equal(sources, old)}", old):
        key = tuple(row[place] for place in child.key)
        update = f"UPDATE OR ABORT main.{name} SET {setting} WHERE {keyed(child, key)}"
        try:
            database.execute(update, bound((*new.values(), *key)))
        except apsw.ConstraintError:
            delete_row(database, reference.child, child, key)
            yield row, tuple(new.get(column, value) for column, value in zip(child.columns, row, strict=True))
