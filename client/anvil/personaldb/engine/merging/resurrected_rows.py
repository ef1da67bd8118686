"""Tracks rows that one device has deleted and another brings back by changing or referring to them.

If the row's number (its integer primary key) has been reused, the row returns under a new one, and two devices may
choose different numbers. To avoid duplicates, changesets mark such rows with SQLite's flag for indirect changes, which
does not affect how they are applied.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from typing import Any

import apsw

from anvil.personaldb.format.changesets import concat_changesets
from anvil.personaldb.format.lineage import Lineage
from anvil.personaldb.format.schema import SqliteTable
from anvil.personaldb.format.values import Row, row_with_key, single_changeset

RowRef = tuple[str, Row]
"""The identity of a row: its table name and primary key."""


def flag_resurrected(changeset: bytes, brought_back: Collection[RowRef]) -> bytes:
    """Return the changeset with the indirect flag set on the insertions of these rows."""
    if not brought_back:
        return changeset
    found = []
    for change in apsw.Changeset.iter(changeset):
        single, flag = single_changeset(change)
        if change.op == "INSERT" and _row_ref(change) in brought_back:
            single = single[:flag] + b"\1" + single[flag + 1 :]
        found.append(single)
    return concat_changesets(found)


def resurrected_in(changesets: Iterable[bytes]) -> set[RowRef]:
    return {ref for change in _changes(changesets) if change.indirect and (ref := _row_ref(change))}


def inserted_in(changesets: Iterable[bytes]) -> set[RowRef]:
    """Return the numbered rows that are inserted as new rows, rather than brought back."""
    new = (change for change in _changes(changesets) if change.op == "INSERT" and not change.indirect)
    return {ref for change in new if (ref := _row_ref(change))}


def changed_in(changesets: Iterable[bytes]) -> set[RowRef]:
    """Return the rows with an integer key that the changesets affect."""
    return {ref for change in _changes(changesets) if (ref := _row_ref(change))}


def renamed_row_refs(refs: Iterable[RowRef], *lineages: Lineage) -> set[RowRef]:
    """Apply the table renames in `lineages` to (table, key) pairs. The last lineage that has a table takes priority."""
    names = {source.table: name for lineage in lineages for name, source in lineage.items()}
    return {(names.get(table, table), key) for table, key in refs}


def most_similar(
    table: SqliteTable, versions: Sequence[Row], others: Mapping[Row, Row], ignored: Collection[str] = ()
) -> Row | None:
    """Return the key of the row that shares most values, and at least one, with these versions of a row."""
    skipped = {*table.key, *map(table.columns.index, ignored)}

    def shared(key: Row) -> int:
        columns = enumerate(zip(others[key], *versions, strict=True))
        return sum(value is not None and value in known for place, (value, *known) in columns if place not in skipped)

    found = max(sorted(others), key=shared, default=None)
    return found if found is not None and shared(found) else None


def _changes(changesets: Iterable[bytes]) -> Iterator[Any]:
    for changeset in changesets:
        yield from apsw.Changeset.iter(changeset)


def _row_ref(change: Any) -> RowRef | None:
    """Return the table and key of a changed row, or None if the key is not a single integer."""
    row = row_with_key(change)
    key = tuple(row[index] for index in change.pk_columns)
    return (change.name, key) if len(key) == 1 and isinstance(key[0], int) else None
