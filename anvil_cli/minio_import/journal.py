"""Records the imported identities and the findings for the final report. It holds no secret keys."""

from __future__ import annotations

import json
import sqlite3
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import asdict, dataclass, field
from pathlib import Path
from typing import Final

from anvil_cli.minio_import.entities import EntityKind, EntityName, Fields
from anvil_cli.s3_import.journal import open_database
from anvil_cli.s3_import.report import ImportOutcome
from anvil_cli.transfers.locks import locked_file

_SCHEMA: Final = """
    CREATE TABLE IF NOT EXISTS entities (kind TEXT, name TEXT, record TEXT, PRIMARY KEY (kind, name));
    CREATE TABLE IF NOT EXISTS findings (
        outcome TEXT, name TEXT, detail TEXT, is_lasting INT, PRIMARY KEY (outcome, name, detail)
    ) WITHOUT ROWID;
"""


@dataclass(slots=True)
class EntityRecord:
    imported: Fields = field(default_factory=dict)
    """The source's fields as they were last applied."""
    pending: Fields = field(default_factory=dict)
    """The changes that were about to be written. After an interruption, the target may have any of them."""
    id: str | None = None
    """The target's ID for the entity, or None until its creation is confirmed."""
    secret_revision: str = ""
    is_suspended: bool = False
    """Whether the import disabled the key in order to change its rights, and has yet to enable it again."""
    is_adopted: bool = False
    """Whether the target already had an equal entity."""


@contextmanager
def open_migration_journal(folder: Path) -> Iterator[MigrationJournal]:
    busy = f"another import is using the journal in {folder}; wait until it ends"
    with open_database(folder / "identities.db", _SCHEMA) as database, locked_file(folder / "identities.lock", busy):
        yield MigrationJournal(database)


class MigrationJournal:
    def __init__(self, database: sqlite3.Connection) -> None:
        self._database = database
        self._lock = threading.Lock()
        self.records = {
            EntityName(EntityKind(kind), name): EntityRecord(**json.loads(record))
            for kind, name, record in database.execute("SELECT kind, name, record FROM entities")
        }

    def save(self, entity: EntityName, record: EntityRecord) -> None:
        self.records[entity] = record
        # An intention must be on disk before the target acts on it.
        self._database.execute(f"PRAGMA synchronous = {'FULL' if record.pending or record.is_suspended else 'NORMAL'}")
        self._database.execute("REPLACE INTO entities VALUES (?, ?, ?)", (*entity, json.dumps(asdict(record))))
        self._database.execute("PRAGMA synchronous = NORMAL")

    def forget(self, entity: EntityName) -> None:
        self.records.pop(entity, None)
        self._database.execute("DELETE FROM entities WHERE kind = ? AND name = ?", entity)

    def clear_findings(self) -> None:
        """Remove the findings that a new run would make again."""
        self._database.execute("DELETE FROM findings WHERE NOT is_lasting")

    def add_finding(self, outcome: ImportOutcome, name: object, detail: object) -> None:
        """Record a finding from any thread. Changes to objects are kept, because later runs do not see them."""
        is_lasting = outcome is ImportOutcome.CHANGED and not isinstance(name, str | EntityName)
        row = (outcome.name, str(name), str(detail), is_lasting)
        with self._lock:
            self._database.execute("REPLACE INTO findings VALUES (?, ?, ?, ?)", row)

    def findings(self, outcome: ImportOutcome) -> Iterator[tuple[str, str]]:
        """Return the name and detail of each finding with this outcome."""
        query = "SELECT name, detail FROM findings WHERE outcome = ? ORDER BY name, detail"
        return self._database.execute(query, (outcome.name,))
