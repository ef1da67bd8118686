"""What a changeset changes, and whether it fits the schema. Runs in a process of its own: this is C that parses
the bytes of clients."""

from __future__ import annotations

import json
from collections import Counter
from functools import partial
from typing import Any

import apsw

from anvil.personaldb.format.entries import PROJECTION, ROWS, Kind
from anvil.personaldb.format.full_text import virtual_tables
from anvil.personaldb.format.history import derive
from anvil.personaldb.format.row_names import MAX_NAME_BYTES, MAX_ROWS, Shared, row_name
from anvil.personaldb.format.schema import (
    NotShareable,
    make_schema,
    read_document,
    read_snapshot_schema,
    tables_of,
)
from anvil.personaldb.format.values import RawText, row_with_key, rows_of
from dataplane.forks.answers import serve
from dataplane.forks.forking import fork_for_each


def _answer(task: dict[str, Any], data: bytes) -> bytes:
    """`Y` and a document, or `N` and the reason."""
    try:
        if task["kind"] == PROJECTION:
            return b"Y" + _derive(data, task["parts"], task["wanted"], task["readers"])
        if task["kind"] == ROWS:
            return b"Y" + json.dumps(_rows(data, task["tables"]), ensure_ascii=False).encode()
        if task["kind"] == Kind.SCHEMA:
            found = _tables(data)
        elif task["kind"] == Kind.SNAPSHOT:
            found = _snapshot(data, task["tables"])
        else:
            found = _changes(data, task["tables"])
        return b"Y" + json.dumps(found).encode()
    except NotShareable as reason:
        return b"N" + str(reason).encode(errors="replace")


def _derive(data: bytes, parts: list[tuple[str, int]], wanted: dict[str, Any], readers: dict[str, Any]) -> bytes:
    """A file with some of what the parts of `data` make together."""
    entries, start = [], 0
    for kind, size in parts:
        entries.append((Kind(kind), data[start : start + size]))
        start += size
    shared = {name: Shared(frozenset(folders), frozenset(rows)) for name, (folders, rows) in readers.items()}
    return derive(entries, wanted, shared)


def _tables(data: bytes) -> dict[str, Any]:
    database = apsw.Connection(":memory:")
    make_schema(database, read_document(data))
    return _described(database)


def _snapshot(data: bytes, tables: dict[str, Any]) -> dict[str, Any]:
    database = apsw.Connection(":memory:")
    try:
        database.deserialize("main", data)
        if virtual_tables(database):  # before the check, which would read their indexes
            raise NotShareable("the snapshot has a virtual table, and may only have ordinary ones")
        if list(database.execute("PRAGMA quick_check(1)")) != [("ok",)]:
            raise NotShareable("the snapshot is damaged")
        found = _described(database)
    except apsw.Error as error:
        raise NotShareable(f"the snapshot is damaged: {error}") from error
    if found != tables:
        raise NotShareable("the snapshot has other tables than the group")
    read_snapshot_schema(database)
    return found


def _described(database: apsw.Connection) -> dict[str, Any]:
    return {name: [len(table.columns), sorted(table.key)] for name, table in tables_of(database).items()}


def _changes(data: bytes, tables: dict[str, Any]) -> dict[str, dict[str, int]]:
    """How many rows of each table it inserts, updates and deletes."""
    counts: dict[str, Counter[str]] = {}
    try:
        for change in apsw.Changeset.iter(data):
            if change.name not in tables:
                raise NotShareable(f"the changeset changes the table {change.name!r}, which the group does not have")
            if [change.column_count, sorted(change.pk_columns)] != tables[change.name]:
                raise NotShareable(f"the changeset has other columns for the table {change.name!r} than the group")
            if change.op == "UPDATE" and _sets_key(change):
                raise NotShareable(f"the changeset updates a primary key of {change.name!r}, which SQLite's never do")
            counts.setdefault(change.name, Counter())[change.op.lower()] += 1
    except (apsw.Error, UnicodeDecodeError) as error:
        raise NotShareable(f"the changeset is damaged: {error}") from error
    if not counts:
        raise NotShareable("the changeset changes nothing")
    return {name: dict(count) for name, count in counts.items()}


def _sets_key(change: Any) -> bool:
    """Then it could replace another row than the one that it names."""
    old, new = rows_of(change)
    assert old is not None and new is not None, "updates have both"
    return any(new[place] is not apsw.no_change and new[place] != old[place] for place in change.pk_columns)


def _rows(data: bytes, tables: list[str]) -> dict[str, str]:
    """Names of the rows that it changes in these tables, with the table of each; one more than `MAX_ROWS` at most."""
    found: dict[str, str] = {}
    try:
        for change in apsw.Changeset.iter(data):
            if change.name in tables:
                row = row_with_key(change)
                key = [row[place] for place in sorted(change.pk_columns)]
                name = row_name(change.name, key)
                if any(isinstance(value, RawText) for value in key):
                    raise NotShareable(f"the key of {name[:60]!r} is no UTF-8: it takes rights to the table")
                if len(name.encode()) > MAX_NAME_BYTES:
                    raise NotShareable(
                        f"the key of {name[:60]!r}... has over {MAX_NAME_BYTES} bytes: it takes rights to the table"
                    )
                found[name] = change.name
                if len(found) > MAX_ROWS:
                    break
    except (apsw.Error, UnicodeDecodeError) as error:
        raise NotShareable(f"the changeset is damaged: {error}") from error
    return found


if __name__ == "__main__":
    fork_for_each(partial(serve, answer=_answer))
