"""Decodes PersonalDB payloads, and validates them against the group's schema.

It runs in a separate process, because SQLite's C code parses bytes that clients have sent.
"""

from __future__ import annotations

import json
from collections import Counter
from collections.abc import Iterator
from functools import partial
from typing import Any

import apsw

from anvil.personaldb.format.conversion import make_derived
from anvil.personaldb.format.entries import PROJECTION, ROWS, TRIAL, WHOLE_FILE, EntryKind, object_name, sha256
from anvil.personaldb.format.full_text import virtual_tables
from anvil.personaldb.format.history import build_projection, replay
from anvil.personaldb.format.migration import read_migration
from anvil.personaldb.format.row_names import MAX_NAME_BYTES, MAX_ROWS, SharedRows, row_name
from anvil.personaldb.format.schema import (
    NotShareable,
    tables_of,
)
from anvil.personaldb.format.values import RawText, row_with_key, rows_of
from dataplane.personaldb.validation import check_migration, check_snapshot, check_snapshot_file, create_database
from dataplane.runtime.sandbox.fork_loop import run_fork_server
from dataplane.runtime.sandbox.task_protocol import serve

Parts = list[tuple[str, int, str]]
"""The kind, size and hash of the payloads that follow each other in a task's data."""


class _DamagedHistoryError(NotShareable):
    """The object that stores the payload of an accepted entry no longer has the content that was signed."""


def _run_task(task: dict[str, Any], data: bytes) -> bytes:
    """Run a task. Return `Y` and the result, `N` and a reason, or `D` and a reason if an earlier entry is damaged."""
    try:
        if task["kind"] == PROJECTION:
            return b"Y" + _derive(data, task["parts"], task["wanted"], task["readers"])
        if task["kind"] == WHOLE_FILE:
            database, schema = replay(_entries(data, task["parts"]))
            make_derived(database, schema)
            return b"Y" + database.serialize("main")
        if task["kind"] == TRIAL:
            _check_against_history(data, task["parts"], EntryKind(task["proposed"]))
            return b"Y"
        if task["kind"] == ROWS:
            return b"Y" + json.dumps(_changed_rows(data, task["tables"]), ensure_ascii=False).encode()
        if task["kind"] == EntryKind.SCHEMA:
            found = _validate_schema(data, is_first=task["tables"] is None)
        elif task["kind"] == EntryKind.SNAPSHOT:
            found = _validate_snapshot(data, task["tables"])
        else:
            found = _validate_changeset(data, task["tables"])
        return b"Y" + json.dumps(found).encode()
    except NotShareable as reason:
        return (b"D" if isinstance(reason, _DamagedHistoryError) else b"N") + str(reason).encode(errors="replace")


def _derive(data: bytes, parts: Parts, wanted: dict[str, Any], readers: dict[str, Any]) -> bytes:
    """Replay the entries in `data`, and return the projection file that `wanted` defines."""
    shared = {name: SharedRows(*map(frozenset, fields)) for name, fields in readers.items()}
    return build_projection(_entries(data, parts), wanted, shared)


def _entries(data: bytes, parts: Parts) -> Iterator[tuple[EntryKind, bytes]]:
    start = 0
    for kind, size, payload_hash in parts:
        payload, start = data[start : start + size], start + size
        if sha256(payload) != payload_hash:
            raise _DamagedHistoryError(f"the object {object_name(EntryKind(kind), payload_hash)} is damaged")
        yield EntryKind(kind), payload


def _check_against_history(data: bytes, parts: Parts, kind: EntryKind) -> None:
    """Replay the entries in `parts`, and check the payload that follows them against the resulting rows."""
    database, schema = replay(_entries(data, parts))
    payload = data[sum(size for _, size, _ in parts) :]
    if kind is EntryKind.SNAPSHOT:
        check_snapshot(database, schema, payload)
    else:
        check_migration(database, schema, read_migration(payload))


def _validate_schema(data: bytes, *, is_first: bool) -> dict[str, Any]:
    migration = read_migration(data)
    if is_first and migration.lineage is not None:
        raise NotShareable("the first schema of a group cannot be a migration")
    tables = _table_shapes(create_database(migration.schema))
    if migration.changes:
        _validate_changeset(migration.changes, tables)
    return tables


def _validate_snapshot(data: bytes, tables: dict[str, Any]) -> dict[str, Any]:
    database = apsw.Connection(":memory:")
    try:
        database.deserialize("main", data)
        if virtual_tables(database):  # Do this before quick_check, which would read their indexes.
            raise NotShareable("the snapshot has a virtual table, and may only have ordinary ones")
        if list(database.execute("PRAGMA quick_check(1)")) != [("ok",)]:
            raise NotShareable("the snapshot is damaged")
        found = _table_shapes(database)
    except apsw.Error as error:
        raise NotShareable(f"the snapshot is damaged: {error}") from error
    if found != tables:
        raise NotShareable("the snapshot has other tables than the group")
    check_snapshot_file(database, data)
    return found


def _table_shapes(database: apsw.Connection) -> dict[str, Any]:
    return {name: [len(table.columns), sorted(table.key)] for name, table in tables_of(database).items()}


def _validate_changeset(data: bytes, tables: dict[str, Any]) -> dict[str, dict[str, int]]:
    """Validate a changeset, and return its numbers of inserts, updates and deletes by table."""
    counts: dict[str, Counter[str]] = {}
    try:
        apsw.Changeset.invert(data)  # This fails for a patchset, which devices cannot merge.
        for change in apsw.Changeset.iter(data):
            if change.name not in tables:
                raise NotShareable(f"the changeset changes the table {change.name!r}, which the group does not have")
            if [change.column_count, sorted(change.pk_columns)] != tables[change.name]:
                raise NotShareable(f"the changeset has other columns for the table {change.name!r} than the group")
            if change.op == "UPDATE" and _sets_key(change):
                raise NotShareable(f"the changeset updates a primary key of {change.name!r}, which SQLite's never do")
            if not _is_complete(change):
                raise NotShareable(f"the changeset has a row of {change.name!r} that lacks values or a primary key")
            counts.setdefault(change.name, Counter())[change.op.lower()] += 1
    except (apsw.Error, UnicodeDecodeError) as error:
        raise NotShareable(f"the changeset is damaged: {error}") from error
    if not counts:
        raise NotShareable("the changeset changes nothing")
    return {name: dict(count) for name, count in counts.items()}


def _is_complete(change: Any) -> bool:
    """Return whether a change has a key, and the values that a device needs in order to apply and undo it."""
    old, new = rows_of(change)
    row = old or new or ()
    if any(row[place] is None or row[place] is apsw.no_change for place in change.pk_columns):
        return False
    if old is None or new is None:
        return not any(value is apsw.no_change for value in row)
    return all(after is apsw.no_change or before is not apsw.no_change for before, after in zip(old, new, strict=True))


def _sets_key(change: Any) -> bool:
    """Return whether an update changes the primary key, which could replace a row other than the one it names."""
    old, new = rows_of(change)
    assert old is not None and new is not None, "updates have both"
    return any(new[place] is not apsw.no_change and new[place] != old[place] for place in change.pk_columns)


def _changed_rows(data: bytes, tables: list[str]) -> dict[str, str]:
    """Map the name of each changed row in these tables to its table. Stop after `MAX_ROWS` + 1 rows."""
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
    run_fork_server(partial(serve, answer=_run_task))
