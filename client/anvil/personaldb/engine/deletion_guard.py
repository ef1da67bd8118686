"""Stops a sync that would delete most rows, or that would undo the group's changes because the file is an old copy."""

from __future__ import annotations

import json
from collections import Counter
from collections.abc import Collection
from contextlib import closing
from pathlib import Path
from typing import Final, NamedTuple

import apsw

from anvil.personaldb.engine.base_copy import BaseCopy
from anvil.personaldb.engine.errors import ConfirmationNeededError
from anvil.personaldb.engine.local_changes import find_changes
from anvil.personaldb.engine.pull import open_live
from anvil.personaldb.format.conversion import lineage_of
from anvil.personaldb.format.layout import layout_of
from anvil.personaldb.format.migration import Migration
from anvil.personaldb.format.sequences import read_sequences
from anvil.personaldb.format.values import quote_identifier

_MIN_ROWS_OF_FILE: Final = 10
_MIN_ROWS_OF_TABLE: Final = 100
_STATE: Final = "file_age"
_CHANGE_COUNTER: Final = slice(24, 28)
"""The position of the change counter in the header of a SQLite file."""


class _FileCounters(NamedTuple):
    """Counters that SQLite only increases. In WAL mode it does not count every commit."""

    commits: int
    schema_changes: int
    sequences: dict[str, int]

    def is_before(self, other: _FileCounters) -> bool:
        if self.commits < other.commits or self.schema_changes < other.schema_changes:
            return True
        # Rebuilding a table resets its sequence.
        return self.schema_changes == other.schema_changes and any(
            self.sequences.get(name, 0) < number for name, number in other.sequences.items()
        )


def check_changes(path: Path, base_copy: BaseCopy, changes: bytes) -> None:
    """Raise `ConfirmationNeededError` if a changeset deletes most rows of the file or of a large table."""
    _check_counts(path, base_copy, _count(changes, "DELETE"), ())


def check_migration(path: Path, base_copy: BaseCopy, migration: Migration, declared_drops: Collection[str]) -> None:
    """Raise `ConfirmationNeededError` if a migration deletes most rows of the file or of a large table.

    The rows of dropped tables count towards the file's total, unless the user has declared the drop.
    """
    sources = {name: source.table for name, source in lineage_of(base_copy.schema, migration).items()}
    deleted = Counter({sources[name]: count for name, count in _count(migration.changes, "DELETE").items()})
    dropped = base_copy.tables.keys() - {*sources.values(), *layout_of(migration.schema), *declared_drops}
    _check_counts(path, base_copy, deleted, dropped)


def check_age(path: Path, base_copy: BaseCopy) -> None:
    """Raise `ConfirmationNeededError` if the file is older than at the last sync, and would undo changes."""
    known = base_copy.state(_STATE)
    if known is None or not _read_counters(path).is_before(_FileCounters(*json.loads(known))):
        return
    with closing(open_live(path, base_copy.path)) as live:
        found = find_changes(live, base_copy)
    if not found.schema.statements:
        return  # An empty file is rejected elsewhere, even with a confirmation.
    deleted, changed, added = (_count(found.changes, kind).total() for kind in ("DELETE", "UPDATE", "INSERT"))
    if found.changes or found.schema != base_copy.schema:
        rows = f"delete {deleted:,} and change {changed:,} of the rows, and add {added:,},"
        effect = rows if found.changes else "replace the schema"
        raise ConfirmationNeededError(
            f"{path} seems to have been replaced by an older copy: this sync would {effect} on every device", path
        )


def record_age(path: Path, base_copy: BaseCopy) -> None:
    """Record the state for `check_age`, or clear it if the file does not exist."""
    age = json.dumps(_read_counters(path)) if path.exists() else None
    if age != base_copy.state(_STATE):
        base_copy.set_state(_STATE, age)


def advance_age(path: Path, base_copy: BaseCopy) -> None:
    """Make the file newer than every existing copy of it, before its changes are sent.

    In WAL mode, changes of rows may advance no counter. A new schema version only makes programs read the schema again.
    """
    with closing(open_live(path)) as live:
        if live.pragma("journal_mode") == "wal":
            live.execute("BEGIN IMMEDIATE")
            live.pragma("schema_version", live.pragma("schema_version") + 1)
            live.execute("COMMIT")
            record_age(path, base_copy)


def _read_counters(path: Path) -> _FileCounters:
    with closing(open_live(path)) as live:
        live.execute("BEGIN")
        sequences = read_sequences(live)
        _, header = live.read("main", 0, 0, _CHANGE_COUNTER.stop)
        return _FileCounters(int.from_bytes(header[_CHANGE_COUNTER]), live.pragma("schema_version"), sequences)


def _count(changes: bytes, operation: str) -> Counter[str]:
    return Counter(change.name for change in apsw.Changeset.iter(changes) if change.op == operation)


def _check_counts(path: Path, base_copy: BaseCopy, deleted: Counter[str], dropped: Collection[str]) -> None:
    if deleted.total() < _MIN_ROWS_OF_FILE and not dropped:
        return
    rows = {
        name: base_copy.database.execute(f"SELECT count(*) FROM {quote_identifier(name)}").get
        for name in base_copy.tables
    }
    is_most_of_table = any(count >= _MIN_ROWS_OF_TABLE and 2 * count > rows[name] for name, count in deleted.items())
    lost = deleted + Counter({name: rows[name] for name in dropped})
    if is_most_of_table or (lost.total() >= _MIN_ROWS_OF_FILE and 2 * lost.total() > sum(rows.values())):
        tables = ", ".join(f"{count:,} of {rows[name]:,} rows of {name}" for name, count in lost.most_common())
        raise ConfirmationNeededError(f"this sync would delete {tables} on every device", path)
