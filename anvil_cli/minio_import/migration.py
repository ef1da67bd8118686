"""Imports a whole MinIO server and prints the final report."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection
from dataclasses import replace
from typing import Final

from anvil.s3.client import ObjectPath
from anvil.s3.errors import UsageError
from anvil_cli.minio_import.identity_sync import IdentitySync
from anvil_cli.minio_import.journal import MigrationJournal, open_migration_journal
from anvil_cli.minio_import.source import IdentitySource, ServerIdentities, VolumeIdentities
from anvil_cli.minio_import.target import IdentityTarget
from anvil_cli.minio_volume.source import MinioVolume
from anvil_cli.names import escape_unprintable
from anvil_cli.output import CommandOutput
from anvil_cli.s3_import.buckets import SKIPPABLE_SETTINGS, import_bucket, report_deleted_buckets
from anvil_cli.s3_import.context import ImportOptions
from anvil_cli.s3_import.journal import journal_folder
from anvil_cli.s3_import.minio_admin import MinioAdminClient
from anvil_cli.s3_import.report import ImportOutcome, ImportReport
from anvil_cli.s3_import.stores import ImportSource, S3Store
from anvil_cli.session import CommandSession

SKIPPABLE_PARTS: Final = ("buckets", "identities", "root-key", "providers", "settings", *SKIPPABLE_SETTINGS)
_REPORT_ORDER: Final = (
    *(ImportOutcome.TARGET_ONLY, ImportOutcome.KEPT, ImportOutcome.LEFTOVER, ImportOutcome.CHANGED),
    *(ImportOutcome.GONE, ImportOutcome.LEFT_OUT, ImportOutcome.CONFLICT, ImportOutcome.FAILED),
)
"""The findings that need action come last, where they stay on the screen."""
_PROGRESS_SECONDS: Final = 10.0


def import_minio(session: CommandSession, alias: str, to: str, options: ImportOptions) -> None:
    """Import a running MinIO."""
    origin = session.remote(alias)
    if origin.place.bucket:
        raise UsageError(f"{alias!r} names a bucket; give only the alias, as `minio:`, or use `anvil import s3`")
    target = open_target(session, to, source_aliases=[origin.alias])
    source = S3Store(session.store(origin).connection)
    _migrate(session, source, target, options, ServerIdentities(MinioAdminClient(source)))


def import_volume(session: CommandSession, volume: MinioVolume, target: S3Store, options: ImportOptions) -> None:
    """Import the directories of a stopped MinIO."""
    for warning in volume.drives.warnings:
        session.output.notice(warning)
    _migrate(session, volume, target, replace(options, keeps_notifications=True), VolumeIdentities(volume))
    volume.require_unchanged()


def open_target(
    session: CommandSession, to: str, *, source_aliases: Collection[str] = (), identity: str = ""
) -> S3Store:
    destination = session.remote(to)
    if destination.place.bucket or destination.alias in source_aliases:
        raise UsageError(f"--to {to!r} must be an alias of another store, as `new:`: buckets keep their names")
    return S3Store(session.store(destination).connection, identity)


def _migrate(
    session: CommandSession, source: ImportSource, target: S3Store, options: ImportOptions, identities: IdentitySource
) -> None:
    output = session.output
    output.log_progress(_PROGRESS_SECONDS)
    with open_migration_journal(journal_folder(options.journal_folder, source, target)) as journal:
        journal.clear_findings()
        options = replace(options, is_minio_migration=True, record_finding=journal.add_finding)
        if "identities" not in options.skip:  # A revoked key must not wait for the objects.
            output.notice("importing policies, groups, users and service accounts")
            report = ImportReport(output, "identities", options.record_finding)
            with report.attempt("identities"):
                _import_identities(identities, IdentityTarget(target), journal, options, report)
            report.summarize(label="part")
        if "settings" not in options.skip:
            identities.report_settings(ImportReport(output, "settings", options.record_finding))
        buckets = source.bucket_names()
        if "buckets" not in options.skip:
            for number, name in enumerate(buckets, start=1):
                output.notice(f"importing bucket {number:,} of {len(buckets):,}: {name}")
                import_bucket(source, target, ObjectPath(name), options, workers=session.workers, output=output)
            report_deleted_buckets(source, target, buckets, options, output)
        for name in set(target.bucket_names()).difference(buckets):
            detail = "imported policies whose resources match this bucket apply to it too"
            journal.add_finding(ImportOutcome.TARGET_ONLY, name, detail)
        _print_report(journal, options, output)


def _import_identities(
    source: IdentitySource,
    target: IdentityTarget,
    journal: MigrationJournal,
    options: ImportOptions,
    report: ImportReport,
) -> None:
    identities = source.read(target.admin.credential)
    IdentitySync(identities.entities, target, journal, options, report).run()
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
    for kind in ("ldap", "openid"):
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
