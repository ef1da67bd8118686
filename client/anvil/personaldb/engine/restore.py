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
from anvil.personaldb.engine.remote import ReceivedEntry, RemoteGroup
from anvil.personaldb.engine.replay import Replay
from anvil.personaldb.engine.schema_changes.frameworks import MIGRATION_TABLES
from anvil.personaldb.format.changesets import apply_accepted, attach, compute_changeset, in_transaction, open_database
from anvil.personaldb.format.conversion import enforce_constraints, lineage_of, make_derived, relax_tables
from anvil.personaldb.format.entries import BadEntry, EntryKind, EntryStatement, read_statement
from anvil.personaldb.format.errors import NotShareable
from anvil.personaldb.format.layout import layout_of, same_key
from anvil.personaldb.format.lineage import QualifiedName, rename_keys, with_same_keys
from anvil.personaldb.format.migration import FillValue, read_migration
from anvil.personaldb.format.schema import SqliteSchema, make_schema, read_schema, tables_of
from anvil.personaldb.format.values import quote_identifier

RestorePoint = int | datetime
"""A point in the history: an entry number, or a time, which selects the last entry up to that time."""


def restore_to_file(path: Path, base_copy: BaseCopy, group: RemoteGroup, moment: RestorePoint) -> int:
    """Write a new file with the schema and rows as of `moment`, and return the entry number. Raises `SyncError`."""
    found = 0

    def fill(database: apsw.Connection) -> None:
        nonlocal found
        replay, _ = _replay_until(database, base_copy, group, moment)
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


def restore_in_place(
    path: Path, base_copy: BaseCopy, group: RemoteGroup, moment: RestorePoint, declarations: Declarations
) -> None:
    """Restore the live file's rows to `moment`, keeping its current schema. Raises `SyncError` or `NotShareable`."""
    with tempfile.TemporaryDirectory(dir=path.absolute().parent, prefix=f".{path.name}-") as folder:
        former_path = Path(folder) / "former"
        try:
            with closing(apsw.Connection(str(Path(folder) / "replayed"))) as database:
                replay, later = _replay_until(database, base_copy, group, moment)
                database.execute("VACUUM INTO ?", (str(former_path),))
                with closing(open_database(former_path)) as former:
                    former.execute("PRAGMA synchronous = OFF")
                    fills = _follow_migrations(former, replay, later, base_copy.head[0])
                    _complete(former, base_copy, fills, declarations)
        except BadEntry as error:
            raise SyncError(str(error)) from error
        with closing(open_live(path, former_path)) as live:
            in_transaction(live, partial(_undo, live, base_copy.schema))


def _replay_until(
    database: apsw.Connection, base_copy: BaseCopy, group: RemoteGroup, moment: RestorePoint
) -> tuple[Replay, Iterator[tuple[int, ReceivedEntry]]]:
    """Return the state at that moment, and the entries after it."""
    replay, entries = Replay(database, base_copy.group, base_copy.keys), _history(base_copy, group, moment)
    # Durability is unnecessary, because the file is published only when complete.
    database.execute("PRAGMA journal_mode = MEMORY; PRAGMA synchronous = OFF")
    later: Iterator[tuple[int, ReceivedEntry]] = iter(())
    for number, entry in entries:
        if _is_after(read_statement(entry.statement), moment):
            later = chain([(number, entry)], entries)
            break
        replay.add(number, entry)
    if not replay.index or (isinstance(moment, int) and moment != replay.index):
        raise SyncError(f"{base_copy.name} has the entries 1 to {base_copy.head[0]}: `anvil personaldb log` lists them")
    return replay, later


def _follow_migrations(
    former: apsw.Connection, replay: Replay, later: Iterable[tuple[int, ReceivedEntry]], last: int
) -> dict[QualifiedName, FillValue]:
    """Convert `former`, the state being restored, through each later migration, without applying its row changes.

    Return the values that those migrations assigned to NOT NULL columns.
    """
    fills: dict[QualifiedName, FillValue] = {}
    for number, entry in takewhile(lambda one: one[0] <= last, later):
        old = replay.schema
        if replay.add(number, entry).kind is not EntryKind.SCHEMA or replay.schema is old:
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
        fills = rename_keys(fills, lineage) | dict(migration.fills)
    return fills


def _complete(
    former: apsw.Connection, base_copy: BaseCopy, fills: Mapping[QualifiedName, FillValue], declarations: Declarations
) -> None:
    """Fill the missing NOT NULL values in `former`, the state being restored, and check the current constraints.

    A row that still exists gets its current value.
    """
    layout = layout_of(base_copy.schema)
    attach(former, "present", base_copy.path)
    for name, table in layout.items():
        for column in (quote_identifier(one) for one in table.value_columns if table.columns[one].not_null):
            former.execute(
                f"UPDATE main.{quote_identifier(name)} AS f SET {column} = p.{column} FROM "
                f"present.{quote_identifier(name)} p "
                f"WHERE f.{column} IS NULL AND {same_key(table, 'p', 'f')}"
            )
    remedy = "Restore them to a new file with --to, or run the command"
    conflicts = fill_required_columns(former, layout.values(), fills, declarations, ("the former rows", remedy))
    try:
        enforce_constraints(former, base_copy.schema)
        indexes = tuple(index for table in layout.values() for index in table.indexes)
        make_schema(former, replace(base_copy.schema, statements=indexes), ("index",))
    except NotShareable as error:
        raise SyncError(f"the former rows cannot be restored in place: {error}. Write a new file with --to") from error
    former.execute("DETACH present")
    add_conflicts(base_copy.database, base_copy.head[0], conflicts)


def _undo(live: apsw.Connection, schema: SqliteSchema) -> None:
    """Revert the live rows to those of the attached file. The schema and a framework's migration records remain."""
    if read_schema(live) != schema:
        raise SyncError("a program changed the schema during the restore: try again")
    tables = {name: table for name, table in tables_of(live).items() if name not in MIGRATION_TABLES}
    if changes := compute_changeset(live, tables):
        apply_accepted(live, tables, apsw.Changeset.invert(changes))


def _history(base_copy: BaseCopy, group: RemoteGroup, moment: RestorePoint) -> Iterator[tuple[int, ReceivedEntry]]:
    """Yield the entries from the base copy, or from the node if the base copy starts at a snapshot after `moment`."""
    _, first = next(base_copy.entries())
    if not _is_after(read_statement(first.statement), moment):
        yield from base_copy.entries()
        return
    last = 0
    while entries := group.entries(last)[1]:
        yield from enumerate(entries, last + 1)
        last += len(entries)


def _is_after(statement: EntryStatement, moment: RestorePoint) -> bool:
    if isinstance(moment, int):
        return statement.index > moment
    return statement.time > moment.timestamp() * 1e6
