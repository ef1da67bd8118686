"""The options and the state that all steps of one bucket's import share."""

from __future__ import annotations

from dataclasses import dataclass
from pathlib import Path

from anvil.s3.client import ObjectPath
from anvil_cli.s3_import.journal import ImportJournal
from anvil_cli.s3_import.report import FindingRecorder, ImportReport
from anvil_cli.s3_import.stores import ImportSource, S3Store
from anvil_cli.transfers.workers import TransferPool


@dataclass(frozen=True, slots=True)
class ImportOptions:
    journal_folder: Path
    delete: bool = False
    delete_all: bool = False
    replace_older: bool = False
    restore_missing: bool = False
    skip: frozenset[str] = frozenset()
    """The names of the bucket settings that are not imported."""
    is_minio_migration: bool = False
    """Whether to import quotas too, and to reproduce MinIO's access rules for the imported users."""
    keeps_notifications: bool = False
    """Whether to import notification rules, because the source has stopped and no longer serves their receivers."""
    ignores_deletions: bool = False
    """Whether the source lacks versions because `remove-minio` has removed them, so that their copies must stay."""
    record_finding: FindingRecorder | None = None


@dataclass(frozen=True, slots=True)
class ImportContext:
    source: ImportSource
    target: S3Store
    place: ObjectPath
    """The bucket and prefix to import."""
    options: ImportOptions
    workers: TransferPool
    journal: ImportJournal
    report: ImportReport
    source_product: str
    """The source's Server header, in lower case."""

    @property
    def path(self) -> str:
        return f"/{self.place.bucket}"

    @property
    def probe(self) -> ObjectPath:
        """A key for requests that only probe the target. Nothing is stored under it."""
        return ObjectPath(self.place.bucket, f"{self.place.key}anvil-import-probe")

    def setting_name(self, name: str) -> str:
        return f"{self.place.bucket}?{name}"
