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
from anvil.personaldb.format.values import name_of

_MIN_ROWS_OF_FILE: Final = 10
_MIN_ROWS_OF_TABLE: Final = 100
_STATE: Final = "file_age"
_CHANGE_COUNTER: Final = slice(24, 28)
"""The position of the change counter in the header of a SQLite file."""


class _Age(NamedTuple):
    """Counters that SQLite only increases. In WAL mode it does not count every commit."""

    commits: int
    schema_changes: int
    sequences: dict[str, int]

    def is_before(self, other: _Age) -> bool:
        if self.commits < other.commits or self.schema_changes < other.schema_changes:
            return True
        # Rebuilding a table resets its sequence.
        return self.schema_changes == other.schema_changes and any(
            self.sequences.get(name, 0) < number for name, number in other.sequences.items()
        )


def check_changes(path: Path, agreed: BaseCopy, changes: bytes) -> None:
    """Raise `ConfirmationNeededError` if a changeset deletes most rows of the file or of a large table."""
    _check_counts(path, agreed, _count(changes, "DELETE"), ())


def check_migration(path: Path, agreed: BaseCopy, migration: Migration, declared_drops: Collection[str]) -> None:
    """Raise `ConfirmationNeededError` if a migration deletes most rows of the file or of a large table.

    The rows of dropped tables count towards the file's total, unless the user has declared the drop.
    """
    sources = {name: source.table for name, source in lineage_of(agreed.schema, migration).items()}
    deleted = Counter({sources[name]: count for name, count in _count(migration.changes, "DELETE").items()})
    dropped = agreed.tables.keys() - {*sources.values(), *layout_of(migration.schema), *declared_drops}
    _check_counts(path, agreed, deleted, dropped)


def check_age(path: Path, agreed: BaseCopy) -> None:
    """Raise `ConfirmationNeededError` if the file is older than at the last sync, and would undo changes."""
    known = agreed.state(_STATE)
    if known is None or not _age(path).is_before(_Age(*json.loads(known))):
        return
    with closing(open_live(path, agreed.path)) as live:
        found = find_changes(live, agreed)
    if not found.schema.statements:
        return  # An empty file is rejected elsewhere, even with a confirmation.
    deleted, changed = (_count(found.changes, operation).total() for operation in ("DELETE", "UPDATE"))
    if deleted or changed or found.schema != agreed.schema:
        effect = (
            f"delete {deleted:,} and change {changed:,} of the rows" if deleted or changed else "replace the schema"
        )
        raise ConfirmationNeededError(
            f"{path} seems to have been replaced by an older copy: this sync would {effect} on every device", path
        )


def remember_age(path: Path, agreed: BaseCopy) -> None:
    """Record the state for `check_age`, or clear it if the file does not exist."""
    age = json.dumps(_age(path)) if path.exists() else None
    if age != agreed.state(_STATE):
        agreed.set_state(_STATE, age)


def _age(path: Path) -> _Age:
    with closing(open_live(path)) as live:
        live.execute("BEGIN")
        sequences = read_sequences(live)
        _, header = live.read("main", 0, 0, _CHANGE_COUNTER.stop)
        return _Age(int.from_bytes(header[_CHANGE_COUNTER]), live.pragma("schema_version"), sequences)


def _count(changes: bytes, operation: str) -> Counter[str]:
    return Counter(change.name for change in apsw.Changeset.iter(changes) if change.op == operation)


def _check_counts(path: Path, agreed: BaseCopy, deleted: Counter[str], dropped: Collection[str]) -> None:
    if deleted.total() < _MIN_ROWS_OF_FILE and not dropped:
        return
    rows = {name: agreed.database.execute(f"SELECT count(*) FROM {name_of(name)}").get for name in agreed.tables}
    is_most_of_table = any(count >= _MIN_ROWS_OF_TABLE and 2 * count > rows[name] for name, count in deleted.items())
    lost = deleted + Counter({name: rows[name] for name in dropped})
    if is_most_of_table or (lost.total() >= _MIN_ROWS_OF_FILE and 2 * lost.total() > sum(rows.values())):
        tables = ", ".join(f"{count:,} of {rows[name]:,} rows of {name}" for name, count in lost.most_common())
        raise ConfirmationNeededError(f"this sync would delete {tables} on every device", path)
