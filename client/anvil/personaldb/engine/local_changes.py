"""Finds what was changed in the live file since the last sync, without comparing all rows.

After each sync, when both files have equal rows, the base copy stores digests of the live file's pages. The files can
then differ only in the rows of pages that have changed since, and in rows that later entries have changed. If those
rows cannot be determined, all rows are compared.
"""

from __future__ import annotations

import enum
import json
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Final, NamedTuple

import apsw

from anvil.personaldb.engine.base_copy import BaseCopy
from anvil.personaldb.engine.keyed_changes import difference_by_keys
from anvil.personaldb.engine.pages import Image, joined, read, written
from anvil.personaldb.format.changesets import BUSY_MILLISECONDS, Range, Tables, changes_in, difference
from anvil.personaldb.format.changesets import joined as joined_changes
from anvil.personaldb.format.entries import Kind, read_statement
from anvil.personaldb.format.schema import NotShareable, Schema, read_schema
from anvil.personaldb.format.values import RawText, Row, name_of

_CHECKPOINT_MILLISECONDS: Final = 200
"""The maximum wait for a program that blocks the checkpoint of the write-ahead log. After it, all rows are compared."""
_MOST_RANGES: Final = 1_000
"""The maximum number of changed ranges per table. Above it, the whole table is compared."""


class Found(NamedTuple):
    schema: Schema
    """The schema of the live file. If it differs from the group's, the rows were not compared."""
    changes: bytes = b""
    """The local changes as a changeset, which is empty if the files are equal."""
    pages: bytes = b""
    """The page digests to store once the group has accepted the changes. Empty if they are unavailable."""


class Touched(NamedTuple):
    """The rows of a table that may differ between the live file and the base copy."""

    ranges: list[Range]
    """The ranges of rowids to compare in the live file."""
    keys: list[Row]
    """The primary keys to compare in both files."""


def find_changes(live: apsw.Connection, agreed: BaseCopy) -> Found:
    """Return the changes in `live`, which must have the base copy attached.

    Raises `NotShareable` if a row cannot be synced.
    """
    with _still(live) as image:
        schema = read_schema(live)
        if schema != agreed.schema:
            return Found(schema)
        touched, pages = (None, b"") if image is None else _touched(live, agreed, image)
        if touched is None:
            require_keys(live, agreed.tables)
            return Found(schema, difference(live, agreed.tables), pages)
        require_keys(live, {name: agreed.tables[name] for name in touched})
        ranges: dict[str, list[Range] | None] = {}
        found_changes = []
        for name, found in touched.items():
            table, kind = agreed.tables[name], _numbering(live, name)
            if found is None or kind is Numbering.NONE:
                ranges[name] = None
            elif kind is Numbering.KEY:
                ranges[name] = joined([*found.ranges, *(Range(*key * 2) for key in found.keys)])
            else:
                found_changes.append(difference_by_keys(live, name, table, joined(found.ranges), found.keys))
        found_changes.append(difference(live, agreed.tables, ranges))
        return Found(schema, joined_changes([changes for changes in found_changes if changes]), pages)


@contextmanager
def _still(live: apsw.Connection) -> Iterator[Image | None]:
    """Hold a read transaction and yield a stable image of the file, or None if its write-ahead log is not empty."""
    if live.pragma("journal_mode") == "wal":
        live.set_busy_timeout(_CHECKPOINT_MILLISECONDS)
        with suppress(apsw.BusyError):
            live.wal_checkpoint("main", apsw.SQLITE_CHECKPOINT_TRUNCATE)
        live.set_busy_timeout(BUSY_MILLISECONDS)
    live.execute("BEGIN")
    try:
        list(live.execute("SELECT 1 FROM main.sqlite_schema LIMIT 1"))  # The first read acquires the lock.
        log = Path(live.filename_wal)
        if log.exists() and log.stat().st_size:
            yield None
            return
        # Open the file through SQLite, because closing it in any other way would release its locks.
        file = apsw.VFSFile("", live.filename, [apsw.SQLITE_OPEN_MAIN_DB | apsw.SQLITE_OPEN_READONLY, 0])
        try:
            yield Image(lambda offset, length: file.xRead(length, offset), file.xFileSize())
        finally:
            file.xClose()
    finally:
        live.execute("ROLLBACK")


def _touched(live: apsw.Connection, agreed: BaseCopy, image: Image) -> tuple[dict[str, Touched | None] | None, bytes]:
    """Return the rows that may have changed, by table, and the digests of all pages.

    None, for one table or instead of the mapping, means that the rows are unknown or too many to compare individually.
    """
    roots = live.execute("SELECT name, rootpage FROM main.sqlite_schema WHERE rootpage > 0")
    trees = {name: image.tree(root) for name, root in [("sqlite_schema", 1), *roots]}
    digests = dict(image.digests(trees))
    pages = written(digests.values())
    last, former = agreed.live_pages
    entries = [(read_statement(entry.statement).kind, entry.payload) for _, entry in agreed.entries(after=last)]
    if not former or any(kind is Kind.SCHEMA for kind, _ in entries):
        return None, pages
    known = read(former)
    changed = {number for number, digest in digests.items() if digest not in known}
    changed |= _owners(live, changed.difference(*((*tree.leaves, *tree.inner) for tree in trees.values())))
    keys: dict[str, list[Row]] = {}
    for payload in (payload for kind, payload in entries if kind is Kind.CHANGESET):
        for change in changes_in(payload):
            keys.setdefault(change.table, []).append(change.key(agreed.tables[change.table]))
    touched: dict[str, Touched | None] = {}
    for name in agreed.tables:
        tree, found = trees[name], keys.get(name, [])
        leaves = changed & tree.leaves.keys()
        if leaves or found or changed & tree.inner:
            is_much = len(leaves) + len(found) > _MOST_RANGES
            is_odd = any(isinstance(value, RawText) for key in found for value in key)
            is_odd |= agreed.tables[name].integer_key and not all(isinstance(key[0], int) for key in found)
            touched[name] = None if is_much or is_odd else Touched([tree.leaves[leaf] for leaf in leaves], found)
    return touched, pages


class Numbering(enum.Enum):
    """The relation between a table's rowids and its primary key."""

    KEY = "the primary key"
    HIDDEN = "of this file only"
    NONE = "there are none"


def _numbering(live: apsw.Connection, name: str) -> Numbering:
    if list(live.execute("SELECT 1 FROM pragma_table_list(?) WHERE schema = 'main' AND wr", (name,))):
        return Numbering.NONE
    # `INTEGER PRIMARY KEY DESC` is not a rowid alias, and has an index.
    has_index = list(live.execute("SELECT 1 FROM pragma_index_list(?, 'main') WHERE origin = 'pk'", (name,)))
    return Numbering.HIDDEN if has_index else Numbering.KEY


def _owners(live: apsw.Connection, changed: set[int]) -> set[int]:
    """Return the leaf pages with a row that overflows into one of these pages. Free pages are ignored."""
    if not changed:
        return set()
    places: dict[str, set[str]] = {}
    for name, path in live.execute(
        "SELECT name, path FROM dbstat WHERE pagetype = 'overflow' AND pageno IN (SELECT value FROM json_each(?))",
        (json.dumps(list(changed)),),
    ):
        places.setdefault(name, set()).add(path[: path.rindex("/") + 1])
    found: set[int] = set()
    for name, paths in places.items():
        query = "SELECT pageno FROM dbstat WHERE name = ? AND path IN (SELECT value FROM json_each(?))"
        found.update(number for (number,) in live.execute(query, (name, json.dumps(list(paths)))))
    return found


def require_keys(live: apsw.Connection, tables: Tables) -> None:
    """Raise `NotShareable` if a row's primary key is NULL. SQLite allows such rows, but omits them from changesets."""
    for name, table in tables.items():
        if table.may_lack_key:
            lacking = " OR ".join(f"{name_of(table.columns[place])} IS NULL" for place in table.key)
            if list(live.execute(f"SELECT 1 FROM main.{name_of(name)} WHERE {lacking} LIMIT 1")):
                raise NotShareable(f"a row of the table {name!r} has no primary key (NULL): give it one")
