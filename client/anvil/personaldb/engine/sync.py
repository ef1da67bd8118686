"""Synchronizes a SQLite file with its group, the log on the server through which devices exchange changes."""

from __future__ import annotations

import fcntl
import os
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import closing, contextmanager, suppress
from dataclasses import astuple, dataclass, field, replace
from itertools import chain
from pathlib import Path
from typing import Final

import apsw

from anvil.personaldb.engine.base_copy import (
    BaseCopy,
    base_copy_path,
    fsync_path,
    make_base_copy,
    make_live_file,
    snapshot_of,
)
from anvil.personaldb.engine.conflict_list import count_conflicts, start_reporting, take_unreported
from anvil.personaldb.engine.conflicts import ConflictPolicy, MergeConflict
from anvil.personaldb.engine.declarations import Declarations
from anvil.personaldb.engine.deletion_guard import advance_age, check_age, check_changes, check_migration, record_age
from anvil.personaldb.engine.entry_checks import verify_chain
from anvil.personaldb.engine.errors import AccessError, ConfirmationNeededError, DeclarationNeededError, SyncError
from anvil.personaldb.engine.local_changes import find_changes
from anvil.personaldb.engine.merging.resurrected_rows import flag_resurrected
from anvil.personaldb.engine.outgoing_migration import prepare_migration
from anvil.personaldb.engine.pull import open_live, pull_entries
from anvil.personaldb.engine.remote import ReceivedEntry, RemoteGroup, RemoteHead
from anvil.personaldb.engine.repair import PayloadRepairResult, find_skipped_schema, repair_payloads
from anvil.personaldb.engine.restore import RestorePoint, restore_in_place, restore_to_file
from anvil.personaldb.format.changesets import split_changeset, tag_changeset
from anvil.personaldb.format.entries import (
    GENESIS,
    MAX_PAYLOAD_BYTES,
    BadEntry,
    EntryKind,
    read_statement,
    sha256,
)
from anvil.personaldb.format.schema import NotShareable, SqliteSchema, parse_schema_document, read_schema, tables_of
from anvil.personaldb.format.sequences import read_sequences

_ATTEMPTS: Final = 100
"""The maximum number of attempts to submit changes while other devices keep appending first."""
_LOCK_TIMEOUT_SECONDS: Final = 60.0
POLL_SECONDS: Final = 2.0
"""The interval at which a watch polls for changes."""
SNAPSHOT_ENTRIES: Final = 1024
SNAPSHOT_BYTES: Final = 64 << 20
"""The number of entries or bytes since the last snapshot that triggers a new one."""

MAX_CHANGESET_BYTES: Final = 128 << 20
PART_BYTES: Final = 32 << 20
"""The size of the parts into which a changeset larger than `MAX_CHANGESET_BYTES` is split. Each part is one entry."""


@dataclass
class SyncReport:
    received: int = 0
    """The number of entries received from other devices."""
    sent_bytes: int = 0
    index: int = 0
    conflicts: list[MergeConflict] = field(default_factory=list)
    """The conflicts that no earlier sync has reported."""
    kept_conflicts: int = 0
    """The length of the file's conflict list."""
    undo_index: int | None = None
    """After a restore, the last entry that has the replaced rows."""


class SharedFile:
    def __init__(self, path: Path, group: RemoteGroup, declarations: Declarations | None = None) -> None:
        self._path = path
        self._declarations = declarations or Declarations()
        self._group = group

    def create(self) -> SyncReport:
        """Create a group from the file, and upload its schema and rows."""
        with _sync_lock(self._path):
            if base_copy_path(self._path).exists():
                raise SyncError(f"{self._path} already belongs to a group, because {base_copy_path(self._path)} exists")
            live = open_live(self._path)
            try:
                tables_of(live)
                schema = replace(read_schema(live), sequences=tuple(read_sequences(live).items()))
            finally:
                live.close()
            self._declarations.check_references(schema)
            self._group.create(self._declarations.with_references(schema).document())
            self._join()
            return self._sync(ConflictPolicy.MINE)

    def sync(self, policy: ConflictPolicy = ConflictPolicy.MINE) -> SyncReport:
        """Exchange changes with the group. Create the file if it does not exist."""
        with _sync_lock(self._path):
            if not base_copy_path(self._path).exists():
                if self._path.exists():
                    raise SyncError(
                        f"{self._path} belongs to no group. To share it, run `anvil personaldb create`. To download "
                        "a group's file, sync to a path that does not exist yet"
                    )
                self._join()
            return self._sync(policy)

    def restore(self, moment: RestorePoint) -> SyncReport:
        """Restore all rows to their state at `moment`, on every device. Later changes remain in the history."""
        with _sync_lock(self._path):
            before = self._sync(ConflictPolicy.MINE)
            base_copy = BaseCopy(base_copy_path(self._path))
            try:
                restore_in_place(self._path, base_copy, self._group, moment, self._declarations)
            finally:
                base_copy.close()
            confirmed = SharedFile(self._path, self._group, replace(self._declarations, allow_deletions=True))
            after = confirmed._sync(ConflictPolicy.MINE)
            conflicts = [*before.conflicts, *after.conflicts]
            return replace(after, received=before.received, conflicts=conflicts, undo_index=before.index)

    def repair(self) -> PayloadRepairResult:
        """Upload damaged payloads again, then sync, withdraw an inapplicable schema and replace a damaged snapshot."""
        with _sync_lock(self._path):
            with closing(BaseCopy(base_copy_path(self._path))) as base_copy:
                result = repair_payloads(base_copy, self._group)
                skipped = (
                    None
                    if result.unavailable
                    else find_skipped_schema(self._path, base_copy, self._new_batches(base_copy))
                )
            if skipped is not None or result.damaged_snapshot is not None:
                result.conflicts = self._sync(ConflictPolicy.MINE).conflicts
                with closing(BaseCopy(base_copy_path(self._path))) as base_copy:
                    if not self._resubmit_schema(base_copy) or not (
                        result.damaged_snapshot is None
                        or self._submit(base_copy, EntryKind.SNAPSHOT, snapshot_of(base_copy))
                    ):
                        raise SyncError("the group changed during the repair: try again")
                result.repaired += filter(None, (skipped, result.damaged_snapshot))
            return result

    def _new_batches(self, base_copy: BaseCopy) -> Iterator[Sequence[ReceivedEntry]]:
        head, entries = self._group.entries(base_copy.head[0])
        self._check(head, entries, *base_copy.head)
        yield entries
        yield from self._batches_after(entries, head.index)

    def restore_to_file(self, moment: RestorePoint, path: Path) -> int:
        """Write the state at `moment` to a new file, and return the number of the last entry that it includes."""
        base_copy = BaseCopy(base_copy_path(self._path))
        try:
            return restore_to_file(path, base_copy, self._group, moment)
        finally:
            base_copy.close()

    def watch(self, policy: ConflictPolicy) -> Iterator[SyncReport | SyncError]:
        """Sync whenever the file or the group changes, without end. Failures are yielded and retried."""
        while True:
            try:
                version = self._version()
                try:
                    report = self.sync(policy)
                except DeclarationNeededError as question:
                    yield question
                    index = self._group.head().index
                else:
                    yield report
                    index = report.index
                while version == self._version() and self._group.head().index == index:
                    time.sleep(POLL_SECONDS)
            except AccessError:
                raise
            except SyncError as error:
                yield error
                time.sleep(POLL_SECONDS)

    def _version(self) -> tuple[int, ...]:
        """Return the modification times and sizes of the file and its write-ahead log, to detect commits."""
        found = []
        for path in (self._path, self._path.with_name(self._path.name + "-wal")):
            with suppress(FileNotFoundError):
                state = path.stat()
                found += [state.st_mtime_ns, state.st_size]
        return tuple(found)

    def _join(self) -> None:
        """Create the base copy from the group's newest snapshot, or else from its first schema."""
        start = self._group.head().snapshot or 1
        head, (first, *_) = self._group.entries(start - 1)
        statement, previous = read_statement(first.statement), GENESIS
        if statement.kind is EntryKind.SNAPSHOT:
            first, previous = replace(first, payload=self._group.payload(statement)), statement.previous
        self._check(head, [first], start - 1, previous)
        make_base_copy(base_copy_path(self._path), self._group.name, head.group, first)

    def _sync(self, policy: ConflictPolicy) -> SyncReport:
        report = SyncReport()
        base_copy = BaseCopy(base_copy_path(self._path))
        try:
            start_reporting(base_copy)
            self._check_file(base_copy)
            for _ in range(_ATTEMPTS):
                self._receive(base_copy, report, policy)
                if (sent := self._send(base_copy)) is not None and self._send_references(base_copy):
                    record_age(self._path, base_copy)
                    if sent:
                        self._make_snapshot_if_due(base_copy)
                    report.sent_bytes, report.index = sent, base_copy.head[0]
                    report.conflicts, report.kept_conflicts = take_unreported(base_copy), count_conflicts(base_copy)
                    return report
        finally:
            base_copy.close()
        raise SyncError("others always sent their changes first: try again")

    def _check_file(self, base_copy: BaseCopy) -> None:
        """Refuse a mistaken declaration or an old copy of the file before anything is merged into it."""
        if not self._path.exists():
            record_age(self._path, base_copy)
            return
        if any(astuple(self._declarations)):
            self._check_declarations(base_copy)
        self._guard(lambda: check_age(self._path, base_copy))

    def _guard(self, check: Callable[[], None]) -> None:
        """Run a check from `deletion_guard`, and suppress its error if the user has allowed the deletions.

        A confirmation covers only the deletions that its prompt described.
        """
        try:
            if not self._declarations.allow_deletions:
                check()
        except ConfirmationNeededError as question:
            if question.effect not in self._declarations.confirmed:
                raise

    def _check_declarations(self, base_copy: BaseCopy) -> None:
        """Validate the names in the declarations.

        Names from any schema of the group are accepted, because an interrupted sync may have passed some of those
        schemas.
        """
        with closing(open_live(self._path)) as live:
            schemas = [read_schema(live), base_copy.schema]
        try:
            self._declarations.check_references(schemas[0])
            self._declarations.check_names(schemas)
        except SyncError:
            earlier = _schemas_in(entry for _, entry in base_copy.entries())
            coming = _schemas_in(chain.from_iterable(self._new_batches(base_copy)))
            self._declarations.check_references(schemas[0], *coming)
            self._declarations.check_names([*schemas, *earlier, *coming])

    def _receive(self, base_copy: BaseCopy, report: SyncReport, policy: ConflictPolicy) -> None:
        while True:
            index, _ = base_copy.head
            head, entries = self._group.entries(index)
            if head.group != base_copy.group:
                raise SyncError(
                    f"{base_copy.name} is another group now: this file belongs to one that was deleted. Move "
                    f"{base_copy.path} away to keep the file as it is"
                )
            base_copy.store_keys(head)
            if head.index < index:
                raise SyncError(
                    f"{base_copy.name} ends at entry {head.index}, and this file has {index}: was it restored?"
                )
            self._check(head, entries, *base_copy.head)
            if not self._path.exists():
                if entries:
                    base_copy.append(entries)
                    continue
                make_live_file(self._path, base_copy)
            later = self._batches_after(entries, head.index)
            before = base_copy.schema
            report.received += pull_entries(
                self._path, base_copy, entries, later=later, policy=policy, declarations=self._declarations
            )
            self._declarations = self._declarations.without_renames_between(before, base_copy.schema)
            if not entries or base_copy.head[0] >= head.index:
                return

    def _batches_after(self, entries: Sequence[ReceivedEntry], last: int) -> Iterator[Sequence[ReceivedEntry]]:
        """Fetch and check the entries that follow these, at least up to the entry `last`."""
        while entries and (statement := read_statement(entries[-1].statement)).index < last:
            previous = sha256(entries[-1].statement)
            head, entries = self._group.entries(statement.index)
            self._check(replace(head, group=statement.group), entries, statement.index, previous)
            yield entries

    def _check(self, head: RemoteHead, entries: Sequence[ReceivedEntry], index: int, previous: str) -> None:
        """Raise `SyncError` unless the entries are validly signed and follow entry `index`."""
        try:
            verify_chain(head, entries, index, previous)
        except BadEntry as error:
            raise SyncError(f"{self._group.name}: {error}. Nothing was changed") from error

    def _send(self, base_copy: BaseCopy) -> int | None:
        """Send the local changes and return their size in bytes, or None if another device appended an entry first."""
        live = open_live(self._path, base_copy.path)
        try:
            found = find_changes(live, base_copy)
        finally:
            live.close()
        if found.schema != base_copy.schema:
            return self._send_migration(base_copy)
        if found.changes:
            self._guard(lambda: check_changes(self._path, base_copy, found.changes))
            advance_age(self._path, base_copy)
            self._fsync_live_file()
            if not self._resubmit_schema(base_copy):
                return None
        if len(found.changes) > MAX_CHANGESET_BYTES:
            return self._send_parts(base_copy, found.changes)
        if found.changes and not self._submit_changes(base_copy, found.changes):
            return None
        base_copy.record_live_pages(found.pages)
        return len(found.changes)

    def _send_migration(self, base_copy: BaseCopy) -> int | None:
        migration = prepare_migration(self._path, base_copy, self._declarations, MAX_CHANGESET_BYTES)
        self._guard(lambda: check_migration(self._path, base_copy, migration, self._declarations.drops))
        if migration.changes:
            migration = replace(migration, changes=tag_changeset(migration.changes, base_copy.send_tag))
        self._fsync_live_file()
        if not self._submit(base_copy, EntryKind.SCHEMA, payload := migration.document()):
            return None
        rest = self._send(base_copy)
        return None if rest is None else len(payload) + rest

    def _send_references(self, base_copy: BaseCopy) -> bool:
        """Share newly declared references. Return False if the group has moved on meanwhile."""
        self._declarations.check_references(base_copy.schema)
        schema = self._declarations.with_references(base_copy.schema)
        is_known = set(schema.references) <= set(base_copy.schema.references)
        return is_known or self._submit(base_copy, EntryKind.SCHEMA, schema.document())

    def _resubmit_schema(self, base_copy: BaseCopy) -> bool:
        """Submit the actual schema again after an inapplicable schema entry, so that the node knows the real tables."""
        if (number := base_copy.skipped_entry) is None:
            return True
        try:
            return self._submit(base_copy, EntryKind.SCHEMA, base_copy.schema.document())
        except SyncError as error:
            raise SyncError(
                f"entry {number} of {base_copy.name} is a schema that nobody can apply, and this device could not "
                f"withdraw it ({error}). Run `anvil personaldb repair` on a device that may write the whole group"
            ) from error

    def _send_parts(self, base_copy: BaseCopy, changes: bytes) -> int | None:
        for part in split_changeset(changes, PART_BYTES):
            if not self._submit_changes(base_copy, part):
                return None
        rest = self._send(base_copy)  # Send the rows that blocked each other across parts.
        return None if rest is None else len(changes) + rest

    def _fsync_live_file(self) -> None:
        """Flush the live file and its write-ahead log to disk before its changes are sent.

        A program may commit without fsync. If a power failure then lost rows that the group already has, they would
        look deleted. This process must not have the file open in SQLite, because closing a file releases its locks.
        """
        for path in (self._path.with_name(self._path.name + "-wal"), self._path):
            with suppress(FileNotFoundError):
                fsync_path(path)

    def _submit_changes(self, base_copy: BaseCopy, changes: bytes) -> bool:
        return self._submit(
            base_copy,
            EntryKind.CHANGESET,
            tag_changeset(flag_resurrected(changes, base_copy.brought_back), base_copy.send_tag),
        )

    def _submit(self, base_copy: BaseCopy, kind: EntryKind, payload: bytes) -> bool:
        index, previous = base_copy.head
        base_copy.record_sent(index + 1, sha256(payload))
        entry = self._group.submit(index + 1, previous, kind, payload)
        if entry is None or read_statement(entry.statement).key not in base_copy.keys:
            return False
        self._check(RemoteHead(base_copy.group, index, previous, base_copy.keys), [entry], index, previous)
        base_copy.append([entry if kind is not EntryKind.SNAPSHOT else replace(entry, payload=b"")])
        return True

    def _make_snapshot_if_due(self, base_copy: BaseCopy) -> None:
        """Submit a snapshot for new devices if one is due. If another entry comes first, the next sender creates it."""
        entries, size = base_copy.since_snapshot()
        if entries < SNAPSHOT_ENTRIES and size < SNAPSHOT_BYTES:
            return
        base_copy.record_snapshot_attempt()
        if base_copy.rows_bytes() <= MAX_PAYLOAD_BYTES and len(snapshot := snapshot_of(base_copy)) <= MAX_PAYLOAD_BYTES:
            # The changes are already sent, so a missing permission or a network failure is not fatal here.
            with suppress(SyncError):
                self._submit(base_copy, EntryKind.SNAPSHOT, snapshot)


@contextmanager
def _sync_lock(path: Path) -> Iterator[None]:
    """Lock the file's directory, so that only one sync runs in it at a time."""
    descriptor = os.open(path.absolute().parent, os.O_RDONLY)
    try:
        deadline = time.monotonic() + _LOCK_TIMEOUT_SECONDS
        while True:
            try:
                fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
                break
            except BlockingIOError:
                if time.monotonic() > deadline:
                    raise SyncError(f"another sync in {path.absolute().parent} has not ended for a minute") from None
                time.sleep(0.05)
        yield
    except NotShareable as error:
        raise SyncError(str(error)) from error
    except apsw.BusyError as error:
        raise SyncError(f"{path} is locked: a program has been writing for half a minute; try again") from error
    finally:
        os.close(descriptor)


def _schemas_in(entries: Iterable[ReceivedEntry]) -> list[SqliteSchema]:
    documents = (one.payload for one in entries if read_statement(one.statement).kind is EntryKind.SCHEMA)
    return list(map(parse_schema_document, documents))
