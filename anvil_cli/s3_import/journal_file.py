"""Keeps a journal's SQLite file in step with the record at the target, which has the last word.

Triggers queue every change in the table `unsent`, also those that release 0.3.0 makes after a rollback. Each file
numbers the batches that it sends. A target that lacks the last number is another deployment, or was restored from an
earlier backup, so it does not get the queued changes.
"""

# ruff: noqa: S608 - the names of tables and columns are constants

from __future__ import annotations

import fcntl
import hashlib
import json
import os
import sqlite3
import threading
import time
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import closing, contextmanager, suppress
from itertools import islice
from pathlib import Path
from typing import Any, Final

from anvil.s3.errors import FatalError
from anvil_cli.s3_import.target_record import TargetRecord

RecordedTables = Mapping[str, Sequence[str]]
"""The tables that the target stores, with the columns of their primary keys, of which there are at most two."""

PAGE_SIZE: Final = 500
_FORMAT: Final = 1
_BATCH_BYTES: Final = 256 << 10
_SEND_SECONDS: Final = 1.0
_SENDER: Final = "sender/"
_SCHEMA: Final = f"""
    PRAGMA journal_mode = WAL;
    PRAGMA synchronous = NORMAL;
    PRAGMA user_version = {_FORMAT};
    BEGIN IMMEDIATE;
    CREATE TABLE IF NOT EXISTS sender (id TEXT, batches INT);
    INSERT INTO sender SELECT hex(randomblob(8)), 0 WHERE NOT EXISTS (SELECT 1 FROM sender);
    CREATE TABLE IF NOT EXISTS unsent (id INTEGER PRIMARY KEY AUTOINCREMENT, tbl TEXT, key1 TEXT, key2 TEXT);
    CREATE INDEX IF NOT EXISTS unsent_by_key ON unsent (tbl, key1, key2);
"""


@contextmanager
def open_journal_file(path: Path, schema: str) -> Iterator[JournalFile]:
    """Open or create a journal file that only its owner can read. Its last changes are sent at the end."""
    create_journal_file(path)
    try:
        with closing(sqlite3.connect(path, timeout=60, isolation_level=None, check_same_thread=False)) as database:
            [(version,)] = database.execute("PRAGMA user_version")
            _require_format(version, f"the journal {path}")
            database.executescript(f"{_SCHEMA}{schema} COMMIT;")
            file = JournalFile(database, path)
            try:
                yield file
            except Exception:
                with suppress(FatalError):  # The next run sends them.
                    file.send()
                raise
            file.send()
    except sqlite3.DatabaseError as error:
        raise FatalError(f"cannot use the journal {path}: {error}; free some space, or remove it if damaged") from error


def create_journal_file(path: Path) -> None:
    """Create a file and its folders. Root gives them to the owner of the folder above, who may be a node."""
    try:
        for each in [each for each in (*reversed(path.parents), path) if not each.exists()]:
            if each == path:
                each.touch(mode=0o600)
            else:
                each.mkdir(mode=0o700, exist_ok=True)
            if os.geteuid() == 0 and (owner := each.parent.stat()).st_uid:
                os.chown(each, owner.st_uid, owner.st_gid, follow_symlinks=False)
    except OSError as error:
        raise FatalError(
            f"cannot write the journal {path}: {error.strerror}; choose a folder with --journal"
        ) from error


class JournalFile:
    """A thread-safe SQLite file. It is only local until `attach` is called."""

    def __init__(self, database: sqlite3.Connection, path: Path) -> None:
        self._database = database
        self._path = path
        self._lock = threading.RLock()
        self._record: TargetRecord | None = None
        self._tables: RecordedTables = {}
        self._send_at = 0.0

    @property
    def was_attached(self) -> bool:
        """Whether any target has received this file."""
        return self.run("SELECT batches FROM sender") != [(0,)]

    def run(self, statement: str, *parameters: object) -> list[Any]:
        with self._lock:
            return self._database.execute(statement, parameters).fetchall()

    def rows(self, query: str, *parameters: object) -> Iterator[Any]:
        """Stream a large result. No other thread may use the file meanwhile."""
        return self._database.execute(query, parameters)

    def write(self, statement: str, *parameters: object) -> None:
        """Change a recorded table. The target receives such changes in batches."""
        self.run(statement, *parameters)
        if time.monotonic() >= self._send_at:
            self._send_at = float("inf")  # The other threads need not wait.
            self.send()

    def fill(self, statement: str, rows: Iterable[Sequence[object]]) -> None:
        remaining = iter(rows)
        while page := list(islice(remaining, PAGE_SIZE)):
            with self.transaction("DEFERRED"):
                self._database.executemany(statement, page)

    @contextmanager
    def transaction(self, mode: str = "IMMEDIATE") -> Iterator[None]:
        with self._lock, self._database:
            self._database.execute(f"BEGIN {mode}")
            yield

    def attach(self, record: TargetRecord, tables: RecordedTables) -> None:
        """Replace the tables with the target's, apart from the changes that it has yet to receive, and send those."""
        self._tables = tables
        with self._exclusive():
            [(sender, batches)] = self.run("SELECT * FROM sender")
            received = self._download(record, sender)
            with self.transaction():
                if received < batches:
                    self.run("DELETE FROM unsent")
                    self.run("UPDATE sender SET id = hex(randomblob(8))")
                for table in tables:
                    self._merge(table, adds_own_rows=not batches)
            self._send_batch(record)
        self._record = record
        self.send()

    def send(self) -> None:
        """Send the changes that have been made so far."""
        if self._record is None:
            return
        with self._exclusive():
            [(last,)] = self.run("SELECT max(id) FROM unsent")
            while self.run("SELECT 1 FROM unsent WHERE id <= ? LIMIT 1", last):
                self._send_batch(self._record)
        self._send_at = time.monotonic() + _SEND_SECONDS

    @contextmanager
    def _exclusive(self) -> Iterator[None]:
        """Exclude other senders. Several commands may import different prefixes of one bucket."""
        path = self._path.with_suffix(".sending")
        create_journal_file(path)
        with path.open("ab") as file:
            with suppress(OSError):  # Some network drives do not support locks.
                fcntl.flock(file, fcntl.LOCK_EX)
            yield

    def _download(self, record: TargetRecord, sender: str) -> int:
        """Fill temporary tables from the target, and return the number of the last batch that it has from here."""
        received = 0
        with self.transaction("DEFERRED"):
            for table in self._tables:
                self.run(f"CREATE TEMP TABLE stored_{table} AS SELECT * FROM {table} WHERE 0")
            for key, value in record.entries(self._path.name):
                if key == _SENDER + sender:
                    received = int(value)
                elif not key.startswith(_SENDER):
                    version, table, *row = json.loads(value)
                    _require_format(version, "the import's record at the target")
                    if table in self._tables:
                        self.run(f"INSERT INTO stored_{table} VALUES ({', '.join('?' * len(row))})", *row)
        return received

    def _merge(self, table: str, *, adds_own_rows: bool) -> None:
        queue, key = "INSERT INTO unsent (tbl, key1, key2) SELECT", self._key(table, "own")
        for event in ("INSERT", "DELETE"):
            self.run(f"DROP TRIGGER IF EXISTS {table}_{event}")
        if adds_own_rows:
            self.run(f"{queue} {key} FROM {table} own EXCEPT SELECT {key} FROM stored_{table} own")
        is_sent = f"NOT EXISTS (SELECT 1 FROM unsent WHERE (tbl, key1, key2) = ({key}))"
        self.run(f"DELETE FROM {table} AS own WHERE {is_sent}")
        self.run(f"INSERT INTO {table} SELECT * FROM stored_{table} own WHERE {is_sent} ORDER BY 1")
        self.run(f"DROP TABLE stored_{table}")
        for event, row in (("INSERT", "new"), ("DELETE", "old")):
            action = f"{queue} {self._key(table, row)}"
            self.run(f"CREATE TRIGGER {table}_{event} AFTER {event} ON {table} BEGIN {action}; END")

    def _key(self, table: str, row: str) -> str:
        """Return the three SQL expressions that identify a row in `unsent`."""
        return ", ".join([f"'{table}'", *(f"{row}.{column}" for column in self._tables[table]), "''", "''"][:3])

    def _send_batch(self, record: TargetRecord) -> None:
        with self.transaction("DEFERRED"):
            [(sender, batches)] = self.run("SELECT * FROM sender")
            entries, size, last = {_SENDER + sender: str(batches + 1)}, 0, 0
            for number, table, *key in self.run("SELECT * FROM unsent ORDER BY id LIMIT ?", PAGE_SIZE):
                rows = self.run(f"SELECT * FROM {table} own WHERE ({self._key(table, 'own')}) = (?, ?, ?)", table, *key)
                value = json.dumps([_FORMAT, table, *rows[0]], separators=(",", ":")) if rows else ""
                size += len(json.dumps(value))
                if last and size > _BATCH_BYTES:
                    break
                entries[hashlib.sha256(json.dumps([table, *key]).encode()).hexdigest()[:32]], last = value, number
        record.write(self._path.name, entries)
        with self.transaction():
            self.run("DELETE FROM unsent WHERE id <= ?", last)
            self.run("UPDATE sender SET batches = batches + 1")


def _require_format(version: int, subject: str) -> None:
    if version > _FORMAT:
        raise FatalError(f"{subject} has format {version}, from a newer release: use that release")
