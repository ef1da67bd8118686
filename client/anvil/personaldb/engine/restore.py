"""Restores a file's rows to an earlier entry or time by replaying the group's history."""

from __future__ import annotations

import tempfile
from collections.abc import Iterable, Iterator, Mapping
from contextlib import closing
from dataclasses import replace
from datetime import datetime
from functools import partial
from itertools import chain, takewhile
from pathlib import Path

import apsw

from anvil.personaldb.engine.base_copy import BaseCopy, make_file
from anvil.personaldb.engine.conflicts import add_conflicts
from anvil.personaldb.engine.declarations import Declarations
from anvil.personaldb.engine.errors import SyncError
from anvil.personaldb.engine.merging.constraints import fill_required_columns
from anvil.personaldb.engine.pull import open_live
from anvil.personaldb.engine.remote import Group, Received
from anvil.personaldb.engine.replay import Replay
from anvil.personaldb.engine.schema_changes.frameworks import RECORD_TABLES
from anvil.personaldb.format.changesets import apply_agreed, attach, difference, in_transaction, opened
from anvil.personaldb.format.conversion import enforce_constraints, lineage_of, make_derived, relax_tables
from anvil.personaldb.format.entries import BadEntry, Kind, Statement, read_statement
from anvil.personaldb.format.errors import NotShareable
from anvil.personaldb.format.layout import layout_of, same_key
from anvil.personaldb.format.lineage import Name, renamed, with_same_keys
from anvil.personaldb.format.migration import Fill, read_migration
from anvil.personaldb.format.schema import Schema, make_schema, read_schema, tables_of
from anvil.personaldb.format.values import name_of

Moment = int | datetime
"""A point in the history: an entry number, or a time, which selects the last entry up to that time."""


def write_former(path: Path, agreed: BaseCopy, group: Group, moment: Moment) -> int:
    """Write a new file with the schema and rows as of `moment`, and return the entry number. Raises `SyncError`."""
    found = 0

    def fill(database: apsw.Connection) -> None:
        nonlocal found
        replay, _ = _replay_until(database, agreed, group, moment)
        database.execute("PRAGMA journal_mode = DELETE")
        found = replay.index
        try:
            make_derived(database, replay.schema)
        except NotShareable as error:
            raise SyncError(f"entry {found}: {error}. Name an earlier or a later entry") from error

    try:
        make_file(path, fill, replaces=False)
    except FileExistsError as error:
        raise SyncError(f"{path} exists: name a new file") from error
    except BadEntry as error:
        raise SyncError(str(error)) from error
    return found


def bring_back(path: Path, agreed: BaseCopy, group: Group, moment: Moment, declarations: Declarations) -> None:
    """Restore the live file's rows to `moment`, keeping its current schema. Raises `SyncError` or `NotShareable`."""
    with tempfile.TemporaryDirectory(dir=path.absolute().parent, prefix=f".{path.name}-") as folder:
        former_path = Path(folder) / "former"
        try:
            with closing(apsw.Connection(str(Path(folder) / "replayed"))) as database:
                replay, later = _replay_until(database, agreed, group, moment)
                database.execute("VACUUM INTO ?", (str(former_path),))
                with closing(opened(former_path)) as former:
                    former.execute("PRAGMA synchronous = OFF")
                    fills = _follow_migrations(former, replay, later, agreed.head[0])
                    _complete(former, agreed, fills, declarations)
        except BadEntry as error:
            raise SyncError(str(error)) from error
        with closing(open_live(path, former_path)) as live:
            in_transaction(live, partial(_undo, live, agreed.schema))


def _replay_until(
    database: apsw.Connection, agreed: BaseCopy, group: Group, moment: Moment
) -> tuple[Replay, Iterator[tuple[int, Received]]]:
    """Return the state at that moment, and the entries after it."""
    replay, entries = Replay(database, agreed.group, agreed.keys), _history(agreed, group, moment)
    # Durability is unnecessary, because the file is published only when complete.
    database.execute("PRAGMA journal_mode = MEMORY; PRAGMA synchronous = OFF")
    later: Iterator[tuple[int, Received]] = iter(())
    for number, entry in entries:
        if _is_after(read_statement(entry.statement), moment):
            later = chain([(number, entry)], entries)
            break
        replay.add(number, entry)
    if not replay.index or (isinstance(moment, int) and moment != replay.index):
        raise SyncError(f"{agreed.name} has the entries 1 to {agreed.head[0]}: `anvil personaldb log` lists them")
    return replay, later


def _follow_migrations(
    former: apsw.Connection, replay: Replay, later: Iterable[tuple[int, Received]], last: int
) -> dict[Name, Fill]:
    """Convert the former rows by each later migration, without its row changes. Return the values for new columns."""
    fills: dict[Name, Fill] = {}
    for number, entry in takewhile(lambda one: one[0] <= last, later):
        old = replay.schema
        if replay.add(number, entry).kind is not Kind.SCHEMA or replay.schema is old:
            continue
        migration, before, after = read_migration(entry.payload), layout_of(old), layout_of(replay.schema)
        lineage = with_same_keys(lineage_of(old, migration), before, after)
        if replaced := sorted(
            (before.keys() & after.keys()) - lineage.keys() - {one.table for one in lineage.values()}
        ):
            raise SyncError(
                f"entry {number} has changed the primary key of {replaced[0]!r}, so earlier rows cannot be restored "
                "in place: restore them to a new file with --to"
            )
        relax_tables(former, replay.schema, lineage, volatile_defaults=True)
        fills = renamed(fills, lineage) | dict(migration.fills)
    return fills


def _complete(
    former: apsw.Connection, agreed: BaseCopy, fills: Mapping[Name, Fill], declarations: Declarations
) -> None:
    """Fill the NOT NULL columns that the former rows lack, if possible with present values, and check the rows."""
    layout = layout_of(agreed.schema)
    attach(former, "present", agreed.path)
    for name, table in layout.items():
        for column in (name_of(one) for one in table.value_columns if table.columns[one].not_null):
            former.execute(
                f"UPDATE main.{name_of(name)} AS f SET {column} = p.{column} FROM present.{name_of(name)} p "
                f"WHERE f.{column} IS NULL AND {same_key(table, 'p', 'f')}"
            )
    remedy = "Restore them to a new file with --to, or run the command"
    conflicts = fill_required_columns(former, layout.values(), fills, declarations, ("the former rows", remedy))
    try:
        enforce_constraints(former, agreed.schema)
        indexes = tuple(index for table in layout.values() for index in table.indexes)
        make_schema(former, replace(agreed.schema, statements=indexes), ("index",))
    except NotShareable as error:
        raise SyncError(f"the former rows cannot be restored in place: {error}. Write a new file with --to") from error
    former.execute("DETACH present")
    add_conflicts(agreed.database, agreed.head[0], conflicts)


def _undo(live: apsw.Connection, schema: Schema) -> None:
    """Revert the live rows to those of the attached file. The schema and a framework's migration records remain."""
    if read_schema(live) != schema:
        raise SyncError("a program changed the schema during the restore: try again")
    tables = {name: table for name, table in tables_of(live).items() if name not in RECORD_TABLES}
    if changes := difference(live, tables):
        apply_agreed(live, tables, apsw.Changeset.invert(changes))


def _history(agreed: BaseCopy, group: Group, moment: Moment) -> Iterator[tuple[int, Received]]:
    """Yield the entries from the base copy, or from the node if the base copy starts at a snapshot after `moment`."""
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
