"""Others' entries go into the live file first and into the agreed copy second, each in a transaction.

Between the two the live file has a table `_anvil_merged` that tells how far it is: so whatever is interrupted, the next
sync goes on there. Must not know: where entries come from.
"""

from __future__ import annotations

import json
import tempfile
from collections.abc import Callable, Iterator, Sequence
from functools import cache, partial
from itertools import groupby
from pathlib import Path

import apsw

from anvil.personaldb.engine.base_copy import BaseCopy
from anvil.personaldb.engine.conflict_list import read_merge_marker
from anvil.personaldb.engine.conflicts import Conflict, Policy, write_conflict
from anvil.personaldb.engine.errors import SyncError
from anvil.personaldb.engine.merge import Past, merge
from anvil.personaldb.engine.remote import Received
from anvil.personaldb.engine.resurrected_rows import returned_in
from anvil.personaldb.format.conversion import convert
from anvil.personaldb.format.entries import Kind, read_statement
from anvil.personaldb.format.schema import Schema, read_document, read_schema, tables_of
from anvil.personaldb.format.tables import apply_agreed, difference, in_transaction, joined, opened


def open_live(path: Path, agreed: Path | None = None) -> apsw.Connection:
    """Raises `SyncError`."""
    try:
        live = opened(path, agreed=agreed)
        live.execute("SELECT 1 FROM main.sqlite_schema LIMIT 1")
    except apsw.Error as error:
        raise SyncError(f"{path} cannot be opened as a SQLite file: {error}") from error
    return live


def take(path: Path, agreed: BaseCopy, entries: Sequence[Received], policy: Policy) -> int:
    """Merge the entries that follow the agreed head, and return how many were changesets of others."""
    live = open_live(path)
    try:
        if agreed.tables and not read_schema(live).statements:
            raise SyncError(
                f"{path} is empty, and was not when it was synced: remove it, and sync again to get all that was agreed"
            )
        merged, lost = read_merge_marker(live)
        known = [entry for entry in entries if read_statement(entry.statement).index <= merged]
        if not known and entries and _is_own(agreed, entries[0]):
            known = [entries[0]]
        if known:
            agreed.append(known, lost if read_statement(known[-1].statement).index == merged else ())
        new = entries[len(known) :]
        for segment in _segments(new):
            agreed.append(segment, _bring_in(live, path, agreed, segment, policy))
        if agreed.head[0] >= merged:
            live.execute("DROP TABLE IF EXISTS main._anvil_merged")
        return sum(map(_is_changeset, new))
    finally:
        live.close()


def _is_own(agreed: BaseCopy, entry: Received) -> bool:
    """Whether it was sent from here, and the answer did not arrive."""
    statement = read_statement(entry.statement)
    return agreed.was_sent(statement.index, statement.payload_hash)


def _is_changeset(entry: Received) -> bool:
    return read_statement(entry.statement).kind is Kind.CHANGESET


def _segments(entries: Sequence[Received]) -> Iterator[list[Received]]:
    """Changes that belong to one schema are merged at once."""
    for are_changes, found in groupby(entries, _is_changeset):
        if are_changes:
            yield list(found)
        else:
            yield from ([entry] for entry in found)


def _bring_in(
    live: apsw.Connection, path: Path, agreed: BaseCopy, segment: Sequence[Received], policy: Policy
) -> list[Conflict]:
    """Into the live file."""
    last = read_statement(segment[-1].statement).index
    kind = read_statement(segment[0].statement).kind
    if kind in (Kind.RENEWAL, Kind.SNAPSHOT):
        return []
    if kind is Kind.SCHEMA:
        _bring_schema(live, path, agreed.schema, read_document(segment[0].payload), last)
        return []
    payloads = [entry.payload for entry in segment]
    theirs, past = joined(payloads), Past(agreed.brought_back, returned_in(payloads), cache(agreed.changed_since_equal))
    merging = partial(merge, policy=policy, past=past)
    if (here := read_schema(live)) == agreed.schema:
        return _merge(path, agreed.path, theirs, last, merging)
    with tempfile.TemporaryDirectory(dir=path.absolute().parent, prefix=f".{path.name}-") as folder:
        former = Path(folder) / "former"
        theirs = _translated(agreed, theirs, here, former)
        return _merge(path, former, theirs, last, merging)


def _bring_schema(live: apsw.Connection, path: Path, former: Schema, new: Schema, number: int) -> None:
    here = read_schema(live)
    if here == new:
        return
    if here != former:
        names = {name for _, name, _ in set(here.statements) ^ set(new.statements)}
        raise SyncError(
            f"others have changed the schema, and so has a program here: {', '.join(sorted(names)) or 'user_version'}. "
            f"Bring {path} to the same schema with the newer version of the program"
        )

    def work() -> None:
        _mark(live, number)
        convert(live, here, new)

    in_transaction(live, work)


def _merge(
    path: Path, agreed: Path, theirs: bytes, number: int, merging: Callable[..., list[Conflict]]
) -> list[Conflict]:
    if not theirs:
        return []
    live = open_live(path, agreed)

    def work() -> list[Conflict]:
        conflicts = merging(live, tables_of(live), theirs)
        _mark(live, number, conflicts)
        return conflicts

    try:
        return in_transaction(live, work)
    finally:
        live.close()


def _mark(live: apsw.Connection, number: int, conflicts: Sequence[Conflict] = ()) -> None:
    """Record in the live file's transaction how far it is merged, and with which conflicts."""
    documents = json.dumps([write_conflict(conflict) for conflict in conflicts])
    live.execute("DROP TABLE IF EXISTS main._anvil_merged")
    live.execute("CREATE TABLE main._anvil_merged AS SELECT ? AS number, ? AS conflicts", (number, documents))


def _translated(agreed: BaseCopy, theirs: bytes, schema: Schema, former: Path) -> bytes:
    """Changes of the agreed schema as ones of that which a newer program here has made. `former` becomes the agreed
    copy in that schema."""
    following = former.with_name("following")
    for path, changes in ((former, b""), (following, theirs)):
        agreed.database.execute("VACUUM INTO ?", (str(path),))
        database = opened(path)
        if changes:
            apply_agreed(database, agreed.tables, changes)
        in_transaction(database, partial(convert, database, agreed.schema, schema, only_tables=True))
        database.close()
    database = opened(following, agreed=former)
    try:
        return difference(database, tables_of(database))
    finally:
        database.close()
