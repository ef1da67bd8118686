"""A listing sorted by name, in a temporary database so that memory does not grow with it.

Listings are sorted here because not every store returns keys in order: SeaweedFS lists `a/x` before `a.txt`.
"""

from __future__ import annotations

import sqlite3
from collections.abc import Iterable, Iterator
from typing import Self

from anvil.s3.errors import CommandFailed
from anvil_cli.tree_diff import TreeEntry


class ListingSpool:
    """A sorted, disk-backed collection of entries. Use it as a context manager and from a single thread."""

    def __init__(self) -> None:
        self._database = sqlite3.connect("")  # An empty name creates a temporary database, which spills to disk.
        self._database.execute("PRAGMA journal_mode = OFF")
        self._database.execute(
            "CREATE TABLE entries (name, origin, size, modified, etag, may_be_link, version, changed_ns,"
            " PRIMARY KEY (name, origin)) WITHOUT ROWID"
        )
        self.is_empty = True

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self._database.close()

    def extend(self, entries: Iterable[TreeEntry], origin: int = 0) -> None:
        """Add entries. `origin` distinguishes entries with the same name from different sources."""
        rows = (
            (
                encode_name(one.name),
                origin,
                one.size,
                one.modified,
                one.etag,
                one.may_be_link,
                one.version,
                one.changed_ns,
            )
            for one in entries
        )
        try:
            added = self._database.executemany("INSERT OR REPLACE INTO entries VALUES (?, ?, ?, ?, ?, ?, ?, ?)", rows)
        except sqlite3.OperationalError as error:
            raise CommandFailed(f"a listing cannot be stored ({error}): set TMPDIR to a folder with room") from error
        self.is_empty = self.is_empty and added.rowcount < 1

    def __iter__(self) -> Iterator[TreeEntry]:
        return (entry for _, entry in self.with_origins())

    def with_origins(self) -> Iterator[tuple[int, TreeEntry]]:
        for name, origin, size, modified, etag, may_be_link, *rest in self._database.execute(
            "SELECT * FROM entries ORDER BY name, origin"
        ):
            yield (
                origin,
                TreeEntry(decode_name(name), size, modified, etag, bool(may_be_link), *rest),
            )

    def __contains__(self, name: str) -> bool:
        return self._has(encode_name(name), encode_name(name) + b"\0")

    def has_below(self, folder: str) -> bool:
        """Return whether any name begins with `folder` and a slash."""
        return self._has(encode_name(folder) + b"/", encode_name(folder) + b"0")

    def _has(self, first: bytes, end: bytes) -> bool:
        query = "SELECT 1 FROM entries WHERE name >= ? AND name < ? LIMIT 1"
        return not self.is_empty and self._database.execute(query, (first, end)).fetchone() is not None


def encode_name(name: str) -> bytes:
    """Encode a name as UTF-8, which sorts in code point order. Surrogates from non-UTF-8 file names are preserved."""
    return name.encode(errors="surrogatepass")


def decode_name(encoded: bytes) -> str:
    return encoded.decode(errors="surrogatepass")
