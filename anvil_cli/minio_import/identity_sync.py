"""Applies the changes to MinIO's identities since the last run, and keeps the changes that were made at the target.

A key's rights depend on several entities, which cannot be written atomically. Every affected key is therefore disabled
first, and enabled again only when everything that it depends on has been imported.
"""

from __future__ import annotations

import json
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final

from anvil.s3.errors import CommandFailed, FatalError
from anvil_cli.minio_import.entities import (
    DOCUMENT,
    ENABLED,
    EXPIRATION,
    FINGERPRINT,
    PARENT,
    SET,
    EntityKind,
    EntityName,
    Fields,
    SourceEntity,
    TargetEntity,
    differing,
    document_field,
    in_dependency_order,
    linked,
    merge_fields,
)
from anvil_cli.minio_import.journal import EntityRecord, MigrationJournal
from anvil_cli.minio_import.target import IdentityTarget
from anvil_cli.s3_import.context import ImportOptions
from anvil_cli.s3_import.report import DELETED_AT_TARGET, ImportConflict, ImportOutcome, ImportReport
from dataplane.access.minio_admin import BUILT_IN_POLICIES

_LIMITS: Final = frozenset((DOCUMENT, EXPIRATION, PARENT))
"""The fields in which a conflict may hide a restriction that the source has added."""
_PROGRESS_STEP: Final = 100


class IdentitySync:
    def __init__(
        self,
        source: dict[EntityName, SourceEntity],
        target: IdentityTarget,
        journal: MigrationJournal,
        options: ImportOptions,
        report: ImportReport,
    ) -> None:
        self._source = source
        self._target = target
        self._journal = journal
        self._records = journal.records
        self._options = options
        self._report = report
        known = source.keys() | journal.records.keys()
        self._present = target.read_all(each for each in known if each.kind is EntityKind.SERVICE_ACCOUNT)
        self._spellings = {(each.kind, each.name.lower()): each for each in self._present}
        self._incomplete: set[EntityName] = set()
        """The entities that may allow more at the target than at the source."""
        self._outcomes: dict[EntityName, ImportOutcome] = {}

    def run(self) -> None:
        caller = self._target.admin.credential.access_key
        if any(each.has_key and each.name == caller for each in (*self._source, *self._records)):
            raise FatalError(f"the import could disable its own key {caller}; use the target's root key instead")
        self._journal.add_fingerprint_key(self._target.admin.credential.secret_key)
        if self._options.restore_missing:
            self._journal.forget_deletions()
        for entity in list(self._records):
            self._recover(entity)
        removed = in_dependency_order(self._records.keys() - self._source.keys())
        if self._is_source_wiped():
            detail = (
                "the source lost all that was imported, as a wiped one would; if that is intended, use --delete-all"
            )
            self._report.add(ImportOutcome.GONE, "identities", detail)
            return
        for entity in removed:
            if entity.has_key:
                self._set_status(entity, enabled=False)
        self._suspend_affected_keys()
        entities = in_dependency_order(self._source)
        for entity in self._with_progress(entities, "compared"):
            with self._attempt(entity):
                self._sync(entity)
        for entity in self._with_progress([each for each in reversed(entities) if each.has_key], "activated"):
            with self._attempt(entity):
                self._finish_key(entity)
        for entity in reversed(removed):
            with self._attempt(entity):
                self._remove(entity)
        for outcome in self._outcomes.values():
            self._report.count(outcome)
        for entity in self._present.keys() - self._source.keys() - self._records.keys():
            self._report.add(ImportOutcome.TARGET_ONLY, entity, "it stays as it is")

    def _with_progress(self, entities: list[EntityName], step: str) -> Iterator[EntityName]:
        for number, entity in enumerate(entities, start=1):
            yield entity
            if number % _PROGRESS_STEP == 0:
                self._report.output.notice(f"identities: {number:,} of {len(entities):,} {step}")

    @contextmanager
    def _attempt(self, entity: EntityName) -> Iterator[None]:
        with self._report.attempt(entity):
            try:
                yield
            except CommandFailed:
                self._incomplete.add(entity)
                self._outcomes.pop(entity, None)
                raise

    def _recover(self, entity: EntityName) -> None:
        """Find out which pending changes the target received, and forget an entity whose name has been reused."""
        record, present = self._records[entity], self._present.get(entity)
        if present is None:
            if entity.has_key and record.id is not None and entity not in self._source:
                self._journal.mark_deleted(entity, with_any_secret=False)  # The source may only have failed to read it.
            elif record.id is None or entity not in self._source or self._options.restore_missing:
                self._journal.forget(entity)
            return
        if record.id is None:
            if entity.kind is EntityKind.GROUP:
                record.imported[ENABLED] = present.fields[ENABLED]
            expected = record.pending | record.imported
            if not any(present.fields.get(name) for name in differing(expected, present.fields)):
                record.id = present.id
        if record.id is None:
            self._journal.forget(entity)
        elif record.id != present.id:
            self._journal.mark_deleted(entity, with_any_secret=True)
        elif record.pending:
            missing = differing(record.pending, present.fields)
            record.imported |= {name: value for name, value in record.pending.items() if name not in missing}
            if FINGERPRINT in record.pending and not present.fields[ENABLED]:
                record.imported[FINGERPRINT], record.secret_revision = "", present.secret_revision  # Write it again.
            record.pending = {}
            self._journal.save(entity, record)

    def _is_source_wiped(self) -> bool:
        """Return whether several keys were imported and the source has none of them."""
        keys = [each for each in self._records if each.has_key]
        return len(keys) > 1 and self._source.keys().isdisjoint(keys) and not self._options.delete_all

    def _suspend_affected_keys(self) -> None:
        """Disable the keys whose rights will change. A failure here ends the import before any rights change."""
        affected: set[EntityName] = set()
        for entity in in_dependency_order(self._records.keys() & self._source.keys() & self._present.keys()):
            source, present = self._source[entity], self._present[entity]
            if entity.has_key and (source.refusal or source.is_expired or not source.fields[ENABLED]):
                self._set_status(entity, enabled=False)
            changes = merge_fields(self._records[entity].imported, source.fields, self._target_fields(entity)).changes
            if entity.has_key:
                changes.pop(ENABLED, None)
            if changes or affected.intersection(linked(present.fields)):
                affected.add(entity)
                self._suspend(entity)

    def _suspend(self, entity: EntityName) -> None:
        present = self._present[entity]
        if entity.has_key and present.fields[ENABLED]:
            record = self._records[entity]
            record.is_suspended = True
            self._journal.save(entity, record)
            self._target.set_enabled(entity, enabled=False)
            present.fields[ENABLED] = ""

    def _target_fields(self, entity: EntityName) -> Fields:
        """Return the target's fields, with what is known about its secret key, which cannot be read."""
        present, record, source = self._present[entity], self._records.get(entity), self._source.get(entity)
        if not entity.has_key:
            return present.fields
        fingerprint = "unknown"
        if record and record.secret_revision == present.secret_revision:
            fingerprint = record.imported.get(FINGERPRINT, "")
        # The fingerprint of an unchanged secret differs too if the key that runs the import has changed.
        if (
            source
            and fingerprint != source.fields[FINGERPRINT]
            and present.secret_revision
            and self._target.accepts(entity.name, source.secret_key)
        ):
            fingerprint = source.fields[FINGERPRINT]
            if record:
                record.imported[FINGERPRINT], record.secret_revision = fingerprint, present.secret_revision
        return present.fields | {FINGERPRINT: fingerprint}

    def _sync(self, entity: EntityName) -> None:
        source = self._source[entity]
        is_missing = entity not in self._present and not source.is_expired
        if is_missing and (entity in self._records or self._journal.was_deleted(entity, source.fields)):
            raise ImportConflict(f"{DELETED_AT_TARGET}; delete it at the source too, or use --restore-missing")
        parent = EntityName(EntityKind.USER, source.fields.get(PARENT, ""))
        refusal = source.refusal
        if not refusal and parent.name and not (parent in self._records and parent in self._present):
            refusal = f"its parent, the {parent}, was not imported"
        if source.is_expired:
            self._incomplete.add(entity)
            self._report.add(ImportOutcome.CHANGED, entity, "it has expired, so it is not imported")
        elif refusal:
            self._incomplete.add(entity)
            self._report.add(ImportOutcome.LEFT_OUT, entity, refusal)
        else:
            if entity in self._present:
                self._update(entity)
            else:
                self._create(entity)
            for detail in source.differences:
                self._report.add(ImportOutcome.CHANGED, entity, detail)
            if entity.kind is EntityKind.GROUP and (missing := self._missing_dependencies(entity)):
                self._incomplete.add(entity)
                self._report.add(ImportOutcome.LEFT_OUT, entity, f"it needs the {missing}")

    def _wanted_fields(self, entity: EntityName, imported: Fields) -> Fields:
        """Return the source's fields, without new links to incomplete entities, and with a key's status unchanged."""
        fields = self._source[entity].fields
        postponed = [str(each) for each in linked(fields) if each in self._incomplete]
        if entity.has_key:
            postponed.append(ENABLED)
        return fields | {name: imported.get(name, "") for name in postponed}

    def _missing_dependencies(self, entity: EntityName) -> str:
        """Name the incomplete policies and groups of an entity, except those that were detached at the target."""
        detached = set(linked(self._records[entity].imported)) - set(linked(self._present[entity].fields))
        missing = self._incomplete.intersection(linked(self._source[entity].fields)) - detached
        return " and the ".join(map(str, in_dependency_order(missing)))

    def _create(self, entity: EntityName) -> None:
        similar = self._spellings.setdefault((entity.kind, entity.name.lower()), entity)
        if similar != entity and entity.kind is not EntityKind.SERVICE_ACCOUNT:
            raise ImportConflict(f"its name differs only in case from the {similar}; rename one of them")
        fields = {name: value for name, value in self._wanted_fields(entity, {}).items() if value}
        self._write(entity, EntityRecord(), fields)
        self._outcomes[entity] = ImportOutcome.COPIED

    def _update(self, entity: EntityName) -> None:
        fields = self._target_fields(entity)
        record = self._records.get(entity) or self._adopt(entity, fields)
        if record.is_suspended:
            fields = fields | {ENABLED: SET}
        wanted = self._wanted_fields(entity, record.imported)
        changes, kept, conflicts = merge_fields(record.imported, wanted, fields)
        if kept := kept & differing(self._source[entity].fields, fields):
            self._report.add(ImportOutcome.KEPT, entity, f"changed at the target: {', '.join(sorted(kept))}")
        if conflicts:
            detail = f"changed on both sides: {', '.join(sorted(conflicts))}; make them equal"
            if conflicts & _LIMITS:
                raise ImportConflict(detail)
            self._report.add(ImportOutcome.CONFLICT, entity, detail)
        if PARENT in changes:
            raise ImportConflict("it has another parent now; delete it at the target and use --restore-missing")
        if changes and record.is_adopted and (others := self._holders(entity) - self._records.keys()):
            raise ImportConflict(f"its change would also apply to the {min(others)}; change it at the target yourself")
        for name in differing(record.imported, wanted) - differing(wanted, fields):
            record.imported[name] = wanted.get(name, "")
        if changes:
            self._suspend(entity)
            self._write(entity, record, changes)
            self._outcomes[entity] = ImportOutcome.UPDATED
        else:
            self._journal.save(entity, record)
            self._outcomes.setdefault(entity, ImportOutcome.THERE)

    def _adopt(self, entity: EntityName, fields: Fields) -> EntityRecord:
        """Begin the record of an equal entity, or of a built-in policy that only the source has edited."""
        built_in = BUILT_IN_POLICIES.get(entity.name) if entity.kind is EntityKind.POLICY else None
        is_default = built_in is not None and fields == document_field(json.loads(built_in))
        if not is_default and (unequal := differing(self._source[entity].fields, fields)):
            raise ImportConflict(
                f"the target has one that no import wrote, which differs in: {', '.join(sorted(unequal))}; "
                "make them equal, or delete one of them"
            )
        present = self._present[entity]
        return EntityRecord(dict(fields), id=present.id, secret_revision=present.secret_revision, is_adopted=True)

    def _write(self, entity: EntityName, record: EntityRecord, changes: Fields) -> None:
        before = self._read_unchanged(entity)
        record.pending = changes
        self._journal.save(entity, record)
        self._target.write(entity, before.fields if before else None, changes, self._source[entity].secret_key)
        if (after := self._target.read(entity)) is None:
            raise CommandFailed("it was deleted at the target during the import; run the command again")
        self._present[entity] = after
        if unequal := differing(changes, after.fields) & changes.keys() - {FINGERPRINT}:
            raise CommandFailed(f"the target did not store: {', '.join(sorted(unequal))}; set that there yourself")
        if FINGERPRINT in changes:
            record.secret_revision = after.secret_revision
        record.imported, record.pending, record.id = record.imported | changes, {}, after.id
        self._journal.save(entity, record)

    def _read_unchanged(self, entity: EntityName) -> TargetEntity | None:
        """Read an entity again just before changing it, because the admin API has no conditional writes."""
        current = self._target.read(entity)
        if current != self._present.get(entity):
            raise ImportConflict("it changed at the target during the import; run the command again")
        return current

    def _finish_key(self, entity: EntityName) -> None:
        if entity not in self._records or entity not in self._present:
            return
        if missing := self._missing_dependencies(entity):
            detail = f"the import does not enable it without the {missing}, which may restrict it"
            self._report.add(ImportOutcome.LEFT_OUT, entity, detail)
        if entity in self._incomplete and self._records[entity].is_suspended:
            self._report.add(ImportOutcome.LEFT_OUT, entity, "it stays disabled until a run completes its changes")
            return
        is_complete = not missing and entity not in self._incomplete
        self._set_status(entity, enabled=is_complete and bool(self._source[entity].fields[ENABLED]), resume=True)

    def _set_status(self, entity: EntityName, *, enabled: bool, resume: bool = False) -> None:
        """Apply a key's status if it differs from the imported one. With `resume`, also end the key's suspension."""
        record, present = self._records[entity], self._present[entity]
        if not enabled and not present.fields[ENABLED] and not record.is_suspended:
            return  # If it was disabled at the target, a later run must not enable it.
        status = SET if enabled else ""
        if status != record.imported.get(ENABLED, ""):
            record.pending = record.pending | {ENABLED: status}
            record.is_suspended = False
            self._journal.save(entity, record)
            if self._outcomes.get(entity) is not ImportOutcome.COPIED and entity in self._source:
                self._outcomes[entity] = ImportOutcome.UPDATED
        elif resume and record.is_suspended:
            enabled = True
        else:
            return
        self._target.set_enabled(entity, enabled=enabled)
        present.fields[ENABLED] = SET if enabled else ""
        record.imported[ENABLED], record.is_suspended = status, False
        record.pending.pop(ENABLED, None)
        self._journal.save(entity, record)

    def _holders(self, entity: EntityName) -> set[EntityName]:
        """Return the target's users and groups that have this policy or are members of this group."""
        link = str(entity)
        return {each for each, present in self._present.items() if present.fields.get(link)}

    def _remove(self, entity: EntityName) -> None:
        record, present = self._records[entity], self._read_unchanged(entity)
        assert present is not None, "records of entities that neither side has are forgotten"
        if not (self._options.delete or self._options.delete_all):
            advice = "use --delete"
        elif holders := self._holders(entity):
            advice = f"the {min(holders)} still has it at the target"
        elif record.is_adopted or present.has_other_access or differing(record.imported, self._target_fields(entity)):
            advice = "it was created or changed at the target, so delete it there yourself"
        else:
            self._target.delete(entity)
            self._journal.forget(entity)
            del self._present[entity]
            self._report.count(ImportOutcome.DELETED)
            return
        is_disabled = entity.has_key and not present.fields[ENABLED]
        self._report.add(ImportOutcome.GONE, entity, f"it is disabled; {advice}" if is_disabled else advice)
