"""Imports one bucket: restrictions first, then the objects, and lifecycle rules last."""

from __future__ import annotations

from datetime import UTC, datetime
from functools import partial
from typing import Final

from anvil.s3.client import ObjectPath
from anvil.s3.errors import CommandFailed, FatalError, S3ResponseError
from anvil_cli.names import escape_unprintable
from anvil_cli.output import CommandOutput, counted
from anvil_cli.s3_import import omissions
from anvil_cli.s3_import.access import AccessSync
from anvil_cli.s3_import.context import ImportContext, ImportOptions
from anvil_cli.s3_import.documents import read_xml
from anvil_cli.s3_import.encryption import EncryptionMapper
from anvil_cli.s3_import.journal_set import JournalSet
from anvil_cli.s3_import.key_sync import ImportBucketInfo, KeySync
from anvil_cli.s3_import.listing import list_versions, source_versions
from anvil_cli.s3_import.report import DELETED_AT_TARGET, ImportConflict, ImportOutcome, ImportReport
from anvil_cli.s3_import.settings import PLAIN_SETTINGS, SettingsSync
from anvil_cli.s3_import.stores import ImportSource, S3Store
from anvil_cli.s3_import.version_copy import VersionCopier
from anvil_cli.transfers.workers import TransferPool
from dataplane.contracts.guards import ImportedVersion
from dataplane.contracts.objects import NULL_VERSION
from dataplane.metadata.records.import_header import format_import_header
from dataplane.replication.rules import IMPORT_OF

SKIPPABLE_SETTINGS: Final = (
    *("policy", "publicAccessBlock", "encryption", "object-lock", "lifecycle"),
    *PLAIN_SETTINGS,
    *omissions.NAMES,
)


def import_bucket(
    source: ImportSource,
    journals: JournalSet,
    place: ObjectPath,
    options: ImportOptions,
    *,
    workers: TransferPool,
    output: CommandOutput,
) -> None:
    """Import the bucket or prefix `place` and print a summary. Raise only errors that would affect every bucket."""
    report = ImportReport(output, place.bucket, options.record_finding)
    try:
        product = source.product(place)
        if options.is_minio_migration:
            product = "minio"  # A proxy may have replaced the header.
        with journals.open(place.bucket) as journal:
            _import(ImportContext(source, journals.target, place, options, workers, journal, report, product))
    except CommandFailed as error:
        if isinstance(error, FatalError) and not (isinstance(error, S3ResponseError) and error.code == "NoSuchBucket"):
            raise
        report.add_error(place.bucket, error)
    finally:
        report.summarize()


def report_deleted_buckets(
    source: ImportSource,
    target: S3Store,
    listed: list[str],
    options: ImportOptions,
    *,
    journals: JournalSet,
    output: CommandOutput,
) -> None:
    """Report the imported buckets that the source has deleted. An import never deletes a bucket."""
    paths = {} if options.ignores_deletions else journals.paths()
    for bucket in sorted(paths.keys() - listed):
        if source.is_missing(bucket) and not target.is_missing(bucket):
            report = ImportReport(output, bucket, options.record_finding)
            detail = f"delete the bucket at the target, or keep it and remove its journal {paths[bucket]}"
            report.add(ImportOutcome.GONE, bucket, detail)
            report.summarize()


def _import(context: ImportContext) -> None:
    source_has_lock = _has_object_lock(context.source, context.path)
    wants_lock = source_has_lock and "object-lock" not in context.options.skip
    created = _ensure_bucket(context, with_object_lock=wants_lock)
    settings, encryption, left_out = (
        SettingsSync(context, created),
        EncryptionMapper(context),
        omissions.OmissionReporter(context),
    )
    access = AccessSync(context, settings)
    _require_anvil(context)
    settings.copy("encryption", encryption.wanted_default)
    try:
        access.before_objects()
        left_out.read_owner()
        source_has_versions = _copy_versioning(context, settings)
    except CommandFailed as error:
        error.args = (f"no objects were copied: {error}",)
        raise
    if wants_lock:
        _copy_object_lock(context, settings)
    encryption.read_target_default()
    facts = ImportBucketInfo(
        source_has_versions,
        source_has_lock,
        _has_object_lock(context.target, context.path),
        settings.read(context.target, "object-lock") is not None,
        "Enabled" not in (settings.read(context.target, "versioning") or ""),
        access.allows_anyone,
    )
    wanted = source_versions(context.source.listing(context.place, context.report))
    context.journal.load(wanted, list_versions(context.target, context.place), source_has_versions=source_has_versions)
    settings.copy_quota(only_if_raised=True)
    settings.wait_until_effective()
    _sync_objects(context, KeySync(context, facts, VersionCopier(context, encryption), left_out))
    if not context.options.ignores_deletions:
        _report_target_only(context, created)
    for name in PLAIN_SETTINGS:
        settings.copy(name)
    settings.copy_lifecycle()  # Rules must not act on a key whose history is incomplete.
    settings.copy_quota()  # MinIO enforces quotas with a delay, so a bucket can hold more than its quota.
    settings.copy_notifications()
    access.after_objects()
    left_out.report_settings()


def _has_object_lock(store: ImportSource, path: str) -> bool:
    root = read_xml(store, path, "object-lock")
    return root is not None and root.findtext("ObjectLockEnabled") == "Enabled"


def _ensure_bucket(context: ImportContext, *, with_object_lock: bool) -> datetime:
    """Create the target bucket unless the caller's tenant has it, and return its creation time."""
    created = context.target.creation_time(context.place.bucket)
    recorded = context.journal.bucket_created
    if created is not None and created == recorded:
        return created
    if recorded is not None and not context.options.restore_missing:
        raise ImportConflict(_describe_deleted_bucket(context, is_replaced=created is not None))
    if created is None:
        # This fails if another tenant has the name, even if that tenant lets the caller write.
        headers = {"x-amz-bucket-object-lock-enabled": "true"} if with_object_lock else {}
        context.target.make_bucket(context.place.bucket, headers)
        created = context.target.creation_time(context.place.bucket)
    if created is None:
        raise CommandFailed("the target does not list the bucket; its key needs the permission to list buckets")
    context.journal.bind(created)
    return created


def _describe_deleted_bucket(context: ImportContext, *, is_replaced: bool) -> str:
    text = f"{DELETED_AT_TARGET} after its import" + (", and a new bucket has its name" if is_replaced else "")
    listed = context.source.listing(context.place, context.report)
    if new := sum(not context.journal.has_arrived(version) for version in listed):
        text = f"the source has {counted(new, 'version')} that the target never received, but {text}"
    return f"{text}; --restore-missing imports it again, with its policy"


def _require_anvil(context: ImportContext) -> None:
    """Raise `FatalError` if the target is not Anvil, or runs a release that is too old.

    Another store would ignore the `IMPORT_OF` header, which carries the preconditions of every write.
    """

    def probe(header: str) -> S3ResponseError | None:
        try:
            context.target.connection.request(
                "POST", f"/{context.probe}", {"uploadId": "0"}, headers={IMPORT_OF: header}
            )
        except S3ResponseError as error:
            if isinstance(error, FatalError):
                raise
            return error
        return None

    refusal = probe("id=invalid")
    if refusal is not None and refusal.http_status == 403:
        return  # Each write will be refused and reported too, but the comparison is still useful.
    if IMPORT_OF not in str(refusal):
        raise FatalError("the target is not Anvil, and would ignore the conditions of an import: use `anvil sync`")
    if IMPORT_OF in str(probe(format_import_header(ImportedVersion(NULL_VERSION, datetime(2000, 1, 1, tzinfo=UTC))))):
        raise FatalError("the target runs an earlier release of Anvil than this command: upgrade all of its nodes")


def _copy_versioning(context: ImportContext, settings: SettingsSync) -> bool:
    """Copy the versioning setting, and return whether the source bucket has versions that can be read."""
    wanted = settings.read(context.source, "versioning")
    if wanted is not None:
        with context.report.attempt(context.setting_name("versioning")):
            settings.sync("versioning", wanted)
    if wanted is not None and isinstance(context.source, S3Store) and context.source.hides_versions(context.place):
        detail = "the source does not list its noncurrent versions as S3 does, so only current objects are imported"
        context.report.add(ImportOutcome.LEFT_OUT, context.place.bucket, detail)
        return False
    return wanted is not None


def _copy_object_lock(context: ImportContext, settings: SettingsSync) -> None:
    with context.report.attempt(context.setting_name("object-lock")):
        if not _has_object_lock(context.target, context.path):
            settings.require_only_imports("object-lock", "it cannot be turned off, and")
            settings.write("object-lock", None)
        settings.copy("object-lock")


def _sync_objects(context: ImportContext, keys: KeySync) -> None:
    journal, options = context.journal, context.options
    if context.place.key and not any(
        next(journal.source_keys(with_empty_version=empty), None) for empty in (False, True)
    ):
        context.report.output.notice(f"the source has nothing below {escape_unprintable(context.place.key)}")
    is_replaced = journal.check_source_replaced(context.place.key)
    context.report.output.expect(journal.source_bytes())
    context.report.output.finalize_total()
    for with_empty_version in (False, True):  # Links are empty, and come after the objects that they point to.
        listed = journal.source_keys(with_empty_version=with_empty_version)
        context.workers.run(partial(keys.sync, key) for key in listed)
    if options.ignores_deletions:
        return
    skip_reason = "" if options.delete else "use --delete"
    if is_replaced:
        skip_reason = (
            "the source lost all that was imported, as a wiped one would; if that is intended, use --delete-all"
        )
    deleted = journal.keys_with_deletions(context.place.key)
    context.workers.run(partial(keys.sync_deletions, key, "" if options.delete_all else skip_reason) for key in deleted)
    journal.clear_source_replaced(context.place.key)


def _report_target_only(context: ImportContext, bucket_created: datetime) -> None:
    count = 0
    for version in context.journal.target_only():
        if version.predates(bucket_created):
            detail = "it is older than the target bucket, so it was imported, but this journal has no record; it stays"
            context.report.add(ImportOutcome.GONE, version, detail)
        else:
            context.report.count(ImportOutcome.TARGET_ONLY)
            count += 1
    if count and context.options.record_finding:
        detail = f"{count:,} of its versions were written at the target"
        context.options.record_finding(ImportOutcome.TARGET_ONLY, context.place.bucket, detail)
