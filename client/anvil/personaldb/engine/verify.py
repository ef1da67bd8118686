"""Checks offline that the base copy holds what the group agreed on.

Each entry must follow the previous one and be signed by a known key. Replaying all entries must produce the schema and
the rows of the base copy.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing
from dataclasses import dataclass
from pathlib import Path
from typing import Final

import apsw

from anvil.personaldb.engine.base_copy import CORRUPTION_ERRORS, BaseCopy, base_copy_path
from anvil.personaldb.engine.pull import open_live
from anvil.personaldb.engine.replay import Replay
from anvil.personaldb.format.changesets import attach_base_copy, compute_changeset
from anvil.personaldb.format.entries import BadEntry, key_name
from anvil.personaldb.format.schema import NotShareable, SqliteTable, read_schema
from anvil.personaldb.format.values import row_with_key

_MAX_REPORTED_ROWS: Final = 10
"""The number of wrong rows that are reported individually."""


@dataclass(frozen=True, slots=True)
class BaseCopyVerification:
    """The result of a verification. If there are faults, the other fields are empty."""

    entries: int
    keys: tuple[str, ...]
    unsent: int
    """The number of rows in the live file that have changed since the last sync."""
    faults: tuple[str, ...]


def verify(path: Path) -> BaseCopyVerification:
    """Verify the base copy of a shared file. Raises `SyncError` if it cannot be opened."""
    with closing(BaseCopy(base_copy_path(path))) as base_copy:
        faults: list[str] = []
        try:
            faults.extend(_faults(base_copy))
        except CORRUPTION_ERRORS as error:
            faults.append(f"{base_copy.path} is damaged: {error}")
        if faults:
            return BaseCopyVerification(0, (), 0, tuple(faults))
        return BaseCopyVerification(
            base_copy.head[0], tuple(base_copy.keys), _count_unsent(path, base_copy) if path.exists() else 0, ()
        )


def _count_unsent(path: Path, base_copy: BaseCopy) -> int:
    """Count the changed rows of the tables whose schema has not changed."""
    with closing(open_live(path, base_copy.path)) as live:
        same = {name for _, name, _ in _table_statements(live) & set(base_copy.schema.statements)}
        changes = compute_changeset(live, {name: table for name, table in base_copy.tables.items() if name in same})
        return sum(1 for _ in apsw.Changeset.iter(changes))


def _faults(base_copy: BaseCopy) -> Iterator[str]:
    for (text,) in list(base_copy.database.execute("PRAGMA integrity_check(5)")):
        if text != "ok":
            yield f"{base_copy.path}: {text}"
    for name, key in base_copy.keys.items():
        if key_name(key) != name:
            yield f"key {name}: it is not the one of this name"
    flags = apsw.SQLITE_OPEN_READWRITE | apsw.SQLITE_OPEN_CREATE | apsw.SQLITE_OPEN_URI
    with closing(apsw.Connection("", flags=flags)) as database:
        replay = Replay(database, base_copy.group, base_copy.keys)
        if fault := _first_chain_fault(base_copy, replay):
            yield fault
        elif base_copy.schema != replay.schema or _table_statements(base_copy.database) != _table_statements(database):
            yield "the schema is not what was agreed"
        else:
            yield from _wrong_rows(base_copy, database)


def _first_chain_fault(base_copy: BaseCopy, replay: Replay) -> str | None:
    """Return the first fault in the chain of entries, or None."""
    revoked, vouched = base_copy.revoked, 0
    kinds = dict(list(base_copy.database.execute("SELECT number, CAST(quote(kind) AS BLOB) FROM _anvil_entry")))
    try:
        for number, entry in base_copy.entries():
            if not isinstance(entry.payload, bytes):
                return f"entry {number}: its changes are not those that were agreed"
            statement = replay.add(number, entry)
            if kinds[number] != f"'{statement.kind}'".encode():
                return f"entry {number}: it is listed as another kind than {statement.kind}"
            if statement.key not in revoked:
                vouched = number
    except (BadEntry, NotShareable) as fault:
        return str(fault)
    except CORRUPTION_ERRORS as error:
        return f"entry {replay.index + 1 if replay.index else min(kinds, default=1)}: it cannot be read: {error}"
    if vouched < replay.index:
        return f"entry {vouched + 1} and later: only a revoked key has signed them; sync, and verify again"
    return None


def _wrong_rows(base_copy: BaseCopy, replayed: apsw.Connection) -> Iterator[str]:
    attach_base_copy(replayed, base_copy.path)
    count = 0
    for count, change in enumerate(apsw.Changeset.iter(compute_changeset(replayed, base_copy.tables)), 1):
        if count <= _MAX_REPORTED_ROWS:
            yield f"table {change.name!r}, {_row_of(change, base_copy.tables[change.name])}: it is not what was agreed"
    if count > _MAX_REPORTED_ROWS:
        yield f"{count - _MAX_REPORTED_ROWS} more rows are not what was agreed"


def _row_of(change: apsw.TableChange, table: SqliteTable) -> str:
    row = row_with_key(change)
    return "row " + ", ".join(repr(row[index]) for index in table.key)


def _table_statements(database: apsw.Connection) -> set[tuple[str, str, str]]:
    return {statement for statement in read_schema(database).statements if statement[0] == "table"}
