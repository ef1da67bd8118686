"""Imports a whole MinIO server and prints the final report."""

from __future__ import annotations

from collections import Counter
from dataclasses import replace
from typing import Final

from anvil.s3.errors import UsageError
from anvil_cli.minio_import.identity_sync import IdentitySync
from anvil_cli.minio_import.journal import MigrationJournal, open_migration_journal
from anvil_cli.minio_import.source import SourceIdentities, read_identities
from anvil_cli.minio_import.target import IdentityTarget
from anvil_cli.names import escape_unprintable
from anvil_cli.output import CommandOutput
from anvil_cli.s3.client import ObjectPath, S3Client
from anvil_cli.s3_import.buckets import SKIPPABLE_SETTINGS, import_bucket, report_deleted_buckets
from anvil_cli.s3_import.context import ImportOptions
from anvil_cli.s3_import.journal import journal_folder
from anvil_cli.s3_import.minio_admin import MinioAdminClient
from anvil_cli.s3_import.report import ImportOutcome, ImportReport
from anvil_cli.session import CommandSession

SKIPPABLE_PARTS: Final = ("buckets", "identities", "root-key", "providers", *SKIPPABLE_SETTINGS)
_REPORT_ORDER: Final = (
    *(ImportOutcome.TARGET_ONLY, ImportOutcome.KEPT, ImportOutcome.CHANGED),
    *(ImportOutcome.GONE, ImportOutcome.LEFT_OUT, ImportOutcome.CONFLICT, ImportOutcome.FAILED),
)
"""The findings that need action come last, where they stay on the screen."""
_PROGRESS_SECONDS: Final = 10.0


def import_minio(session: CommandSession, alias: str, to: str, options: ImportOptions) -> None:
    origin, destination, output = session.remote(alias), session.remote(to), session.output
    if origin.place.bucket:
        raise UsageError(f"{alias!r} names a bucket; give only the alias, as `minio:`, or use `anvil import s3`")
    if destination.place.bucket or origin.alias == destination.alias:
        raise UsageError(f"--to {to!r} must be an alias of another store, as `new:`: buckets keep their names")
    source, target = session.store(origin), session.store(destination)
    output.log_progress(_PROGRESS_SECONDS)
    with open_migration_journal(journal_folder(options.journal_folder, source, target)) as journal:
        options = replace(options, is_minio_migration=True, record_finding=journal.add_finding)
        if "identities" not in options.skip:  # A revoked key must not wait for the objects.
            output.notice("importing policies, groups, users and service accounts")
            _import_identities(source, target, journal, options, output)
        buckets = [name for name, _ in source.buckets()]
        if "buckets" not in options.skip:
            for number, name in enumerate(buckets, start=1):
                output.notice(f"importing bucket {number:,} of {len(buckets):,}: {name}")
                import_bucket(source, target, ObjectPath(name), options, workers=session.workers, output=output)
            report_deleted_buckets(source, target, buckets, options, output)
        for name in {name for name, _ in target.buckets()}.difference(buckets):
            detail = "imported policies whose resources match this bucket apply to it too"
            journal.add_finding(ImportOutcome.TARGET_ONLY, name, detail)
        _print_report(journal, options, output)


def _import_identities(
    source: S3Client, target: S3Client, journal: MigrationJournal, options: ImportOptions, output: CommandOutput
) -> None:
    admin, identity_target = MinioAdminClient(source), IdentityTarget(target)
    report = ImportReport(output, "identities", options.record_finding)
    identities = read_identities(admin, fingerprint_key=identity_target.admin.credential.secret_key)
    IdentitySync(identities.entities, identity_target, journal, options, report).run()
    if "root-key" not in options.skip:
        key = admin.credential
        if not identities.is_root:
            detail = "it cannot be checked with another key; import with the root key, or use --skip root-key"
            report.add(ImportOutcome.LEFT_OUT, "root key", detail)
        elif not identity_target.accepts(key.access_key, key.secret_key):
            detail = "the target does not accept it; set ROOT_USER and ROOT_PASSWORD there, or use --skip root-key"
            report.add(ImportOutcome.LEFT_OUT, "root key", detail)
    if "providers" not in options.skip:
        _report_providers(admin, identities, report)
    report.summarize(label="part")


def _report_providers(admin: MinioAdminClient, identities: SourceIdentities, report: ImportReport) -> None:
    advice = "set that up at the target, and use --skip providers"
    for entity in identities.external:
        report.add(ImportOutcome.LEFT_OUT, entity, f"it has policies but belongs to an identity provider; {advice}")
    for kind in ("ldap", "openid"):
        with report.attempt(f"providers ({kind})"):
            if any(each.get("enabled") for each in admin.get(f"idp-config/{kind}", sealed=True) or ()):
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
