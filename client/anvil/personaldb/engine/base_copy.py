"""Manages the base copy, which holds the rows as of the last sync and the signed entries of the shared log.

It lies next to the application's database (the live file). It is a single SQLite file, so rows and entries change
atomically. Its internal tables are named `_anvil_...`.
"""

from __future__ import annotations

import json
import os
import secrets
import tempfile
from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import cached_property
from pathlib import Path
from typing import Any, Final

import apsw

from anvil.personaldb.engine.conflicts import MergeConflict, add_conflicts, read_conflict
from anvil.personaldb.engine.errors import SyncError
from anvil.personaldb.engine.merging.constraints import complete_new_file
from anvil.personaldb.engine.merging.resurrected_rows import RowRef, changed_in
from anvil.personaldb.engine.remote import ReceivedEntry, RemoteHead
from anvil.personaldb.format.changesets import Tables, apply_accepted, in_transaction, open_database
from anvil.personaldb.format.conversion import apply_or_skip
from anvil.personaldb.format.entries import GENESIS, EntryKind, read_statement, sha256
from anvil.personaldb.format.migration import read_migration
from anvil.personaldb.format.schema import (
    SqliteSchema,
    make_schema,
    parse_schema_document,
    read_snapshot_schema,
    tables_of,
    write_snapshot_schema,
)
from anvil.personaldb.format.sequences import advance_sequences, read_sequences
from anvil.personaldb.format.values import quote_identifier

FORMAT: Final = 1
SUFFIX: Final = "-anvil"
_MAX_EARLIER_SUBMISSIONS: Final = 100
"""The maximum number of earlier unacknowledged submissions that are recorded."""
CORRUPTION_ERRORS: Final = (apsw.Error, AttributeError, KeyError, TypeError, ValueError)
"""The exceptions that reading a corrupt base copy can raise. Any value may be missing, mistyped or invalid UTF-8."""

_INTERNAL_TABLES: Final = """
    CREATE TABLE _anvil_state (name TEXT PRIMARY KEY, value) WITHOUT ROWID;
    CREATE TABLE _anvil_key (
        name TEXT PRIMARY KEY, public_key BLOB NOT NULL, is_revoked INTEGER NOT NULL
    ) WITHOUT ROWID;
    CREATE TABLE _anvil_entry (
        number INTEGER PRIMARY KEY, kind TEXT NOT NULL, statement TEXT NOT NULL, signature BLOB NOT NULL,
        payload BLOB NOT NULL
    );
    CREATE TABLE _anvil_conflict (id INTEGER PRIMARY KEY, entry INTEGER NOT NULL, document TEXT NOT NULL);
"""


class BaseCopy:
    def __init__(self, path: Path) -> None:
        """Open a base copy. Raises `SyncError` if the file is unreadable or has an unknown format."""
        self.path = path
        try:
            self.database = open_database(path)
            state = dict(list(self.database.execute("SELECT name, value FROM _anvil_state")))
            if (found := state["format"]) != FORMAT:
                raise SyncError(f"{path} has the format {found}, this version knows {FORMAT}: update Anvil")
            self.name: str = state["name"]
            """The name of the group, as `BUCKET/GROUP`."""
            self.group: str = state["group"]
            self.tables: Tables = tables_of(self.database)
        except CORRUPTION_ERRORS as error:
            raise SyncError(f"{path} cannot be read ({error}): remove it, and sync into a new file") from error

    def close(self) -> None:
        self.database.close()

    def state(self, name: str) -> Any:
        """Return a value that this device has stored for itself, or None."""
        return self.database.execute("SELECT value FROM _anvil_state WHERE name = ?", (name,)).get

    def set_state(self, name: str, value: int | str | None) -> None:
        self.database.execute("INSERT OR REPLACE INTO _anvil_state VALUES (?, ?)", (name, value))

    @cached_property
    def schema(self) -> SqliteSchema:
        ((document,),) = list(self.database.execute("SELECT value FROM _anvil_state WHERE name = 'schema'"))
        return parse_schema_document(document)

    @cached_property
    def head(self) -> tuple[int, str]:
        """The index and the hash of the last entry."""
        for number, statement in list(
            self.database.execute("SELECT number, statement FROM _anvil_entry ORDER BY number DESC LIMIT 1")
        ):
            return number, sha256(statement)
        return 0, GENESIS

    @cached_property
    def keys(self) -> dict[str, bytes]:
        return dict(list(self.database.execute("SELECT name, public_key FROM _anvil_key")))

    @property
    def revoked(self) -> frozenset[str]:
        return frozenset(name for (name,) in self.database.execute("SELECT name FROM _anvil_key WHERE is_revoked"))

    def store_keys(self, head: RemoteHead) -> None:
        if head.keys.keys() != self.keys.keys() or head.revoked != self.revoked:
            rows = [(name, key, name in head.revoked) for name, key in head.keys.items()]
            self.database.executemany("INSERT OR REPLACE INTO _anvil_key VALUES (?, ?, ?)", rows)
            self._invalidate("keys")

    @cached_property
    def send_tag(self) -> str:
        """A random value that distinguishes this device's unsent changes from equal changes of another device."""
        return self.state("send_tag") or secrets.token_urlsafe(9)

    def was_sent(self, number: int, payload_hash: str) -> bool:
        """Return whether this device submitted the entry without receiving a response.

        A request that seemed lost may arrive after later ones.
        """
        state = self._sent()
        return state.get("sent_number") == number and payload_hash in (state["sent_hash"], *_earlier_hashes(state))

    def record_sent(self, number: int, payload_hash: str) -> None:
        """Record the payload hash submitted as entry `number`, so that `was_sent` can recognize the entry.

        The record lasts until the next append, after which no request for this entry number can succeed.
        """
        state = self._sent()
        former = [
            each for each in (state.get("sent_hash"), *_earlier_hashes(state)) if each not in (None, payload_hash)
        ]
        values: dict[str, apsw.SQLiteValue] = {
            "sent_number": number,
            "sent_hash": payload_hash,
            "sent_former": json.dumps(former[:_MAX_EARLIER_SUBMISSIONS]),
        }
        rows = [part for row in (*values.items(), ("send_tag", self.send_tag)) for part in row]
        self.database.execute("INSERT OR REPLACE INTO _anvil_state VALUES (?, ?), (?, ?), (?, ?), (?, ?)", rows)

    def _sent(self) -> dict[str, Any]:
        return dict(list(self.database.execute("SELECT name, value FROM _anvil_state WHERE name LIKE 'sent%'")))

    @cached_property
    def live_pages(self) -> tuple[int, bytes]:
        """The last entry at which the live file equaled this copy, and the live file's page digests at that time.

        The digests are empty if they are unknown.
        """
        found = dict(list(self.database.execute("SELECT name, value FROM _anvil_state WHERE name LIKE 'live%'")))
        return found.get("live_entry", 0), found.get("live_pages", b"")

    def record_live_pages(self, pages: bytes) -> None:
        """Record that the live file, which has these page digests, now equals the base copy."""
        number, _ = self.head
        if (number, pages) != self.live_pages:
            rows = ("live_entry", number, "live_pages", pages, "send_tag", None)
            self.database.execute("INSERT OR REPLACE INTO _anvil_state VALUES (?, ?), (?, ?), (?, ?)", rows)
            self._invalidate("live_pages")

    @property
    def brought_back(self) -> set[RowRef]:
        """The rows that other devices have deleted, but that were changed locally and must still be sent again."""
        return self._resurrected_rows(only_renumbered=False)

    @property
    def displaced(self) -> set[RowRef]:
        """The rows of `brought_back` that have a new number, because the group has reused theirs."""
        return self._resurrected_rows(only_renumbered=True)

    def _resurrected_rows(self, *, only_renumbered: bool) -> set[RowRef]:
        last, _ = self.live_pages
        query = "SELECT document FROM _anvil_conflict WHERE entry > ?"
        found = (read_conflict(document) for (document,) in self.database.execute(query, (last,)))
        formers = reversed(self.schema.former_names)
        names = {old: name for name, column, old in formers if not column and old not in self.tables}
        wanted = (one for one in found if one.brought_back and (one.new_key or not only_renumbered))
        return {(names.get(one.table, one.table), one.new_key or one.key) for one in wanted}

    def changed_since_equal(self) -> set[RowRef]:
        """Return the rows that entries have changed since the live file last equaled the base copy."""
        query = "SELECT payload FROM _anvil_entry WHERE number > ? AND kind = 'changeset'"
        return changed_in(payload for (payload,) in self.database.execute(query, (self.live_pages[0],)))

    def entries(self, after: int = 0) -> Iterator[tuple[int, ReceivedEntry]]:
        for number, *entry in self.database.execute(
            "SELECT number, statement, signature, payload FROM _anvil_entry WHERE number > ? ORDER BY number", (after,)
        ):
            yield number, ReceivedEntry(*entry)

    def payload(self, number: int) -> bytes:
        """Return the payload of an entry, or nothing if this device does not have it."""
        rows = list(self.database.execute("SELECT payload FROM _anvil_entry WHERE number = ?", (number,)))
        return bytes(rows[0][0]) if rows else b""

    def since_snapshot(self) -> tuple[int, int]:
        """Return the number and total payload size of the entries since the last snapshot or attempted snapshot."""
        ((count, size),) = list(
            self.database.execute(
                "SELECT count(*), coalesce(sum(length(payload)), 0) FROM _anvil_entry WHERE number > max("
                "(SELECT coalesce(max(number), 0) FROM _anvil_entry WHERE kind = 'snapshot'), "
                "(SELECT coalesce(max(value), 0) FROM _anvil_state WHERE name = 'snapshot_tried'))"
            )
        )
        return count, size

    def record_snapshot_attempt(self) -> None:
        """Record a snapshot attempt, so that a rejected snapshot is not retried on every sync."""
        self.database.execute("INSERT OR REPLACE INTO _anvil_state VALUES ('snapshot_tried', ?)", (self.head[0],))

    def rows_bytes(self) -> int:
        """Estimate the size of a snapshot in bytes."""
        ((entries,),) = list(self.database.execute("SELECT coalesce(sum(length(payload)), 0) FROM _anvil_entry"))
        return int(self.database.pragma("page_count")) * int(self.database.pragma("page_size")) - int(entries)

    def append(self, entries: Sequence[ReceivedEntry], conflicts: Sequence[MergeConflict] = ()) -> None:
        """Store entries and their conflicts, and apply the entries to the rows, in one transaction."""

        def work() -> None:
            for entry in entries:
                statement = read_statement(entry.statement)
                if statement.kind is EntryKind.CHANGESET:
                    apply_accepted(self.database, self.tables, entry.payload)
                elif statement.kind is EntryKind.SCHEMA:
                    self._migrate(statement.index, entry.payload)
                add_entry(self.database, entry)
                if conflicts and entry is entries[-1]:
                    add_conflicts(self.database, statement.index, conflicts)
            self.database.execute("DELETE FROM _anvil_state WHERE name LIKE 'sent%'")

        try:
            in_transaction(self.database, work)
        except BaseException:
            self._invalidate("schema")
            raise
        finally:
            self._invalidate("head")

    @property
    def skipped_entry(self) -> int | None:
        """The number of the last schema entry if it could not be applied, or else None.

        After such an entry, the server expects changesets for the wrong tables.
        """
        number: int | None = self.state("skipped_entry")
        return number

    def _migrate(self, number: int, payload: bytes) -> None:
        schema = apply_or_skip(self.database, self.schema, read_migration(payload))
        self.set_state("skipped_entry", number if schema is None else None)
        if schema is not None:
            self.database.execute("UPDATE _anvil_state SET value = ? WHERE name = 'schema'", (schema.document(),))
            self.tables = tables_of(self.database)
            self._invalidate("schema")

    def _invalidate(self, name: str) -> None:
        """Invalidate a cached property."""
        vars(self).pop(name, None)


def _earlier_hashes(state: Mapping[str, Any]) -> list[str]:
    return list(json.loads(state.get("sent_former", "[]")))


def base_copy_path(path: Path) -> Path:
    return path.with_name(path.name + SUFFIX)


def add_entry(database: apsw.Connection, entry: ReceivedEntry) -> None:
    statement = read_statement(entry.statement)
    row = (statement.index, statement.kind.value, entry.statement, entry.signature, entry.payload)
    database.execute("INSERT INTO _anvil_entry VALUES (?, ?, ?, ?, ?)", row)


def make_base_copy(path: Path, name: str, group: str, first: ReceivedEntry) -> None:
    """Create a base copy atomically from a schema entry or a snapshot.

    A schema yields a copy without rows or entries. A snapshot is stored as the copy's first entry.
    """
    is_snapshot = read_statement(first.statement).kind is EntryKind.SNAPSHOT

    def fill(database: apsw.Connection) -> None:
        if is_snapshot:
            schema = read_snapshot_schema(database)
        else:
            schema = parse_schema_document(first.payload)
            make_schema(database, schema, ("table",))
            tables = tables_of(database)
            advance_sequences(database, {name: number for name, number in schema.sequences if name in tables})
        database.execute(_INTERNAL_TABLES)
        rows: list[tuple[str, apsw.SQLiteValue]] = [("format", FORMAT), ("name", name), ("group", group)]
        database.executemany("INSERT INTO _anvil_state VALUES (?, ?)", [*rows, ("schema", schema.document())])
        if is_snapshot:
            add_entry(database, first)

    make_file(path, fill, replaces=True, content=first.payload if is_snapshot else b"")


def make_live_file(path: Path, agreed: BaseCopy) -> None:
    """Create the live file from the rows of the base copy. Raises `FileExistsError` if it exists."""

    def fill(database: apsw.Connection) -> None:
        copy_rows(database, agreed)
        add_conflicts(agreed.database, agreed.head[0], complete_new_file(database, agreed.schema))

    make_file(path, fill, replaces=False)


def snapshot_of(agreed: BaseCopy) -> bytes:
    """Return a snapshot of the agreed schema and rows, as the bytes of a SQLite file."""

    def fill(database: apsw.Connection) -> None:
        copy_rows(database, agreed)
        write_snapshot_schema(database, agreed.schema)

    with tempfile.TemporaryDirectory(dir=agreed.path.absolute().parent, prefix=f".{agreed.path.name}-") as folder:
        path = Path(folder) / "snapshot"
        make_file(path, fill, replaces=True)
        return path.read_bytes()


def copy_rows(database: apsw.Connection, agreed: BaseCopy) -> None:
    """Copy the tables and rows of the base copy into an empty database."""
    make_schema(database, agreed.schema, ("table",))
    database.execute("ATTACH ? AS agreed", (str(agreed.path.absolute()),))
    database.execute("BEGIN")
    for name, table in agreed.tables.items():
        columns = ", ".join(map(quote_identifier, table.columns))
        database.execute(
            f"INSERT INTO main.{quote_identifier(name)} ({columns}) SELECT {columns} FROM "
            f"agreed.{quote_identifier(name)}"
        )
    advance_sequences(database, read_sequences(database, "agreed"))
    database.execute("COMMIT")
    database.execute("DETACH agreed")


def make_file(path: Path, fill: Callable[[apsw.Connection], None], *, replaces: bool, content: bytes = b"") -> None:
    """Create a SQLite file atomically and durably, through a temporary file in the same directory.

    The file starts with the bytes of `content` and is then populated by `fill`.
    """
    descriptor, name = tempfile.mkstemp(dir=path.absolute().parent, prefix=f".{path.name}-")
    temporary = Path(name)
    try:
        with open(descriptor, "wb") as file:
            file.write(content)
        database = apsw.Connection(name)
        try:
            fill(database)
        finally:
            database.close()
        fsync_path(temporary)
        if replaces:
            temporary.replace(path)
        else:
            os.link(temporary, path)
    finally:
        temporary.unlink(missing_ok=True)
    fsync_path(path.absolute().parent)


def fsync_path(path: Path) -> None:
    descriptor = os.open(path, os.O_RDONLY)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)
