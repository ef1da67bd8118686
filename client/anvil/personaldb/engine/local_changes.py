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
from anvil.personaldb.engine.pages import DatabaseImage, merge_ranges, pack_digests, unpack_digests
from anvil.personaldb.format.changesets import BUSY_MILLISECONDS, KeyRange, Tables, changes_in, compute_changeset
from anvil.personaldb.format.changesets import concat_changesets as joined_changes
from anvil.personaldb.format.entries import EntryKind, read_statement
from anvil.personaldb.format.schema import NotShareable, SqliteSchema, read_schema
from anvil.personaldb.format.values import RawText, Row, quote_identifier

_CHECKPOINT_MILLISECONDS: Final = 200
"""The maximum wait for a program that blocks the checkpoint of the write-ahead log. After it, all rows are compared."""
_MAX_RANGES: Final = 1_000
"""The maximum number of changed ranges per table. Above it, the whole table is compared."""


class LocalChanges(NamedTuple):
    schema: SqliteSchema
    """The schema of the live file. If it differs from the group's, the rows were not compared."""
    changes: bytes = b""
    """The local changes as a changeset, which is empty if the files are equal."""
    pages: bytes = b""
    """The page digests to store once the group has accepted the changes. Empty if they are unavailable."""


class DirtyRows(NamedTuple):
    """The rows of a table that may differ between the live file and the base copy."""

    ranges: list[KeyRange]
    """The ranges of rowids to compare in the live file."""
    keys: list[Row]
    """The primary keys to compare in both files."""


def find_changes(live: apsw.Connection, base_copy: BaseCopy) -> LocalChanges:
    """Return the changes in `live`, which must have the base copy attached.

    Raises `NotShareable` if a row cannot be synced.
    """
    with _stable_image(live) as image:
        schema = read_schema(live)
        if schema != base_copy.schema:
            return LocalChanges(schema)
        touched, pages = (None, b"") if image is None else _find_dirty_rows(live, base_copy, image)
        if touched is None:
            require_keys(live, base_copy.tables)
            return LocalChanges(schema, compute_changeset(live, base_copy.tables), pages)
        require_keys(live, {name: base_copy.tables[name] for name in touched})
        ranges: dict[str, list[KeyRange] | None] = {}
        found_changes = []
        for name, found in touched.items():
            table, kind = base_copy.tables[name], _rowid_kind(live, name)
            if found is None or kind is RowidKind.NONE:
                ranges[name] = None
            elif kind is RowidKind.KEY:
                ranges[name] = merge_ranges([*found.ranges, *(KeyRange(*key * 2) for key in found.keys)])
            else:
                found_changes.append(difference_by_keys(live, name, table, merge_ranges(found.ranges), found.keys))
        found_changes.append(compute_changeset(live, base_copy.tables, ranges))
        return LocalChanges(schema, joined_changes([changes for changes in found_changes if changes]), pages)


@contextmanager
def _stable_image(live: apsw.Connection) -> Iterator[DatabaseImage | None]:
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
            yield DatabaseImage(lambda offset, length: file.xRead(length, offset), file.xFileSize())
        finally:
            file.xClose()
    finally:
        live.execute("ROLLBACK")


def _find_dirty_rows(
    live: apsw.Connection, base_copy: BaseCopy, image: DatabaseImage
) -> tuple[dict[str, DirtyRows | None] | None, bytes]:
    """Return the rows that may have changed, by table, and the digests of all pages.

    None, for one table or instead of the mapping, means that the rows are unknown or too many to compare individually.
    """
    roots = live.execute("SELECT name, rootpage FROM main.sqlite_schema WHERE rootpage > 0")
    trees = {name: image.tree(root) for name, root in [("sqlite_schema", 1), *roots]}
    digests = dict(image.digests(trees))
    pages = pack_digests(digests.values())
    last, former = base_copy.live_pages
    entries = [(read_statement(entry.statement).kind, entry.payload) for _, entry in base_copy.entries(after=last)]
    if not former or any(kind is EntryKind.SCHEMA for kind, _ in entries):
        return None, pages
    known = unpack_digests(former)
    changed = {number for number, digest in digests.items() if digest not in known}
    changed |= _overflow_owners(live, changed.difference(*((*tree.leaves, *tree.inner) for tree in trees.values())))
    keys: dict[str, list[Row]] = {}
    for payload in (payload for kind, payload in entries if kind is EntryKind.CHANGESET):
        for change in changes_in(payload):
            keys.setdefault(change.table, []).append(change.key(base_copy.tables[change.table]))
    touched: dict[str, DirtyRows | None] = {}
    for name in base_copy.tables:
        tree, found = trees[name], keys.get(name, [])
        leaves = changed & tree.leaves.keys()
        if leaves or found or changed & tree.inner:
            too_many = len(leaves) + len(found) > _MAX_RANGES
            has_unusual_key = any(isinstance(value, RawText) for key in found for value in key)
            has_unusual_key |= base_copy.tables[name].integer_key and not all(isinstance(key[0], int) for key in found)
            touched[name] = (
                None if too_many or has_unusual_key else DirtyRows([tree.leaves[leaf] for leaf in leaves], found)
            )
    return touched, pages


class RowidKind(enum.Enum):
    """The relation between a table's rowids and its primary key."""

    KEY = "the primary key"
    HIDDEN = "of this file only"
    NONE = "there are none"


def _rowid_kind(live: apsw.Connection, name: str) -> RowidKind:
    if list(live.execute("SELECT 1 FROM pragma_table_list(?) WHERE schema = 'main' AND wr", (name,))):
        return RowidKind.NONE
    # `INTEGER PRIMARY KEY DESC` is not a rowid alias, and has an index.
    has_index = list(live.execute("SELECT 1 FROM pragma_index_list(?, 'main') WHERE origin = 'pk'", (name,)))
    return RowidKind.HIDDEN if has_index else RowidKind.KEY


def _overflow_owners(live: apsw.Connection, changed: set[int]) -> set[int]:
    """Return the leaf pages with a row that overflows into one of these pages. Free pages are ignored."""
    if not changed:
        return set()
    paths_by_tree: dict[str, set[str]] = {}
    for name, path in live.execute(
        "SELECT name, path FROM dbstat WHERE pagetype = 'overflow' AND pageno IN (SELECT value FROM json_each(?))",
        (json.dumps(list(changed)),),
    ):
        paths_by_tree.setdefault(name, set()).add(path[: path.rindex("/") + 1])
    found: set[int] = set()
    for name, paths in paths_by_tree.items():
        query = "SELECT pageno FROM dbstat WHERE name = ? AND path IN (SELECT value FROM json_each(?))"
        found.update(number for (number,) in live.execute(query, (name, json.dumps(list(paths)))))
    return found


def require_keys(live: apsw.Connection, tables: Tables) -> None:
    """Raise `NotShareable` if a row's primary key is NULL. SQLite allows such rows, but omits them from changesets."""
    for name, table in tables.items():
        if table.has_nullable_key:
            lacking = " OR ".join(f"{quote_identifier(table.columns[index])} IS NULL" for index in table.key)
            if list(live.execute(f"SELECT 1 FROM main.{quote_identifier(name)} WHERE {lacking} LIMIT 1")):
                raise NotShareable(f"a row of the table {name!r} has no primary key (NULL): give it one")
