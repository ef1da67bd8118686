"""Compares the directories of a stopped MinIO with Anvil, and then removes MinIO's files from them."""

from __future__ import annotations

import shutil
import tempfile
from collections.abc import Sequence
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Final

from anvil.s3.client import ObjectPath
from anvil.s3.errors import CommandFailed, FatalError
from anvil_cli.minio_import.journal import MigrationJournal, open_migration_journal
from anvil_cli.minio_import.source import VolumeIdentities
from anvil_cli.minio_volume.activity import SYSTEM_DIRECTORY
from anvil_cli.minio_volume.drives import VolumeDrives
from anvil_cli.minio_volume.layout import bucket_directories
from anvil_cli.minio_volume.source import MinioVolume
from anvil_cli.output import CommandOutput, counted
from anvil_cli.s3_import.journal import ImportJournal, journal_folder, journal_paths, open_journal
from anvil_cli.s3_import.listing import ImportListingEntry, list_versions, source_versions
from anvil_cli.s3_import.minio_admin import MinioAdminClient
from anvil_cli.s3_import.report import ImportOutcome, ImportReport
from anvil_cli.s3_import.stores import S3Store
from anvil_cli.s3_import.version_reader import content_digest
from anvil_cli.session import CommandSession
from dataplane.shards.store.durable_directory import sync_directory
from dataplane.shards.store.identity import IDENTITY_FILE

TRASH_DIRECTORY: Final = ".minio-removed"
"""The directory into which the files are moved first, so that an interrupted removal leaves no partial volume."""
_LOSSES: Final = (ImportOutcome.FAILED, ImportOutcome.LEFT_OUT, ImportOutcome.CONFLICT)
_PROGRESS_SECONDS: Final = 10.0


@dataclass(slots=True)
class VolumeComparison:
    has_changes: bool = False
    """Whether an imported version has since been changed or deleted at the target."""
    has_losses: bool = False
    """Whether the volume has something that never reached the target, or that cannot be read there."""

    def add(self, report: ImportReport) -> None:
        self.has_changes |= report.has(ImportOutcome.KEPT)
        self.has_losses |= any(map(report.has, _LOSSES))


def compare_volume(session: CommandSession, volume: MinioVolume, target: S3Store, journals: Path) -> VolumeComparison:
    """Read every version on both sides, and print the differences. Raises `CommandFailed`."""
    folder, result, output = journal_folder(journals, volume, target), VolumeComparison(), session.output
    if not folder.is_dir():
        raise FatalError(
            f"{journals} records no import of this volume into {target.connection.endpoint.url}. Run "
            "`anvil import minio` first, or give the --to and --journal that it had"
        )
    output.log_progress(_PROGRESS_SECONDS)
    with open_migration_journal(folder) as migration:
        report = ImportReport(output, "identities and settings")
        _compare_configuration(volume, target, migration, report)
        report.summarize(label="part", is_comparison=True)
        result.add(report)
        for bucket in volume.bucket_names():
            report = ImportReport(output, bucket)
            with report.attempt(bucket):
                if bucket not in journal_paths(folder):
                    raise CommandFailed("it was never imported")
                with open_journal(folder, bucket) as journal:
                    _BucketComparison(volume, target, journal, report).run(session, ObjectPath(bucket))
            report.summarize(is_comparison=True)
            result.add(report)
    volume.require_unchanged()
    return result


def require_removable(drives: VolumeDrives) -> None:
    if drives.omitted:
        raise FatalError(
            f"MinIO has {counted(drives.omitted, 'more drive')} than these, whose files could not be compared later. "
            "Give all directories of `minio server`, also those of lost drives"
        )
    for drive in drives.present:
        if (drive / IDENTITY_FILE).exists():
            raise FatalError(f"{drive} is also a store of Anvil. Delete MinIO's buckets there yourself")


def move_to_trash(drives: Sequence[Path]) -> None:
    """Move the buckets and `.minio.sys` of each drive into `TRASH_DIRECTORY`. Raises `CommandFailed` or OSError."""
    trash = {}
    for drive in drives:  # A drive that cannot be written must stop the removal before it begins.
        (drive / TRASH_DIRECTORY).mkdir(exist_ok=True)
        trash[drive] = Path(tempfile.mkdtemp(dir=drive / TRASH_DIRECTORY))
    for drive in drives:
        for name in (*bucket_directories([str(drive)]), SYSTEM_DIRECTORY):
            (drive / name).rename(trash[drive] / name)
    for drive in drives:
        sync_directory(drive)


def empty_trash(paths: Sequence[Path], output: CommandOutput) -> bool:
    """Delete what `move_to_trash` has moved, and return whether there was anything. Raises OSError."""
    found = [path for path in paths if (path / TRASH_DIRECTORY).is_dir()]
    for path in found:
        shutil.rmtree(path / TRASH_DIRECTORY)
        output.result(f"Removed MinIO's files from {path}.", removed=str(path))
    return bool(found)


def _compare_configuration(
    volume: MinioVolume, target: S3Store, journal: MigrationJournal, report: ImportReport
) -> None:
    """Report the identities that no import has written, and the settings that the last import could not keep."""
    with report.attempt("identities"):
        for name, entity in VolumeIdentities(volume).read(MinioAdminClient(target).credential).entities.items():
            if name in journal.records or entity.is_expired:
                report.count(ImportOutcome.THERE)
            else:
                report.add(ImportOutcome.LEFT_OUT, name, "it was never imported")
    for outcome in _LOSSES:
        for item, detail in journal.findings(outcome):
            if "/" not in item:  # Objects are compared again.
                report.add(ImportOutcome.LEFT_OUT, item, detail)


@dataclass(frozen=True, slots=True)
class _BucketComparison:
    volume: MinioVolume
    target: S3Store
    journal: ImportJournal
    report: ImportReport

    def run(self, session: CommandSession, place: ObjectPath) -> None:
        copies = () if self.target.is_missing(place.bucket) else list_versions(self.target, place)
        self.journal.load(source_versions(self.volume.listing(place, self.report)), copies, source_has_versions=True)
        session.output.expect(self.journal.source_bytes())
        session.output.finalize_total()
        for with_empty_version in (False, True):
            keys = self.journal.source_keys(with_empty_version=with_empty_version)
            session.workers.run(partial(self._compare_key, key) for key in keys)

    def _compare_key(self, key: str) -> None:
        for version in self.journal.source_versions(key):
            listed = version.listed
            copy = self.journal.target(key, version.target_id) or self.journal.target(key, version.derived_id)
            with self.report.attempt(listed):
                self._compare(listed, copy)
            self.report.output.advance(listed.size)

    def _compare(self, listed: ImportListingEntry, copy: ImportListingEntry | None) -> None:
        record = self.journal.record(listed.place.key, listed.version_id)
        wanted = self.volume.attributes(listed, has_object_lock=True)
        has_content = copy is not None and self._has_same_content(listed, copy)
        has_lock = wanted.hold or wanted.retention is not None
        if copy is not None and has_content and self.target.attributes(copy, has_object_lock=has_lock) == wanted:
            self.report.count(ImportOutcome.THERE)
        elif record is None or not record.matches_source(listed) or record.attributes != wanted:
            self.report.add(ImportOutcome.LEFT_OUT, listed, "it was never imported in this state")
        elif copy is not None and record.matches_target(copy) and not has_content:
            raise CommandFailed("its copy has other content, although it has not been replaced")
        else:
            self.report.add(ImportOutcome.KEPT, listed, "it was changed or deleted at the target after its import")

    def _has_same_content(self, listed: ImportListingEntry, copy: ImportListingEntry) -> bool:
        if (listed.size, listed.is_marker) != (copy.size, copy.is_marker):
            return False
        return content_digest(self.volume.reader(listed)) == content_digest(self.target.reader(copy, copy.etag))
