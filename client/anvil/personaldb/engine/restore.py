"""The rows as they were at an entry or at a time, made again from the history. Must not know: the command line."""

from __future__ import annotations

from collections.abc import Iterator
from datetime import datetime
from functools import partial
from pathlib import Path

import apsw

from anvil.personaldb.engine.base_copy import BaseCopy, make_file
from anvil.personaldb.engine.errors import SyncError
from anvil.personaldb.engine.pull import open_live
from anvil.personaldb.engine.remote import Group, Received
from anvil.personaldb.engine.replay import Replay
from anvil.personaldb.format.conversion import convert
from anvil.personaldb.format.entries import BadEntry, Statement, read_statement
from anvil.personaldb.format.schema import Schema, make_schema, read_schema, tables_of
from anvil.personaldb.format.tables import apply_agreed, difference, in_transaction

Moment = int | datetime
"""An entry, or the last one before a time."""


def write_former(path: Path, agreed: BaseCopy, group: Group, moment: Moment, schema: Schema | None = None) -> int:
    """Into a new file, with the schema of then unless another is given. The entry. Raises `SyncError`."""
    found = 0

    def fill(database: apsw.Connection) -> None:
        nonlocal found
        replay = Replay(database, agreed.group, agreed.keys)
        database.execute("PRAGMA journal_mode = OFF; PRAGMA synchronous = OFF")  # there is no file until it is whole
        for number, entry in _history(agreed, group, moment):
            if _is_after(read_statement(entry.statement), moment):
                break
            replay.add(number, entry)
        database.execute("PRAGMA journal_mode = DELETE")
        if not replay.index or (isinstance(moment, int) and moment != replay.index):
            raise SyncError(f"{agreed.name} has the entries 1 to {agreed.head[0]}: `anvil personaldb log` lists them")
        found = replay.index
        if schema is None:
            make_schema(database, replay.schema, ("index", "view", "trigger"))
        else:
            in_transaction(database, partial(convert, database, replay.schema, schema, only_tables=True))

    try:
        make_file(path, fill, replaces=False)
    except FileExistsError as error:
        raise SyncError(f"{path} exists: name a new file") from error
    except BadEntry as error:
        raise SyncError(str(error)) from error
    return found


def bring_back(path: Path, agreed: BaseCopy, group: Group, moment: Moment) -> int:
    """The rows of the live file, in its schema. The entry. Raises `SyncError`, `NotShareable`."""
    live = open_live(path)
    schema = read_schema(live)
    live.close()
    former = path.with_name(f".{path.name}-former")
    former.unlink(missing_ok=True)
    try:
        found = write_former(former, agreed, group, moment, schema)
        live = open_live(path, former)
        try:
            in_transaction(live, partial(_undo, live))
        finally:
            live.close()
    finally:
        former.unlink(missing_ok=True)
    return found


def _undo(live: apsw.Connection) -> None:
    tables = tables_of(live)
    if changes := difference(live, tables):
        apply_agreed(live, tables, apsw.Changeset.invert(changes))


def _history(agreed: BaseCopy, group: Group, moment: Moment) -> Iterator[tuple[int, Received]]:
    """From here. A device that began with a later snapshot asks for what was before it."""
    _, first = next(agreed.entries())
    if not _is_after(read_statement(first.statement), moment):
        yield from agreed.entries()
        return
    last = 0
    while entries := group.entries(last)[1]:
        yield from enumerate(entries, last + 1)
        last += len(entries)


def _is_after(statement: Statement, moment: Moment) -> bool:
    if isinstance(moment, int):
        return statement.index > moment
    return statement.time > moment.timestamp() * 1e6
