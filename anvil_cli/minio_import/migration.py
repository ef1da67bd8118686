"""Imports a whole MinIO server and prints the final report."""

from __future__ import annotations

import hashlib
import json
from collections import Counter
from collections.abc import Collection
from contextlib import suppress
from dataclasses import replace
from typing import Final, NamedTuple

from anvil.s3.client import ObjectPath
from anvil.s3.errors import CommandFailed, UsageError
from anvil_cli.minio_import.identity_sync import IdentitySync
from anvil_cli.minio_import.journal import BUCKETS, IDENTITIES, SETTINGS, MigrationJournal, open_migration_journal
from anvil_cli.minio_import.source import PROVIDER_KINDS, IdentitySource, ServerIdentities, VolumeIdentities
from anvil_cli.minio_import.target import IdentityTarget
from anvil_cli.minio_import.volume_files import has_removal_begun, without_stores
from anvil_cli.minio_volume.errors import UnreadableData
from anvil_cli.minio_volume.source import MinioVolume
from anvil_cli.names import escape_unprintable
from anvil_cli.output import CommandOutput
from anvil_cli.s3_import.buckets import SKIPPABLE_SETTINGS, import_bucket, report_deleted_buckets
from anvil_cli.s3_import.context import ImportOptions
from anvil_cli.s3_import.journal_set import JournalSet
from anvil_cli.s3_import.minio_admin import MinioAdminClient
from anvil_cli.s3_import.report import ImportOutcome, ImportReport
from anvil_cli.s3_import.stores import ImportSource, S3Store
from anvil_cli.session import CommandSession

SKIPPABLE_PARTS: Final = (BUCKETS, IDENTITIES, "root-key", "providers", SETTINGS, *SKIPPABLE_SETTINGS)
_REPORT_ORDER: Final = (
    *(ImportOutcome.TARGET_ONLY, ImportOutcome.KEPT, ImportOutcome.LEFTOVER, ImportOutcome.CHANGED),
    *(ImportOutcome.GONE, ImportOutcome.LEFT_OUT, ImportOutcome.CONFLICT, ImportOutcome.FAILED),
)
"""The findings that need action come last, where they stay on the screen."""
_PROGRESS_SECONDS: Final = 10.0


class MigrationResult(NamedTuple):
    problem: str
    """Why the import is incomplete, or "" if it is complete or accepted. Deletions at the target do not count."""
    lacks_objects: bool


def import_minio(session: CommandSession, alias: str, to: str, options: ImportOptions) -> None:
    """Import a running MinIO."""
    origin = session.remote(alias)
    if origin.place.bucket:
        raise UsageError(f"{alias!r} names a bucket; give only the alias, as `minio:`, or use `anvil import s3`")
    target = open_target(session, to, source_aliases=[origin.alias])
    source = S3Store(session.store(origin).connection)
    journals = JournalSet(options.journal_folder, source.identity, target)
    journals.identify(MinioAdminClient(source).deployment_id())
    if not options.restore_missing:
        journals.refuse_unidentified(source.bucket_names())
    journals.connect(session.output)
    options = guard_deletions(options, session.output, has_removal_begun=journals.has_removal_begun())
    _migrate(session, source, journals, options, ServerIdentities(MinioAdminClient(source)))


def import_volume(
    session: CommandSession,
    volume: MinioVolume,
    journals: JournalSet,
    options: ImportOptions,
    *,
    target_locks_root: bool = False,
) -> MigrationResult:
    """Import the directories of a stopped MinIO into the target to which the journals are connected."""
    for warning in volume.drives.warnings:
        session.output.notice(warning)
    options = replace(options, keeps_notifications=True)
    options = guard_deletions(options, session.output, has_removal_begun=has_removal_begun(volume.drives))
    return _migrate(session, volume, journals, options, VolumeIdentities(volume, target_locks_root))


def guard_deletions(options: ImportOptions, output: CommandOutput, *, has_removal_begun: bool) -> ImportOptions:
    """Keep an import from deleting the copies of objects whose files `remove-minio` has removed."""
    if has_removal_begun:
        output.notice("remove-minio has deleted files of this volume, so no object counts as deleted at MinIO")
    return replace(options, ignores_deletions=has_removal_begun)


def configuration_digest(volume: MinioVolume, bucket: str) -> str:
    """Return a digest that changes with a bucket's settings, or "" if they cannot be read."""
    try:
        settings = volume.configuration.bucket_settings(bucket)
    except CommandFailed:
        return ""
    return hashlib.sha256(json.dumps(sorted(settings.items())).encode()).hexdigest()


def open_target(
    session: CommandSession, to: str, *, source_aliases: Collection[str] = (), identity: str = ""
) -> S3Store:
    destination = session.remote(to)
    if destination.place.bucket or destination.alias in source_aliases:
        raise UsageError(f"--to {to!r} must be an alias of another store, as `new:`: buckets keep their names")
    return S3Store(session.store(destination).connection, identity)


def _migrate(
    session: CommandSession,
    source: ImportSource,
    journals: JournalSet,
    options: ImportOptions,
    identities: IdentitySource,
) -> MigrationResult:
    output, target = session.output, journals.target
    output.log_progress(_PROGRESS_SECONDS)
    with open_migration_journal(journals) as journal:
        journal.clear_findings()
        options = replace(options, is_minio_migration=True, record_finding=journal.add_finding)
        if IDENTITIES not in options.skip:  # A revoked key must not wait for the objects.
            output.notice("importing policies, groups, users and service accounts")
            report = ImportReport(output, IDENTITIES, options.record_finding)
            with journal.importing(IDENTITIES), report.attempt(IDENTITIES):
                _import_identities(identities, IdentityTarget(target), journal, options, report)
            report.summarize(label="part")
        with journal.importing(SETTINGS):
            if SETTINGS not in options.skip:
                identities.report_settings(ImportReport(output, SETTINGS, options.record_finding))
        volume = source if isinstance(source, MinioVolume) else None
        buckets = without_stores(volume.drives, source.bucket_names()) if volume else source.bucket_names()
        if BUCKETS not in options.skip:
            with journal.importing(BUCKETS):
                for number, name in enumerate(buckets, start=1):
                    output.notice(f"importing bucket {number:,} of {len(buckets):,}: {name}")
                    import_bucket(source, journals, ObjectPath(name), options, workers=session.workers, output=output)
                    if volume:
                        journal.save_configuration(name, configuration_digest(volume, name))
                report_deleted_buckets(source, target, buckets, options, journals=journals, output=output)
        for name in set(target.bucket_names()).difference(buckets):
            detail = "imported policies whose resources match this bucket apply to it too"
            journal.add_finding(ImportOutcome.TARGET_ONLY, name, detail)
        _print_report(journal, options, output)
        if volume:
            volume.require_unchanged()
        return MigrationResult(journal.publish_state(), any(gap.may_lack_objects for gap in journal.gaps()))


def _import_identities(
    source: IdentitySource,
    target: IdentityTarget,
    journal: MigrationJournal,
    options: ImportOptions,
    report: ImportReport,
) -> None:
    identities = source.read(target.admin.credential)
    IdentitySync(identities.entities, target, journal, options, report).run()
    if isinstance(source, VolumeIdentities):
        with suppress(UnreadableData):  # The part `settings` reports that.
            for name, fingerprint in source.setting_fingerprints(identities, target.admin.credential).items():
                journal.save_configuration(name, fingerprint)
    if "root-key" not in options.skip:
        key = source.root_key(identities, report)
        if key is not None and not target.accepts(key.access_key, key.secret_key):
            detail = "the target does not accept it; set ROOT_USER and ROOT_PASSWORD there, or use --skip root-key"
            report.add(ImportOutcome.LEFT_OUT, "root key", detail)
    if "providers" in options.skip:
        return
    advice = "set that up at the target, and use --skip providers"
    for entity in identities.external:
        report.add(ImportOutcome.LEFT_OUT, entity, f"it has policies but belongs to an identity provider; {advice}")
    for kind in PROVIDER_KINDS:
        with report.attempt(f"providers ({kind})"):
            if source.has_provider(kind):
                report.add(ImportOutcome.LEFT_OUT, f"providers ({kind})", f"the source has a provider; {advice}")


def _print_report(journal: MigrationJournal, options: ImportOptions, output: CommandOutput) -> None:
    counts: Counter[ImportOutcome] = Counter()
    for outcome in _REPORT_ORDER:
        for name, detail in journal.findings(outcome):
            heading = "" if counts[outcome] else f"\n{outcome.value.capitalize()}:\n"
            line = escape_unprintable(f"  {name}: {detail}")
            output.result(heading + line, difference=outcome.name.lower(), name=name, detail=detail)
            counts[outcome] += 1
    summary = ", ".join(f"{count:,} {outcome.value}" for outcome, count in counts.items()) or "none"
    skipped = sorted(options.skip)
    line = f"\nDifferences: {summary}." + (f" Not compared: {', '.join(skipped)}." if skipped else "")
    output.result(line, differences=counts.total(), skipped=skipped, complete=not output.has_failed)
