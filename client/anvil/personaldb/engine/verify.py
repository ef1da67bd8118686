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

from anvil.personaldb.engine.base_copy import DAMAGE, BaseCopy, beside
from anvil.personaldb.engine.pull import open_live
from anvil.personaldb.engine.replay import Replay
from anvil.personaldb.format.changesets import compare_with, difference
from anvil.personaldb.format.entries import BadEntry, key_name
from anvil.personaldb.format.schema import NotShareable, Table, read_schema
from anvil.personaldb.format.values import row_with_key

_NAMED: Final = 10
"""The number of wrong rows that are reported individually."""


@dataclass(frozen=True, slots=True)
class Verified:
    """The result of a verification. If there are faults, the other fields are empty."""

    entries: int
    keys: tuple[str, ...]
    unsent: int
    """The number of rows in the live file that have changed since the last sync."""
    faults: tuple[str, ...]


def verify(path: Path) -> Verified:
    """Verify the base copy of a shared file. Raises `SyncError` if it cannot be opened."""
    with closing(BaseCopy(beside(path))) as agreed:
        faults: list[str] = []
        try:
            faults.extend(_faults(agreed))
        except DAMAGE as error:
            faults.append(f"{agreed.path} is damaged: {error}")
        if faults:
            return Verified(0, (), 0, tuple(faults))
        return Verified(agreed.head[0], tuple(agreed.keys), _unsent(path, agreed) if path.exists() else 0, ())


def _unsent(path: Path, agreed: BaseCopy) -> int:
    """Count the changed rows of the tables whose schema has not changed."""
    with closing(open_live(path, agreed.path)) as live:
        same = {name for _, name, _ in _table_statements(live) & set(agreed.schema.statements)}
        changes = difference(live, {name: table for name, table in agreed.tables.items() if name in same})
        return sum(1 for _ in apsw.Changeset.iter(changes))


def _faults(agreed: BaseCopy) -> Iterator[str]:
    for (text,) in list(agreed.database.execute("PRAGMA integrity_check(5)")):
        if text != "ok":
            yield f"{agreed.path}: {text}"
    for name, key in agreed.keys.items():
        if key_name(key) != name:
            yield f"key {name}: it is not the one of this name"
    flags = apsw.SQLITE_OPEN_READWRITE | apsw.SQLITE_OPEN_CREATE | apsw.SQLITE_OPEN_URI
    with closing(apsw.Connection("", flags=flags)) as database:
        replay = Replay(database, agreed.group, agreed.keys)
        if fault := _fault_of_chain(agreed, replay):
            yield fault
        elif agreed.schema != replay.schema or _table_statements(agreed.database) != _table_statements(database):
            yield "the schema is not what was agreed"
        else:
            yield from _wrong_rows(agreed, database)


def _fault_of_chain(agreed: BaseCopy, replay: Replay) -> str | None:
    """Return the first fault in the chain of entries, or None."""
    revoked, vouched = agreed.revoked, 0
    kinds = dict(list(agreed.database.execute("SELECT number, CAST(quote(kind) AS BLOB) FROM _anvil_entry")))
    try:
        for number, entry in agreed.entries():
            if not isinstance(entry.payload, bytes):
                return f"entry {number}: its changes are not those that were agreed"
            statement = replay.add(number, entry)
            if kinds[number] != f"'{statement.kind}'".encode():
                return f"entry {number}: it is listed as another kind than {statement.kind}"
            if statement.key not in revoked:
                vouched = number
    except (BadEntry, NotShareable) as fault:
        return str(fault)
    except DAMAGE as error:
        return f"entry {replay.index + 1 if replay.index else min(kinds, default=1)}: it cannot be read: {error}"
    if vouched < replay.index:
        return f"entry {vouched + 1} and later: only a revoked key has signed them; sync, and verify again"
    return None


def _wrong_rows(agreed: BaseCopy, replayed: apsw.Connection) -> Iterator[str]:
    compare_with(replayed, agreed.path)
    count = 0
    for count, change in enumerate(apsw.Changeset.iter(difference(replayed, agreed.tables)), 1):
        if count <= _NAMED:
            yield f"table {change.name!r}, {_row_of(change, agreed.tables[change.name])}: it is not what was agreed"
    if count > _NAMED:
        yield f"{count - _NAMED} more rows are not what was agreed"


def _row_of(change: apsw.TableChange, table: Table) -> str:
    row = row_with_key(change)
    return "row " + ", ".join(repr(row[place]) for place in table.key)


def _table_statements(database: apsw.Connection) -> set[tuple[str, str, str]]:
    return {statement for statement in read_schema(database).statements if statement[0] == "table"}
