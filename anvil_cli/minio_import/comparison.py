"""Compares the directories of a stopped MinIO with Anvil, and finds the files that may be removed."""

from __future__ import annotations

from dataclasses import dataclass
from functools import partial
from typing import Final

from anvil.s3.client import ObjectPath
from anvil.s3.errors import CommandFailed
from anvil_cli.minio_import.entities import ENABLED, EXPIRATION, FINGERPRINT, EntityName, SourceEntity, differing
from anvil_cli.minio_import.journal import EntityRecord, MigrationJournal, open_migration_journal
from anvil_cli.minio_import.migration import configuration_digest
from anvil_cli.minio_import.removal import VolumeRemoval
from anvil_cli.minio_import.source import VolumeIdentities
from anvil_cli.minio_import.target import IdentityTarget
from anvil_cli.minio_import.volume_files import files_of_key, without_stores
from anvil_cli.minio_volume.source import MinioVolume
from anvil_cli.s3_import.journal import ImportJournal
from anvil_cli.s3_import.journal_set import JournalSet
from anvil_cli.s3_import.listing import ImportListingEntry, list_versions, source_versions
from anvil_cli.s3_import.report import ImportOutcome, ImportReport
from anvil_cli.s3_import.stores import S3Store
from anvil_cli.s3_import.version_reader import content_digest
from anvil_cli.session import CommandSession

_LOSSES: Final = (ImportOutcome.FAILED, ImportOutcome.LEFT_OUT, ImportOutcome.CONFLICT)
_PROGRESS_SECONDS: Final = 10.0


@dataclass(slots=True)
class VolumeComparison:
    has_changes: bool = False
    """Whether an imported version has since been changed or deleted at the target."""
    has_losses: bool = False
    """Whether the volume has an object that never reached the target, or that one side cannot read."""
    lacks_settings: bool = False


def compare_volume(
    session: CommandSession, volume: MinioVolume, target: S3Store, journals: JournalSet, removal: VolumeRemoval
) -> VolumeComparison:
    """Read every version on both sides, print the differences, and give the verified files to `removal`.

    These include the versions that were changed at the target, which the caller must accept. Raises `CommandFailed`.
    """
    result, output = VolumeComparison(), session.output
    output.log_progress(_PROGRESS_SECONDS)
    buckets = without_stores(volume.drives, volume.bucket_names())
    with open_migration_journal(journals) as migration:
        report = ImportReport(output, "identities and settings")
        with report.attempt("identities"):
            _compare_identities(volume, IdentityTarget(target), migration, report)
        _compare_settings(volume, buckets, migration, report)
        report.summarize(label="part", is_comparison=True)
        result.lacks_settings = any(map(report.has, _LOSSES))
        for bucket in buckets:
            report = ImportReport(output, bucket)
            with report.attempt(bucket):
                if not journals.has_bucket(bucket):
                    raise CommandFailed("it was never imported")
                with journals.open(bucket) as journal:
                    _BucketComparison(volume, target, journal, report, removal).run(session, ObjectPath(bucket))
            report.summarize(is_comparison=True)
            result.has_changes |= report.has(ImportOutcome.KEPT)
            result.has_losses |= any(map(report.has, _LOSSES))
    volume.require_unchanged()
    journals.require_received()  # Another server may have taken the target's address meanwhile.
    return result


def _compare_identities(
    volume: MinioVolume, target: IdentityTarget, journal: MigrationJournal, report: ImportReport
) -> None:
    source = VolumeIdentities(volume)
    identities = source.read(target.admin.credential)
    entities = identities.entities
    for name, entity in entities.items():
        record = journal.records.get(name)
        if record is None and not (entity.is_expired or journal.was_deleted(name, entity.fields)):
            report.add(ImportOutcome.LEFT_OUT, name, "it was never imported")
        elif record is not None and (missing := _missing_changes(name, entity, record, target)):
            detail = f"it was never imported in this state, which may differ in: {', '.join(sorted(missing))}"
            report.add(ImportOutcome.LEFT_OUT, name, detail)
        else:
            report.count(ImportOutcome.THERE)
    for name in sorted(journal.records.keys() - entities.keys()):
        present = target.read(name) if name.has_key else None
        if present and present.id == journal.records[name].id and present.fields[ENABLED]:
            report.add(ImportOutcome.LEFT_OUT, name, "it was deleted at MinIO, but still works at the target")
    for setting, fingerprint in source.setting_fingerprints(identities, target.admin.credential).items():
        if journal.configuration(setting) != fingerprint:
            detail = "no import of this volume has seen it in this state; set it up at the target if you need it"
            report.add(ImportOutcome.LEFT_OUT, setting, detail)


def _missing_changes(name: EntityName, entity: SourceEntity, record: EntityRecord, target: IdentityTarget) -> set[str]:
    """Return the fields that have changed at MinIO since their import, unless the target has the same change."""
    changed = differing(record.imported, entity.fields)
    if not changed or (present := target.read(name)) is None:
        return set() if entity.is_expired else changed - {FINGERPRINT, ENABLED}
    if entity.is_expired:
        changed &= {EXPIRATION} if present.fields[ENABLED] else set()
    # The fingerprint of an unchanged secret differs too if another key runs this command.
    if FINGERPRINT in changed and target.accepts(name.name, entity.secret_key):
        changed.remove(FINGERPRINT)
    return changed & differing(present.fields, entity.fields)


def _compare_settings(volume: MinioVolume, buckets: list[str], journal: MigrationJournal, report: ImportReport) -> None:
    for gap in journal.gaps():
        if gap.may_lack_settings:
            report.add(ImportOutcome.LEFT_OUT, gap.name, gap.detail)
    for bucket in buckets:
        if journal.configuration(bucket) not in (None, configuration_digest(volume, bucket)):
            report.add(ImportOutcome.LEFT_OUT, bucket, "its settings were changed at MinIO after their import")


@dataclass(frozen=True, slots=True)
class _BucketComparison:
    volume: MinioVolume
    target: S3Store
    journal: ImportJournal
    report: ImportReport
    removal: VolumeRemoval

    def run(self, session: CommandSession, place: ObjectPath) -> None:
        copies = () if self.target.is_missing(place.bucket) else list_versions(self.target, place)
        self.journal.load(source_versions(self.volume.listing(place, self.report)), copies, source_has_versions=True)
        session.output.expect(self.journal.source_bytes())
        session.output.finalize_total()
        for with_empty_version in (False, True):
            keys = self.journal.source_keys(with_empty_version=with_empty_version)
            session.workers.run(partial(self._compare_key, ObjectPath(place.bucket, key)) for key in keys)

    def _compare_key(self, place: ObjectPath) -> None:
        key, versions, verified = place.key, list(self.journal.source_versions(place.key)), 0
        times = {each.listed.version_id: each.listed.modified for each in versions}
        files = files_of_key(self.volume.drives, place, times)  # This comes first, so that any later write is noticed.
        for version in versions:
            listed = version.listed
            copy = self.journal.target(key, version.target_id) or self.journal.target(key, version.derived_id)
            with self.report.attempt(listed):
                verified += self._compare(listed, copy)
            self.report.output.advance(listed.size)
        if verified == len(versions):
            self.removal.add(files)

    def _compare(self, listed: ImportListingEntry, copy: ImportListingEntry | None) -> bool:
        """Return whether the target has the version, or had it until it was changed or deleted there."""
        record = self.journal.record(listed.place.key, listed.version_id)
        wanted = self.volume.attributes(listed, has_object_lock=True)
        has_arrived = self.journal.has_arrived(listed)  # Equal content says nothing about headers and metadata.
        has_content = has_arrived and copy is not None and self._has_same_content(listed, copy)
        has_lock = wanted.hold or wanted.retention is not None
        if copy is not None and has_content and self.target.attributes(copy, has_object_lock=has_lock) == wanted:
            self.report.count(ImportOutcome.THERE)
        elif not has_arrived or (record is not None and record.attributes != wanted):
            self.report.add(ImportOutcome.LEFT_OUT, listed, "it was never imported in this state")
            return False
        elif copy is not None and record is not None and record.matches_target(copy) and not has_content:
            raise CommandFailed("its copy has other content, although it has not been replaced")
        else:
            detail = "it was changed or deleted at the target after its import; that state stays, and not MinIO's copy"
            self.report.add(ImportOutcome.KEPT, listed, detail)
        return True

    def _has_same_content(self, listed: ImportListingEntry, copy: ImportListingEntry) -> bool:
        if (listed.size, listed.is_marker) != (copy.size, copy.is_marker):
            return False
        return content_digest(self.volume.reader(listed)) == content_digest(self.target.reader(copy, copy.etag))
