"""Applies the entries of other devices, first to the live file and then to the base copy.

Each step is one transaction. In between, the table `_anvil_merged` in the live file records the last merged entry, so
that the next sync can resume after an interruption.
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Iterator, Sequence
from contextlib import closing
from dataclasses import replace
from functools import cache
from itertools import chain, groupby
from pathlib import Path
from typing import Final

import apsw

from anvil.personaldb.engine.base_copy import BaseCopy
from anvil.personaldb.engine.conflict_list import read_merge_marker
from anvil.personaldb.engine.conflicts import ConflictPolicy, MergeConflict, write_conflict
from anvil.personaldb.engine.declarations import Declarations
from anvil.personaldb.engine.errors import SyncError
from anvil.personaldb.engine.merging.merge import merge
from anvil.personaldb.engine.merging.merge_context import MergeContext, MergeHistory
from anvil.personaldb.engine.merging.resurrected_rows import inserted_in, renamed_row_refs, resurrected_in
from anvil.personaldb.engine.rebase import open_rebase
from anvil.personaldb.engine.remote import ReceivedEntry
from anvil.personaldb.engine.schema_changes.frameworks import MIGRATION_TABLES, recorded_migrations
from anvil.personaldb.engine.schema_changes.migration_plan import MigrationPlan
from anvil.personaldb.engine.schema_changes.table_comparison import AttachedFile
from anvil.personaldb.format.changesets import concat_changesets, in_transaction, open_database
from anvil.personaldb.format.entries import EntryKind, read_statement
from anvil.personaldb.format.layout import layout_of
from anvil.personaldb.format.migration import Migration, read_migration
from anvil.personaldb.format.schema import SqliteSchema, read_schema, tables_of
from anvil.personaldb.format.sequences import advance_sequences, read_sequences

_BATCH_BYTES: Final = 64 << 20


def open_live(path: Path, base_copy: Path | None = None) -> apsw.Connection:
    """Open the live file, and attach the base copy if one is given. Raises `SyncError` if that fails."""
    try:
        live = open_database(path, agreed=base_copy)
        live.execute("SELECT 1 FROM main.sqlite_schema LIMIT 1")
    except apsw.Error as error:
        raise SyncError(f"{path} cannot be opened as a SQLite file: {error}") from error
    return live


def pull_entries(
    path: Path,
    base_copy: BaseCopy,
    entries: Sequence[ReceivedEntry],
    *,
    later: Iterable[Sequence[ReceivedEntry]],
    policy: ConflictPolicy,
    declarations: Declarations,
) -> int:
    """Merge the entries that follow the agreed head, and return how many were changes of others.

    `later` yields the batches after `entries`. They are fetched only if the schema has changed on either side.
    """
    live = open_live(path)
    try:
        if base_copy.tables and not read_schema(live).statements:
            raise SyncError(
                f"{path} is empty, and was not when it was synced: remove it, and sync again to get all that was agreed"
            )
        merged, lost = read_merge_marker(live)
        known = [entry for entry in entries if read_statement(entry.statement).index <= merged]
        if not known and entries and _is_own(base_copy, entries[0]):
            known = [entries[0]]
        if known:
            base_copy.append(known, lost if read_statement(known[-1].statement).index == merged else ())
        new = entries[len(known) :]
        if _spans_schemas(live, base_copy, new):
            received = _pull_across_schemas(path, base_copy, chain([new], later), policy, declarations)
        else:
            received = sum(map(_is_changeset, new))
            schema = declarations.with_references(_with_later_references(base_copy.schema, new))
            for segment in _segments(new):
                base_copy.append(
                    segment, _merge_segment(path, base_copy, schema, segment, policy=policy, declarations=declarations)
                )
        advance_sequences(live, read_sequences(base_copy.database))
        if base_copy.head[0] >= merged:
            live.execute("DROP TABLE IF EXISTS main._anvil_merged")
        return received
    finally:
        live.close()


def _with_later_references(schema: SqliteSchema, entries: Sequence[ReceivedEntry]) -> SqliteSchema:
    """Add the references that these entries declare, because they also hold for the changes before them."""
    documents = (entry.payload for entry in entries if read_statement(entry.statement).kind is EntryKind.SCHEMA)
    later = (reference for document in documents for reference in read_migration(document).schema.references)
    return replace(schema, references=(*schema.references, *later))


def _has_migrated(live: apsw.Connection, base_copy: BaseCopy) -> bool:
    """Return whether a framework has recorded a migration in the live file that the base copy lacks."""
    if MIGRATION_TABLES.isdisjoint(tables_of(live)):
        return False
    here, base = (AttachedFile("main", layout_of(schema)) for schema in (read_schema(live), base_copy.schema))
    return any(
        recorded_migrations(live, here, table) - recorded_migrations(base_copy.database, base, table)
        for table in MIGRATION_TABLES
    )


def _spans_schemas(live: apsw.Connection, base_copy: BaseCopy, entries: Sequence[ReceivedEntry]) -> bool:
    """Return whether the entries change the tables, or change rows that the live file has in another schema."""
    return any(_is_migration(base_copy, entry) for entry in entries) or (
        any(map(_is_changeset, entries)) and read_schema(live) != base_copy.schema
    )


def _is_migration(base_copy: BaseCopy, entry: ReceivedEntry) -> bool:
    is_schema = read_statement(entry.statement).kind is EntryKind.SCHEMA
    return is_schema and read_migration(entry.payload) != Migration(base_copy.schema)


def _pull_across_schemas(
    path: Path,
    base_copy: BaseCopy,
    batches: Iterable[Sequence[ReceivedEntry]],
    policy: ConflictPolicy,
    declarations: Declarations,
) -> int:
    with open_rebase(path, base_copy) as rebase, closing(open_live(path)) as live:
        for batch in batches:
            rebase.add(batch)
        first, last = base_copy.head[0], rebase.theirs.head[0]
        has_migrated = _has_migrated(live, base_copy)

        def merge_changes(theirs: bytes, plan: MigrationPlan, schema: SqliteSchema) -> list[MergeConflict]:
            created_by_both = (plan.mine.to_target.keys() & plan.theirs.to_target.keys()) - plan.origin_to_target.keys()
            history = MergeHistory(
                renamed_row_refs(base_copy.brought_back, plan.mine.to_target, plan.origin_to_target),
                renamed_row_refs(base_copy.displaced, plan.mine.to_target, plan.origin_to_target),
                renamed_row_refs(rebase.returned, plan.theirs.to_target),
                renamed_row_refs(rebase.inserted, plan.theirs.to_target),
                cache(lambda: renamed_row_refs(base_copy.changed_since_equal(), plan.origin_to_target)),
                has_migrated or bool(created_by_both),
                plan.origin_to_target,
            )
            return merge(MergeContext(live, schema, theirs, history, policy=policy, declarations=declarations))

        def work() -> list[MergeConflict]:
            conflicts = rebase.merge_into(live, declarations, merge_changes)
            _write_merge_marker(live, last, conflicts)
            return conflicts

        conflicts, received = in_transaction(live, work), 0
        for batch in _batches(entry for _, entry in rebase.theirs.entries(first)):
            received += sum(_is_changeset(entry) or _is_migration(base_copy, entry) for entry in batch)
            base_copy.append(batch, conflicts if read_statement(batch[-1].statement).index == last else ())
        return received


def _batches(entries: Iterable[ReceivedEntry]) -> Iterator[list[ReceivedEntry]]:
    batch, size = [], 0
    for entry in entries:
        batch.append(entry)
        size += len(entry.payload)
        if size > _BATCH_BYTES:
            yield batch
            batch, size = [], 0
    if batch:
        yield batch


def _is_own(base_copy: BaseCopy, entry: ReceivedEntry) -> bool:
    """Return whether this device submitted the entry but never received the response."""
    statement = read_statement(entry.statement)
    return base_copy.was_sent(statement.index, statement.payload_hash)


def _is_changeset(entry: ReceivedEntry) -> bool:
    return read_statement(entry.statement).kind is EntryKind.CHANGESET


def _segments(entries: Sequence[ReceivedEntry]) -> Iterator[list[ReceivedEntry]]:
    """Group consecutive changesets, which share a schema and are merged together. Other entries are yielded singly."""
    for are_changes, found in groupby(entries, _is_changeset):
        if are_changes:
            yield list(found)
        else:
            yield from ([entry] for entry in found)


def _merge_segment(
    path: Path,
    base_copy: BaseCopy,
    schema: SqliteSchema,
    segment: Sequence[ReceivedEntry],
    *,
    policy: ConflictPolicy,
    declarations: Declarations,
) -> list[MergeConflict]:
    """Merge consecutive changesets into the live file."""
    payloads = [entry.payload for entry in segment if _is_changeset(entry)]
    if not (theirs := concat_changesets(payloads)):
        return []

    def work() -> list[MergeConflict]:
        if read_schema(live) != schema:
            raise SyncError(f"a program changed the schema of {path} during the sync: sync again")
        history = MergeHistory(
            base_copy.brought_back,
            base_copy.displaced,
            resurrected_in(payloads),
            inserted_in(payloads),
            cache(base_copy.changed_since_equal),
            _has_migrated(live, base_copy),
        )
        conflicts = merge(MergeContext(live, schema, theirs, history, policy=policy, declarations=declarations))
        _write_merge_marker(live, read_statement(segment[-1].statement).index, conflicts)
        return conflicts

    with closing(open_live(path, base_copy.path)) as live:
        return in_transaction(live, work)


def _write_merge_marker(live: apsw.Connection, number: int, conflicts: Sequence[MergeConflict] = ()) -> None:
    """Record in the live file's transaction how far it is merged, and with which conflicts."""
    documents = json.dumps([write_conflict(conflict) for conflict in conflicts])
    live.execute("DROP TABLE IF EXISTS main._anvil_merged")
    live.execute("CREATE TABLE main._anvil_merged AS SELECT ? AS number, ? AS conflicts", (number, documents))
