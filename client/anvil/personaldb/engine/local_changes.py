"""Finds what was changed in the live file since the last sync, without comparing all rows.

After each sync the agreed copy keeps digests of the live file's pages: at that moment the rows of both were equal. So
they can only differ now in rows of pages that have changed since, and in rows that entries have changed since. Where
that cannot be told all rows are compared. Must not know: groups, merging.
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
from anvil.personaldb.format.entries import Kind, read_statement
from anvil.personaldb.format.schema import NotShareable, Schema, read_schema
from anvil.personaldb.format.tables import BUSY_MILLISECONDS, Range, Tables, changes_in, difference
from anvil.personaldb.format.tables import joined as joined_changes
from anvil.personaldb.format.values import RawText, Row, name_of

_CHECKPOINT_MILLISECONDS: Final = 200
"""So long a program may keep us from emptying the write-ahead log; then all rows are compared."""
_MOST_RANGES: Final = 1_000
"""Of a table. Where more has changed all of it is compared."""


class Found(NamedTuple):
    schema: Schema
    """Of the live file. Where the group has another one, nothing else was looked at."""
    changes: bytes = b""
    """A changeset; empty where the files are equal."""
    pages: bytes = b""
    """To be remembered once these changes are agreed; empty where they cannot be known."""


class Touched(NamedTuple):
    """Of a table, where alone rows may differ."""

    ranges: list[Range]
    """Of rows' numbers in the live file."""
    keys: list[Row]
    """Primary keys, in both files."""


def find_changes(live: apsw.Connection, agreed: BaseCopy) -> Found:
    """`live` has the agreed copy attached. Raises `NotShareable` where a row cannot be synced."""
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
    """A transaction during which nobody changes the file. None where a part of it is in a write-ahead log."""
    if live.pragma("journal_mode") == "wal":
        live.set_busy_timeout(_CHECKPOINT_MILLISECONDS)
        with suppress(apsw.BusyError):
            live.wal_checkpoint("main", apsw.SQLITE_CHECKPOINT_TRUNCATE)
        live.set_busy_timeout(BUSY_MILLISECONDS)
    live.execute("BEGIN")
    try:
        list(live.execute("SELECT 1 FROM main.sqlite_schema LIMIT 1"))  # from here on it holds
        log = Path(live.filename_wal)
        if log.exists() and log.stat().st_size:
            yield None
            return
        # By SQLite's own hands: closing a file in any other way would give up its locks.
        file = apsw.VFSFile("", live.filename, [apsw.SQLITE_OPEN_MAIN_DB | apsw.SQLITE_OPEN_READONLY, 0])
        try:
            yield Image(lambda offset, length: file.xRead(length, offset), file.xFileSize())
        finally:
            file.xClose()
    finally:
        live.execute("ROLLBACK")


def _touched(live: apsw.Connection, agreed: BaseCopy, image: Image) -> tuple[dict[str, Touched | None] | None, bytes]:
    """By tables, and the digests of all pages. None: it cannot be told, or is too much to look at one by one."""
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
    """What the numbers by which SQLite orders a table's rows are."""

    KEY = "the primary key"
    HIDDEN = "of this file only"
    NONE = "there are none"


def _numbering(live: apsw.Connection, name: str) -> Numbering:
    if list(live.execute("SELECT 1 FROM pragma_table_list(?) WHERE schema = 'main' AND wr", (name,))):
        return Numbering.NONE
    # `INTEGER PRIMARY KEY DESC` is none of them: it has an index.
    has_index = list(live.execute("SELECT 1 FROM pragma_index_list(?, 'main') WHERE origin = 'pk'", (name,)))
    return Numbering.HIDDEN if has_index else Numbering.KEY


def _owners(live: apsw.Connection, changed: set[int]) -> set[int]:
    """Leaves with a row that goes on in one of these pages. Others of them are free."""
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
    """SQLite allows rows whose primary key is NULL, and does not see their changes."""
    for name, table in tables.items():
        if table.may_lack_key:
            lacking = " OR ".join(f"{name_of(table.columns[place])} IS NULL" for place in table.key)
            if list(live.execute(f"SELECT 1 FROM main.{name_of(name)} WHERE {lacking} LIMIT 1")):
                raise NotShareable(f"a row of the table {name!r} has no primary key (NULL): give it one")
