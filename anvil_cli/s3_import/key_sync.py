"""Decides for each version of a key whether to copy, update, keep or delete it.

It compares three states: the source, the target, and the journal's record of what an import last wrote. Only what
still matches its record is replaced or deleted, and the target checks that again in the transaction of the write.
"""

from __future__ import annotations

from dataclasses import dataclass, replace
from datetime import datetime
from email.utils import format_datetime

from anvil.s3.errors import CommandFailed, NotFoundError, S3ResponseError
from anvil_cli.s3_import.attributes import (
    ATTRIBUTE_NAMES,
    VersionAttributes,
    extends_retention,
    write_attribute,
)
from anvil_cli.s3_import.context import ImportContext
from anvil_cli.s3_import.encryption import uses_kms
from anvil_cli.s3_import.journal import CopyRecord
from anvil_cli.s3_import.listing import NULL, TICK, ImportListingEntry, SourceVersion
from anvil_cli.s3_import.omissions import OmissionReporter
from anvil_cli.s3_import.report import DELETED_AT_TARGET, ImportConflict, ImportOutcome
from anvil_cli.s3_import.version_copy import VersionCopier
from anvil_cli.s3_import.version_reader import content_digest
from dataplane.contracts.guards import ImportedVersion
from dataplane.contracts.objects import NULL_VERSION
from dataplane.metadata.records.version_ids import id_timestamp


@dataclass(frozen=True, slots=True)
class ImportBucketInfo:
    source_has_versions: bool
    source_has_lock: bool
    target_has_lock: bool
    target_has_default_retention: bool
    target_overwrites_null: bool
    """Whether versioning is off or suspended at the target."""
    policy_allows_anyone: bool


@dataclass(frozen=True, slots=True)
class KeySync:
    context: ImportContext
    facts: ImportBucketInfo
    copier: VersionCopier
    omissions: OmissionReporter

    def sync(self, key: str) -> None:
        """Import all versions of a key.

        The latest version is copied first, so that an older or deleted one is never current. The others follow oldest
        first, which is the cheapest order for the target.
        """
        journal = self.context.journal
        latest = self._with_newest_time(journal.latest_source(key))
        has_latest = self._sync_version(latest, may_copy=True)
        for version in journal.source_versions(key):
            if version.listed.version_id != latest.listed.version_id:
                self._sync_version(
                    replace(version, listed=replace(version.listed, is_latest=False)), may_copy=has_latest
                )
        current = journal.current_target(key)
        if not has_latest or current is None or current.version_id == latest.target_id:
            return
        if not self._is_import(current) and not self._is_older(current, latest):
            self.context.report.add(ImportOutcome.KEPT, current, "it was written at the target and stays current")

    def sync_deletions(self, key: str, skip_reason: str) -> None:
        """Delete the copies of deleted versions, or only report them with `skip_reason` if that is not empty.

        Go oldest first and stop deleting at a failure, so that no older version becomes current.
        """
        journal, report = self.context.journal, self.context.report
        for record in journal.deletions(key):
            copy = journal.target(key, record.target_id)
            if copy is None or not record.matches_target(copy):
                # The source may list it again, for example when a missing drive returns.
                journal.settle(key, record.source_id, record.source_etag, record.source_modified)
                journal.forget(record)
            elif skip_reason:
                report.add(ImportOutcome.GONE, copy, f"the copy is still at the target; {skip_reason}")
            else:
                skip_reason = "an older version could not be deleted"
                with report.attempt(copy):
                    self._delete(record, copy)
                    skip_reason = ""

    def _with_newest_time(self, latest: SourceVersion) -> SourceVersion:
        """Give the latest version the newest timestamp of its key.

        AWS dates a multipart object by the start of its upload.
        """
        listed = replace(latest.listed, is_latest=True)
        newest = self.context.journal.newest_time(listed.place.key, listed.version_id)
        if newest is None or newest < latest.created or id_timestamp(latest.target_id) is not None:
            return replace(latest, listed=listed)
        return replace(latest, listed=listed, created=newest + TICK)

    def _sync_version(self, version: SourceVersion, *, may_copy: bool) -> bool:
        """Import one version, and return whether the target now has it or a version that superseded it."""
        journal, listed = self.context.journal, version.listed
        key, is_present = listed.place.key, False
        record = journal.record(key, listed.version_id)
        if record is not None and record.matches_source(listed):
            # The derived id depends on versions that may have been deleted.
            version = replace(version, derived_id=record.target_id)
        copy = journal.target(key, version.target_id) or journal.target(key, version.derived_id)
        with self.context.report.attempt(listed):
            if copy is None:
                self._copy_missing(version, record, may_copy=may_copy)
            elif record is not None and record.matches_target(copy):
                record = self._with_current_etag(record, listed, copy)
                is_present = record.matches_source(listed)
                self._update(version, record, copy)
            elif record is not None and record.matches_source(listed):
                self.context.report.add(ImportOutcome.KEPT, listed, "it was overwritten at the target after its import")
            else:
                self._compare(version, copy)
            is_present = True
            self.omissions.report_acl(listed)
        self.context.report.output.advance(listed.size)
        return is_present

    def _with_current_etag(
        self, record: CopyRecord, listed: ImportListingEntry, copy: ImportListingEntry
    ) -> CopyRecord:
        """Record a new ETag of unchanged content. MinIO assigns one when it moves an encrypted upload between pools."""
        has_only_new_etag = listed.modified == record.source_modified and listed.etag != record.source_etag
        if copy.version_id == NULL or not has_only_new_etag or not self._has_same_content(listed, copy):
            return record
        record = replace(record, source_etag=listed.etag)
        self.context.journal.save(record)
        self.context.report.add(ImportOutcome.CHANGED, listed, f"its ETag is {copy.etag} instead of {listed.etag}")
        return record

    def _copy_missing(self, version: SourceVersion, record: CopyRecord | None, *, may_copy: bool) -> None:
        # Earlier releases stored each null version under an id of its own, so a newer one is not missing but new.
        was_copied = record is not None and record.target_id in (version.target_id, version.derived_id)
        options = self.context.options
        if not options.restore_missing:
            if self.context.journal.has_arrived(version.listed):
                raise ImportConflict(f"{DELETED_AT_TARGET} after its import; --restore-missing copies it again")
            is_newer = record is not None and version.listed.modified > record.source_modified
            if was_copied and not (is_newer and options.replace_older):
                flag = "--replace-older" if is_newer else "--restore-missing"
                raise ImportConflict(f"the source has rewritten it, and it was deleted at the target; {flag} copies it")
        if not may_copy:
            raise CommandFailed("it is not copied until the key's latest version is, because it could become current")
        self._copy(version, None)

    def _update(self, version: SourceVersion, record: CopyRecord, copy: ImportListingEntry) -> None:
        """Apply the source's changes to a copy whose content is unchanged since its import."""
        listed = version.listed
        replacement = replace(version, created=max(version.created, record.created))
        if not record.matches_source(listed):
            if copy.version_id != NULL:
                flag = "--replace-older" if listed.modified > record.source_modified else "--restore-missing"
                raise ImportConflict(f"the source changed it in place; delete the copy and use {flag}")
            if self._target_attributes(copy) != record.attributes:
                raise ImportConflict("it was overwritten at the source, and its tags or lock changed at the target")
            self._copy(replacement, copy)
            return
        wanted = self._source_attributes(listed)
        if wanted == record.attributes:
            self.context.report.count(ImportOutcome.THERE)
        elif self._can_be_overwritten(copy) and self._target_attributes(copy) == record.attributes:
            self._copy(replacement, copy)  # PutObjectTagging has no condition, and could hit a newer object.
        else:
            self._merge_attributes(record, copy, wanted)

    def _compare(self, version: SourceVersion, copy: ImportListingEntry) -> None:
        """Handle a version at the target that the journal does not account for."""
        context, listed = self.context, version.listed
        if not self._has_same_content(listed, copy):
            if copy.version_id != NULL or not self._is_older(copy, version):
                raise ImportConflict(
                    f"the target has other content, written at {copy.modified:%FT%TZ}, which stays; to settle this, "
                    "delete the object on the side that is outdated"
                )
            if not context.options.replace_older:
                raise ImportConflict(
                    "the target has content that no import wrote; --replace-older overwrites it if older"
                )
            self._copy(version, copy)
            return
        needs_kms = listed.size and uses_kms(context.source.reader(listed).head())
        if needs_kms and not uses_kms(context.target.reader(copy).head()):
            raise ImportConflict("the source has SSE-KMS and the copy does not; delete the copy and import again")
        if copy.version_id != listed.version_id:
            context.report.add(ImportOutcome.CHANGED, listed, f"its version id is {copy.version_id}")
        wanted, present = self._source_attributes(listed), self._target_attributes(copy)
        if copy.version_id == NULL and copy.observed.modified != version.created.replace(microsecond=0):
            # Its date differs, so no import wrote it and no import may replace it.
            if wanted != present:
                raise ImportConflict("the target has the same content with other tags or locks, which stay")
            context.journal.settle(listed.place.key, listed.version_id, listed.etag, listed.modified)
            context.report.count(ImportOutcome.THERE)
            return
        created = version.created if copy.modified == version.created.replace(microsecond=0) else copy.modified
        record = _record(
            version, copy.version_id, copy.etag, created, wanted if wanted == present else VersionAttributes()
        )
        for name in ATTRIBUTE_NAMES:
            can_extend = name == "retention" and extends_retention(wanted.retention, present.retention)
            if getattr(present, name) and getattr(present, name) != getattr(wanted, name) and not can_extend:
                raise ImportConflict(_difference(name, wanted, present))
        context.journal.save(record)
        self._update(version, record, copy)

    def _has_same_content(self, listed: ImportListingEntry, copy: ImportListingEntry) -> bool:
        if (listed.size, listed.is_marker) != (copy.size, copy.is_marker):
            return False
        if listed.etag == copy.etag:
            return True
        if copy.version_id == NULL and copy.observed.modified != listed.observed.modified:
            return False
        # Encryption or other parts may have changed the ETag when it was imported.
        source, target = self.context.source, self.context.target
        return content_digest(source.reader(listed)) == content_digest(target.reader(copy, copy.etag))

    def _merge_attributes(self, record: CopyRecord, copy: ImportListingEntry, wanted: VersionAttributes) -> None:
        """Apply each attribute that changed at the source, unless it also changed at the target."""
        present, conflicts = self._target_attributes(copy), []
        for name in ATTRIBUTE_NAMES:
            value, earlier = getattr(wanted, name), getattr(record.attributes, name)
            if value not in (earlier, getattr(present, name)):
                is_untouched = getattr(present, name) == earlier and not self._can_be_overwritten(copy)
                if not (extends_retention(value, present.retention) if name == "retention" else is_untouched):
                    conflicts.append(_difference(name, wanted, present))
                    continue
                write_attribute(self.context.target, copy, name, wanted)
            record = replace(record, attributes=replace(record.attributes, **{name: value}))
            self.context.journal.save(record)
        if conflicts:
            raise ImportConflict("; ".join(conflicts))
        self.context.report.count(ImportOutcome.THERE if wanted == present else ImportOutcome.UPDATED)

    def _copy(self, version: SourceVersion, replaced: ImportListingEntry | None) -> None:
        report, listed = self.context.report, version.listed
        has_other_owner = bool(self.omissions.bucket_owner) and listed.owner not in ("", self.omissions.bucket_owner)
        if has_other_owner and self.facts.policy_allows_anyone and not listed.is_marker:
            raise ImportConflict(
                f"it belongs to {listed.owner}, so the bucket policy opens it at the target but not at the source; "
                "--skip acl copies it anyway"
            )
        hidden = self._version_to_supersede(version, replaced)
        attributes = self._source_attributes(listed)
        needs_no_retention = attributes.retention is None and not listed.is_marker
        imported = ImportedVersion(
            NULL_VERSION if version.target_id == NULL else version.target_id,
            version.created,
            hidden.observed if hidden else None,
            replaced.observed if replaced else None,
            skips_default_retention=self.facts.target_has_default_retention and needs_no_retention,
            is_noncurrent=not listed.is_latest,
        )
        try:
            copied = self.copier.copy(listed, imported, attributes)
        except S3ResponseError as error:
            if error.http_status == 412:
                raise ImportConflict("the target has a newer version, or the key changed during the import") from error
            if error.code == "AccessDenied":
                hint = "check the target's bucket policy, and that its key has object:write and object:import"
                raise CommandFailed(f"{error}; {hint}") from error
            raise
        self.context.journal.save(_record(version, version.target_id, copied.etag, version.created, attributes))
        report.count(ImportOutcome.COPIED)
        for detail in (*copied.changes, *_changed_identity(version)):
            report.add(ImportOutcome.CHANGED, listed, detail)
        if has_other_owner and not listed.is_marker:
            report.add(ImportOutcome.CHANGED, listed, f"it belongs to the bucket's tenant instead of {listed.owner}")
        for detail in copied.left_out:
            report.add(ImportOutcome.LEFT_OUT, listed, detail)

    def _version_to_supersede(
        self, version: SourceVersion, replaced: ImportListingEntry | None
    ) -> ImportListingEntry | None:
        """Return the target's current version if the copy of `version` may supersede it, or else None.

        Raises `ImportConflict` if that would hide a version that no import wrote, unless `--replace-older` is given.
        """
        current = self.context.journal.current_target(version.listed.place.key) if version.listed.is_latest else None
        if current is None or current == replaced or self._is_import(current):
            return current
        if not self._is_older(current, version):
            return None  # The copy becomes a noncurrent version.
        if not self.context.options.replace_older:
            raise ImportConflict(
                f"it would hide the older version {current.version_id}, which was written at the target; "
                "--replace-older allows that"
            )
        return current

    def _delete(self, record: CopyRecord, copy: ImportListingEntry) -> None:
        context = self.context
        original = replace(copy, version_id=record.source_id, needs_id=self.facts.source_has_versions)
        try:
            context.source.reader(original).head()
        except NotFoundError:
            pass
        else:
            raise CommandFailed("the source has it but did not list it, so the copy stays; run the import again")
        if self._target_attributes(copy) != record.attributes:
            raise ImportConflict("it was deleted at the source, but its tags or lock changed at the target")
        headers = {"x-amz-if-match-last-modified-time": format_datetime(copy.modified, usegmt=True)}
        if not copy.is_marker:
            headers["if-match"] = f'"{copy.etag}"'
        context.target.connection.request("DELETE", f"/{copy.place}", {"versionId": copy.version_id}, headers=headers)
        context.journal.forget(record)
        context.journal.remove_target(copy)
        context.report.add(ImportOutcome.DELETED, copy, "the source no longer has it")

    def _is_import(self, copy: ImportListingEntry) -> bool:
        record = self.context.journal.record_of_target(copy)
        if record is not None and record.matches_target(copy):
            return True
        original = self.context.journal.source_of_target(copy)
        return original is not None and (copy.version_id != NULL or original.listed.observed == copy.observed)

    def _is_older(self, copy: ImportListingEntry, version: SourceVersion) -> bool:
        """Return whether the target's version `copy` may be older than the source's `version`.

        The target makes the final decision, because only it knows the exact time of a null version.
        """
        return (id_timestamp(copy.version_id) or copy.modified) <= version.created

    def _can_be_overwritten(self, copy: ImportListingEntry) -> bool:
        return copy.version_id == NULL and self.facts.target_overwrites_null

    def _source_attributes(self, version: ImportListingEntry) -> VersionAttributes:
        return self.context.source.attributes(version, has_object_lock=self.facts.source_has_lock)

    def _target_attributes(self, copy: ImportListingEntry) -> VersionAttributes:
        return self.context.target.attributes(copy, has_object_lock=self.facts.target_has_lock)


def _record(
    version: SourceVersion, target_id: str, etag: str, created: datetime, attributes: VersionAttributes
) -> CopyRecord:
    listed = version.listed
    source = (listed.version_id, listed.etag, listed.modified)
    return CopyRecord(listed.place.key, *source, target_id, etag, created, attributes)


def _difference(name: str, wanted: VersionAttributes, present: VersionAttributes) -> str:
    return f"the source has {wanted.describe(name)}, and the target keeps {present.describe(name)}"


def _changed_identity(version: SourceVersion) -> list[str]:
    changes = []
    if version.target_id != version.listed.version_id:
        changes.append(f"its version id is {version.target_id}, because the target cannot store this one")
    if version.created.replace(microsecond=0) != version.listed.observed.modified:
        changes.append(f"its date is {version.created:%FT%TZ}, so that it stays the latest version")
    return changes
