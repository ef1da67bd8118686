"""Records the imported identities and the findings for the final report. It holds no secret keys."""

from __future__ import annotations

import hashlib
import hmac
import json
import shutil
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import asdict, dataclass, field
from pathlib import Path
from typing import Final, NamedTuple

from anvil_cli.minio_import.entities import FINGERPRINT, EntityKind, EntityName, Fields
from anvil_cli.s3_import.journal_file import JournalFile, RecordedTables, create_journal_file, open_journal_file
from anvil_cli.s3_import.journal_set import JournalSet
from anvil_cli.s3_import.report import DELETED_AT_TARGET, INCOMPLETE, ImportOutcome
from anvil_cli.transfers.locks import locked_file

IDENTITIES: Final = "identities"
SETTINGS: Final = "settings"
BUCKETS: Final = "buckets"
_UNFINISHED: Final = "their import was interrupted; run `anvil import minio` again"
_RECORDED_TABLES: Final[RecordedTables] = {
    "entities": ("kind", "name"),
    "deleted_entities": ("kind", "name"),
    "fingerprint_keys": ("checksum",),
    "configurations": ("bucket",),
    "gaps": ("name", "detail"),
}
_SCHEMA: Final = """
    CREATE TABLE IF NOT EXISTS entities (kind TEXT, name TEXT, record TEXT, PRIMARY KEY (kind, name));
    CREATE TABLE IF NOT EXISTS findings (
        outcome TEXT, name TEXT, detail TEXT, is_lasting INT, PRIMARY KEY (outcome, name, detail)
    ) WITHOUT ROWID;
    CREATE TABLE IF NOT EXISTS deleted_entities (kind TEXT, name TEXT, fingerprint TEXT, PRIMARY KEY (kind, name));
    CREATE TABLE IF NOT EXISTS fingerprint_keys (checksum TEXT PRIMARY KEY);
    CREATE TABLE IF NOT EXISTS configurations (bucket TEXT PRIMARY KEY, digest TEXT);
    CREATE TABLE IF NOT EXISTS gaps (name TEXT, detail TEXT, outcome TEXT, part TEXT, PRIMARY KEY (name, detail));
    CREATE TEMP TABLE new_gaps (name TEXT, detail TEXT, outcome TEXT);
"""


class ImportGap(NamedTuple):
    """Something of the source that the last run could not bring to the target."""

    name: str
    detail: str
    outcome: ImportOutcome
    part: str

    @property
    def may_lack_objects(self) -> bool:
        is_setting = self.part != BUCKETS or "?" in self.name.partition("/")[0]
        return not is_setting and self.outcome is not ImportOutcome.GONE

    @property
    def may_lack_settings(self) -> bool:
        return (self.part != BUCKETS or "/" not in self.name) and self.outcome is not ImportOutcome.GONE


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
def open_migration_journal(journals: JournalSet) -> Iterator[MigrationJournal]:
    folder = journals.folder
    busy = f"another import is using the journal in {folder}; wait until it ends"
    create_journal_file(folder / "identities.lock")
    with locked_file(folder / "identities.lock", busy), open_journal_file(folder / "identities.db", _SCHEMA) as file:
        if not file.was_attached:
            _derive_gaps(file)
        if journals.record is not None:
            file.attach(journals.record, _RECORDED_TABLES)
        yield MigrationJournal(file, journals)


def has_reported_gaps(root: Path) -> bool:
    """Return whether the last report of a journal below `root` names a gap. Raises `FatalError` or OSError."""
    for path in root.glob("*/identities.db"):
        with tempfile.TemporaryDirectory() as folder:  # SQLite would write next to the original.
            for each in path.parent.glob(f"{path.name}*"):
                shutil.copyfile(each, Path(folder, each.name))
            with open_journal_file(Path(folder, path.name), _SCHEMA) as file:
                _derive_gaps(file)
                if file.run("SELECT 1 FROM gaps LIMIT 1"):
                    return True
    return False


def _derive_gaps(file: JournalFile) -> None:
    """Take the gaps from the last report, which is all that release 0.3.0 has recorded."""
    for outcome, name, detail in file.rows("SELECT outcome, name, detail FROM findings"):
        if _is_gap(ImportOutcome[outcome], detail):
            part = IDENTITIES if name == IDENTITIES or " " in name.partition("/")[0] else BUCKETS
            file.run("INSERT OR IGNORE INTO gaps VALUES (?, ?, ?, ?)", name, detail, outcome, part)


def _is_gap(outcome: ImportOutcome, detail: str) -> bool:
    is_deliberate = outcome is ImportOutcome.CONFLICT and detail.startswith(DELETED_AT_TARGET)
    return outcome in (*INCOMPLETE, ImportOutcome.FAILED) and not is_deliberate


class MigrationJournal:
    def __init__(self, file: JournalFile, journals: JournalSet) -> None:
        self._file = file
        self._target = journals.record
        self.records = {
            EntityName(EntityKind(kind), name): EntityRecord(**json.loads(record))
            for kind, name, record in file.rows("SELECT kind, name, record FROM entities")
        }

    def save(self, entity: EntityName, record: EntityRecord) -> None:
        self.records[entity] = record
        is_intention = bool(record.pending or record.is_suspended)  # It must be durable before the target acts on it.
        self._file.run(f"PRAGMA synchronous = {'FULL' if is_intention else 'NORMAL'}")
        self._file.write("REPLACE INTO entities VALUES (?, ?, ?)", *entity, json.dumps(asdict(record)))
        self._file.run("PRAGMA synchronous = NORMAL")
        if is_intention:
            self._file.send()

    def forget(self, entity: EntityName) -> None:
        self.records.pop(entity, None)
        self._file.write("DELETE FROM entities WHERE kind = ? AND name = ?", *entity)

    def mark_deleted(self, entity: EntityName, *, with_any_secret: bool) -> None:
        """Forget a key's record, but remember that the key was deleted at the target."""
        fingerprint = None if with_any_secret else self.records[entity].imported.get(FINGERPRINT)
        self._file.write("REPLACE INTO deleted_entities VALUES (?, ?, ?)", *entity, fingerprint)
        self.forget(entity)

    def add_fingerprint_key(self, key: str) -> None:
        """Record a short checksum of the key that makes this run's fingerprints."""
        if any(each.has_key for each in self.records) and not self._file.run("SELECT 1 FROM fingerprint_keys"):
            self._file.write("INSERT INTO fingerprint_keys VALUES ('unknown')")  # Release 0.3.0 has recorded none.
        checksum = hmac.digest(key.encode(), b"import", "sha256").hex()[:6]
        self._file.write("INSERT OR IGNORE INTO fingerprint_keys VALUES (?)", checksum)

    def was_deleted(self, entity: EntityName, fields: Fields) -> bool:
        """Return whether the entity was deleted at the target, unless it is known to have a new secret key."""
        rows = self._file.run("SELECT fingerprint FROM deleted_entities WHERE kind = ? AND name = ?", *entity)
        if rows and len(self._file.run("SELECT 1 FROM fingerprint_keys LIMIT 2")) > 1:
            return True  # The same secret has another fingerprint under another key.
        return rows in ([(None,)], [(fields.get(FINGERPRINT),)])

    def forget_deletions(self) -> None:
        self._file.write("DELETE FROM deleted_entities")

    def configuration(self, name: str) -> str | None:
        """Return the digest that a volume's bucket settings, or a server setting, had at the last import."""
        rows = self._file.run("SELECT digest FROM configurations WHERE bucket = ?", name)
        return rows[0][0] if rows else None

    def save_configuration(self, name: str, digest: str) -> None:
        self._file.write("REPLACE INTO configurations VALUES (?, ?)", name, digest)

    @contextmanager
    def importing(self, part: str) -> Iterator[None]:
        """Replace a part's gaps with the block's findings. A part that is skipped or interrupted keeps its gaps."""
        self._file.run("REPLACE INTO gaps VALUES (?, ?, ?, ?)", part, _UNFINISHED, ImportOutcome.FAILED.name, part)
        self.publish_state(is_finished=False)
        yield
        with self._file.transaction():
            self._file.run("DELETE FROM gaps WHERE part = ?", part)
            self._file.run("REPLACE INTO gaps SELECT *, ? FROM new_gaps", part)
            self._file.run("DELETE FROM new_gaps")

    def gaps(self) -> Iterator[ImportGap]:
        for name, detail, outcome, part in self._file.rows("SELECT * FROM gaps ORDER BY name, detail"):
            yield ImportGap(name, detail, ImportOutcome[outcome], part)

    def publish_state(self, *, is_finished: bool = True) -> str:
        """Update the target's status, and return its message, which is "" if the import is complete or accepted."""
        count, digest = 0, hashlib.sha256()
        for gap in self.gaps():
            count += 1
            digest.update(json.dumps([gap.name, gap.outcome.name]).encode())
        if self._target is None:
            return "The import from MinIO is incomplete." if count else ""
        self._file.send()
        return self._target.set_state(count, digest.hexdigest(), is_finished=is_finished)

    def clear_findings(self) -> None:
        """Remove the findings that a new run would make again."""
        self._file.run("DELETE FROM findings WHERE NOT is_lasting")

    def add_finding(self, outcome: ImportOutcome, name: object, detail: object) -> None:
        """Record a finding from any thread. Changes to objects are kept, because later runs do not see them."""
        is_lasting = outcome is ImportOutcome.CHANGED and not isinstance(name, str | EntityName)
        self._file.run("REPLACE INTO findings VALUES (?, ?, ?, ?)", outcome.name, str(name), str(detail), is_lasting)
        if _is_gap(outcome, str(detail)):
            self._file.run("INSERT INTO new_gaps VALUES (?, ?, ?)", str(name), str(detail), outcome.name)

    def findings(self, outcome: ImportOutcome) -> Iterator[tuple[str, str]]:
        """Return the name and detail of each finding with this outcome."""
        query = "SELECT name, detail FROM findings WHERE outcome = ? ORDER BY name, detail"
        return self._file.rows(query, outcome.name)
