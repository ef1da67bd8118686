"""Detects commits in the embedded PostgreSQL server from the modification times of its WAL files.

This costs about a hundredth as much as a query.
"""

from __future__ import annotations

import time
from pathlib import Path

MIN_MTIME_AGE_NS = 100_000_000
"""The minimum age of a modification time before it is trusted.

It exceeds one tick of the file system's clock, within which two writes are indistinguishable.
"""


class WalActivity:
    def __init__(self, postgres: Path) -> None:
        """Monitor the WAL of the embedded server in the directory `postgres`."""
        self._directory = postgres / "data" / "pg_wal"
        self._watched: list[Path] = []
        self._mtimes: list[int] = []
        """The last observed modification times, or an empty list if they were too recent to trust."""

    def is_untouched(self) -> bool:
        """Return True only if it is certain that no WAL has been written since the last call."""
        try:
            if self._watched and self._mtimes == [path.stat().st_mtime_ns for path in self._watched]:
                return True
            self._watched = self._paths_to_watch()
            times = [path.stat().st_mtime_ns for path in self._watched]
        except OSError, ValueError:  # A WAL file was removed concurrently, or there is none.
            self._watched = []
            return False
        self._mtimes = times if max(times) + MIN_MTIME_AGE_NS < time.time_ns() else []
        return False

    def _paths_to_watch(self) -> list[Path]:
        """Return the WAL directory and the current and next segments. The next write modifies one of them."""
        written = {path.name: path.stat().st_mtime_ns for path in self._directory.iterdir() if path.is_file()}
        latest = max(written, key=written.__getitem__)
        following = sorted(name for name in written if name > latest)[:1]
        return [self._directory, *(self._directory / name for name in (latest, *following))]
