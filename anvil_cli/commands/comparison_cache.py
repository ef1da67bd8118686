"""Stores the states in which entries of two folders were equal, in one SQLite file for each pair of folders.

The cache only saves work. If it is missing, damaged, locked or cannot be written, contents are compared again.
"""

from __future__ import annotations

import hashlib
import json
import sqlite3
import threading
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Final

from anvil_cli.spool import ListingSpool, decode_name, encode_name

_BATCH_ROWS: Final = 1000
_BATCH_SECONDS: Final = 10.0
_UNUSED_SECONDS: Final = 90 * 86400
"""The time after which the file of an unused pair of folders is deleted."""
_DAMAGED: Final = (sqlite3.SQLITE_CORRUPT, sqlite3.SQLITE_NOTADB)


class ComparisonCache:
    """A thread-safe map from a name to the states of its two entries, and to the time of the source of a copy."""

    def __init__(self, folder: Path, addresses: Sequence[str]) -> None:
        self._path = folder / hashlib.sha256(json.dumps(addresses).encode()).hexdigest()[:32]
        self._database: sqlite3.Connection | None = None
        self._lock = threading.Lock()
        self._unsaved: list[tuple[bytes, str, float]] = []
        self._saved_at = time.monotonic()
        self._hits = 0

    def open(self) -> None:
        with self._tolerating_errors():
            self._path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
            self._path.touch(0o600)
            self._database = sqlite3.connect(self._path, check_same_thread=False)
            self._database.execute("PRAGMA synchronous = OFF")
            self._database.execute("CREATE TABLE IF NOT EXISTS pairs (name PRIMARY KEY, states, copied) WITHOUT ROWID")
        with suppress(OSError):
            for other in self._path.parent.iterdir():
                if time.time() - other.stat().st_mtime > _UNUSED_SECONDS:
                    other.unlink()

    def close(self) -> None:
        with self._tolerating_errors():
            self._save()
            self._disconnect()

    def get(self, name: str) -> tuple[str, float]:
        with self._tolerating_errors():
            query = "SELECT states, copied FROM pairs WHERE name = ?"
            if self._database and (rows := self._database.execute(query, (encode_name(name),)).fetchall()):
                self._hits += 1
                return rows[0][0], rows[0][1]
        return "", 0

    def put(self, name: str, states: str, copied: float = 0) -> None:
        with self._tolerating_errors():
            self._unsaved.append((encode_name(name), states, copied))
            self._hits += 1
            if len(self._unsaved) >= _BATCH_ROWS or time.monotonic() - self._saved_at > _BATCH_SECONDS:
                self._save()

    def prune(self, names: ListingSpool) -> None:
        """Delete the rows of other names, if this run has used fewer than half of all rows."""
        with self._tolerating_errors():
            if self._database and self._database.execute("SELECT count(*) FROM pairs").fetchone()[0] > 2 * self._hits:
                self._database.create_function("is_listed", 1, lambda name: decode_name(name) in names)
                with self._database:
                    self._database.execute("DELETE FROM pairs WHERE NOT is_listed(name)")

    def _save(self) -> None:
        rows, self._unsaved, self._saved_at = self._unsaved, [], time.monotonic()
        if self._database and rows:
            with self._database:
                self._database.executemany("INSERT OR REPLACE INTO pairs VALUES (?, ?, ?)", rows)

    def _disconnect(self) -> None:
        if self._database:
            self._database.close()
        self._database = None

    @contextmanager
    def _tolerating_errors(self) -> Iterator[None]:
        """Hold the lock. After an error, continue without the cache, and delete it if it is damaged."""
        with self._lock:
            try:
                yield
            except (OSError, sqlite3.Error) as error:
                self._disconnect()
                if getattr(error, "sqlite_errorcode", None) in _DAMAGED:
                    with suppress(OSError):
                        self._path.unlink()
