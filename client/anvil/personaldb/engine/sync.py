"""Synchronizes a SQLite file with its group."""

from __future__ import annotations

import fcntl
import os
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import closing, contextmanager, suppress
from dataclasses import astuple, dataclass, field, replace
from itertools import chain
from pathlib import Path
from typing import Final

import apsw

from anvil.personaldb.engine.base_copy import (
    BaseCopy,
    beside,
    make_base_copy,
    make_durable,
    make_live_file,
    snapshot_of,
)
from anvil.personaldb.engine.conflict_list import count_conflicts, start_reporting, take_unreported
from anvil.personaldb.engine.conflicts import Conflict, Policy
from anvil.personaldb.engine.declarations import Declarations
from anvil.personaldb.engine.deletion_guard import check_age, check_changes, check_migration, remember_age
from anvil.personaldb.engine.entry_checks import check_following
from anvil.personaldb.engine.errors import AccessError, ConfirmationNeededError, DeclarationNeededError, SyncError
from anvil.personaldb.engine.local_changes import find_changes
from anvil.personaldb.engine.merging.resurrected_rows import flagged
from anvil.personaldb.engine.outgoing_migration import prepare_migration
from anvil.personaldb.engine.pull import open_live, take
from anvil.personaldb.engine.remote import Group, Head, Received
from anvil.personaldb.engine.repair import Repair, find_skipped_schema, repair_payloads
from anvil.personaldb.engine.restore import Moment, bring_back, write_former
from anvil.personaldb.format.changesets import parts, tagged
from anvil.personaldb.format.entries import (
    GENESIS,
    MAX_PAYLOAD_BYTES,
    BadEntry,
    Kind,
    read_statement,
    sha256,
)
from anvil.personaldb.format.schema import NotShareable, read_document, read_schema, tables_of
from anvil.personaldb.format.sequences import read_sequences

_ATTEMPTS: Final = 100
"""The maximum number of attempts to submit changes while other devices keep appending first."""
_WAIT_SECONDS: Final = 60.0
LOOK_SECONDS: Final = 2.0
"""The interval at which a watch polls for changes."""
SNAPSHOT_ENTRIES: Final = 1024
SNAPSHOT_BYTES: Final = 64 << 20
"""The number of entries or bytes since the last snapshot that triggers a new one."""

MOST_AT_ONCE: Final = 128 << 20
PART_BYTES: Final = 32 << 20
"""The size of the parts into which a changeset larger than `MOST_AT_ONCE` is split. Each part is one entry."""


@dataclass
class Report:
    received: int = 0
    """The number of entries received from other devices."""
    sent_bytes: int = 0
    index: int = 0
    conflicts: list[Conflict] = field(default_factory=list)
    """The conflicts that no earlier sync has reported."""
    kept_conflicts: int = 0
    """The length of the file's conflict list."""
    undo_index: int | None = None
    """After a restore, the last entry that has the replaced rows."""


class SharedFile:
    def __init__(self, path: Path, group: Group, declarations: Declarations | None = None) -> None:
        self._path = path
        self._declarations = declarations or Declarations()
        self._group = group

    def create(self) -> Report:
        """Create a group from the file, and upload its schema and rows."""
        with _alone(self._path):
            if beside(self._path).exists():
                raise SyncError(f"{self._path} already belongs to a group, because {beside(self._path)} exists")
            live = open_live(self._path)
            try:
                tables_of(live)
                schema = replace(read_schema(live), sequences=tuple(read_sequences(live).items()))
            finally:
                live.close()
            self._declarations.check_references(schema)
            self._group.create(self._declarations.with_references(schema).document())
            self._join()
            return self._sync(Policy.MINE)

    def sync(self, policy: Policy = Policy.MINE) -> Report:
        """Exchange changes with the group. Create the file if it does not exist."""
        with _alone(self._path):
            if not beside(self._path).exists():
                if self._path.exists():
                    raise SyncError(
                        f"{self._path} belongs to no group. To share it, run `anvil personaldb create`. To download "
                        "a group's file, sync to a path that does not exist yet"
                    )
                self._join()
            return self._sync(policy)

    def restore(self, moment: Moment) -> Report:
        """Restore all rows to their state at `moment`, on every device. Later changes remain in the history."""
        with _alone(self._path):
            before = self._sync(Policy.MINE)
            agreed = BaseCopy(beside(self._path))
            try:
                bring_back(self._path, agreed, self._group, moment, self._declarations)
            finally:
                agreed.close()
            confirmed = SharedFile(self._path, self._group, replace(self._declarations, allow_deletions=True))
            after = confirmed._sync(Policy.MINE)
            conflicts = [*before.conflicts, *after.conflicts]
            return replace(after, received=before.received, conflicts=conflicts, undo_index=before.index)

    def repair(self) -> Repair:
        """Upload damaged payloads again, then sync, withdraw an inapplicable schema and replace a damaged snapshot."""
        with _alone(self._path):
            with closing(BaseCopy(beside(self._path))) as agreed:
                result = repair_payloads(agreed, self._group)
                skipped = (
                    None if result.unavailable else find_skipped_schema(self._path, agreed, self._new_batches(agreed))
                )
            if skipped is not None or result.damaged_snapshot is not None:
                result.conflicts = self._sync(Policy.MINE).conflicts
                with closing(BaseCopy(beside(self._path))) as agreed:
                    if not self._restate_schema(agreed) or not (
                        result.damaged_snapshot is None or self._submit(agreed, Kind.SNAPSHOT, snapshot_of(agreed))
                    ):
                        raise SyncError("the group changed during the repair: try again")
                result.repaired += filter(None, (skipped, result.damaged_snapshot))
            return result

    def _new_batches(self, agreed: BaseCopy) -> Iterator[Sequence[Received]]:
        head, entries = self._group.entries(agreed.head[0])
        self._check(head, entries, *agreed.head)
        yield entries
        yield from self._batches_after(entries, head.index)

    def write_former(self, moment: Moment, path: Path) -> int:
        """Write the state at `moment` to a new file, and return the number of the last entry that it includes."""
        agreed = BaseCopy(beside(self._path))
        try:
            return write_former(path, agreed, self._group, moment)
        finally:
            agreed.close()

    def watch(self, policy: Policy) -> Iterator[Report | SyncError]:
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
                    time.sleep(LOOK_SECONDS)
            except AccessError:
                raise
            except SyncError as error:
                yield error
                time.sleep(LOOK_SECONDS)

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
        if statement.kind is Kind.SNAPSHOT:
            first, previous = replace(first, payload=self._group.payload(statement)), statement.previous
        self._check(head, [first], start - 1, previous)
        make_base_copy(beside(self._path), self._group.name, head.group, first)

    def _sync(self, policy: Policy) -> Report:
        report = Report()
        agreed = BaseCopy(beside(self._path))
        try:
            start_reporting(agreed)
            self._check_file(agreed)
            for _ in range(_ATTEMPTS):
                self._receive(agreed, report, policy)
                if (sent := self._send(agreed)) is not None and self._send_references(agreed):
                    remember_age(self._path, agreed)
                    if sent:
                        self._make_snapshot_if_due(agreed)
                    report.sent_bytes, report.index = sent, agreed.head[0]
                    report.conflicts, report.kept_conflicts = take_unreported(agreed), count_conflicts(agreed)
                    return report
        finally:
            agreed.close()
        raise SyncError("others always sent their changes first: try again")

    def _check_file(self, agreed: BaseCopy) -> None:
        """Refuse a mistaken declaration or an old copy of the file before anything is merged into it."""
        if not self._path.exists():
            remember_age(self._path, agreed)
            return
        if any(astuple(self._declarations)):
            self._check_declarations(agreed)
        self._guard(lambda: check_age(self._path, agreed))

    def _guard(self, check: Callable[[], None]) -> None:
        """Run a check of the deletion guard. A confirmation covers only the deletions that its question named."""
        try:
            if not self._declarations.allow_deletions:
                check()
        except ConfirmationNeededError as question:
            if question.effect not in self._declarations.confirmed:
                raise

    def _check_declarations(self, agreed: BaseCopy) -> None:
        """Validate the names in the declarations.

        Names from any schema of the group are accepted, because an interrupted sync may have passed some of those
        schemas.
        """
        with closing(open_live(self._path)) as live:
            schemas = [read_schema(live), agreed.schema]
        self._declarations.check_references(schemas[0])
        try:
            self._declarations.check_names(schemas)
        except SyncError:
            entries = chain((entry for _, entry in agreed.entries()), chain.from_iterable(self._new_batches(agreed)))
            documents = (one.payload for one in entries if read_statement(one.statement).kind is Kind.SCHEMA)
            self._declarations.check_names([*schemas, *map(read_document, documents)])

    def _receive(self, agreed: BaseCopy, report: Report, policy: Policy) -> None:
        while True:
            index, _ = agreed.head
            head, entries = self._group.entries(index)
            if head.group != agreed.group:
                raise SyncError(
                    f"{agreed.name} is another group now: this file belongs to one that was deleted. Move "
                    f"{agreed.path} away to keep the file as it is"
                )
            agreed.remember_keys(head)
            if head.index < index:
                raise SyncError(
                    f"{agreed.name} ends at entry {head.index}, and this file has {index}: was it restored?"
                )
            self._check(head, entries, *agreed.head)
            if not self._path.exists():
                if entries:
                    agreed.append(entries)
                    continue
                make_live_file(self._path, agreed)
            later = self._batches_after(entries, head.index)
            before = agreed.schema
            report.received += take(
                self._path, agreed, entries, later=later, policy=policy, declarations=self._declarations
            )
            self._declarations = self._declarations.without_renames_between(before, agreed.schema)
            if not entries or agreed.head[0] >= head.index:
                return

    def _batches_after(self, entries: Sequence[Received], last: int) -> Iterator[Sequence[Received]]:
        """Fetch and check the entries that follow these, at least up to the entry `last`."""
        while entries and (statement := read_statement(entries[-1].statement)).index < last:
            previous = sha256(entries[-1].statement)
            head, entries = self._group.entries(statement.index)
            self._check(replace(head, group=statement.group), entries, statement.index, previous)
            yield entries

    def _check(self, head: Head, entries: Sequence[Received], index: int, previous: str) -> None:
        """Raise `SyncError` unless the entries are validly signed and follow entry `index`."""
        try:
            check_following(head, entries, index, previous)
        except BadEntry as error:
            raise SyncError(f"{self._group.name}: {error}. Nothing was changed") from error

    def _send(self, agreed: BaseCopy) -> int | None:
        """Send the local changes and return their size in bytes, or None if another device appended an entry first."""
        live = open_live(self._path, agreed.path)
        try:
            found = find_changes(live, agreed)
        finally:
            live.close()
        if found.schema != agreed.schema:
            return self._send_migration(agreed)
        if found.changes:
            self._guard(lambda: check_changes(self._path, agreed, found.changes))
            self._make_durable()
            if not self._restate_schema(agreed):
                return None
        if len(found.changes) > MOST_AT_ONCE:
            return self._send_parts(agreed, found.changes)
        if found.changes and not self._submit_changes(agreed, found.changes):
            return None
        agreed.remember_live_pages(found.pages)
        return len(found.changes)

    def _send_migration(self, agreed: BaseCopy) -> int | None:
        migration = prepare_migration(self._path, agreed, self._declarations, MOST_AT_ONCE)
        self._guard(lambda: check_migration(self._path, agreed, migration, self._declarations.drops))
        if migration.changes:
            migration = replace(migration, changes=tagged(migration.changes, agreed.send_tag))
        self._make_durable()
        if not self._submit(agreed, Kind.SCHEMA, payload := migration.document()):
            return None
        rest = self._send(agreed)
        return None if rest is None else len(payload) + rest

    def _send_references(self, agreed: BaseCopy) -> bool:
        """Share newly declared references. Return False if the group has moved on meanwhile."""
        self._declarations.check_references(agreed.schema)
        schema = self._declarations.with_references(agreed.schema)
        is_known = set(schema.references) <= set(agreed.schema.references)
        return is_known or self._submit(agreed, Kind.SCHEMA, schema.document())

    def _restate_schema(self, agreed: BaseCopy) -> bool:
        """Submit the actual schema again after an inapplicable schema entry, so that the node knows the real tables."""
        if (number := agreed.skipped_entry) is None:
            return True
        try:
            return self._submit(agreed, Kind.SCHEMA, agreed.schema.document())
        except SyncError as error:
            raise SyncError(
                f"entry {number} of {agreed.name} is a schema that nobody can apply, and this device could not "
                f"withdraw it ({error}). Run `anvil personaldb repair` on a device that may write the whole group"
            ) from error

    def _send_parts(self, agreed: BaseCopy, changes: bytes) -> int | None:
        for part in parts(changes, PART_BYTES):
            if not self._submit_changes(agreed, part):
                return None
        rest = self._send(agreed)  # Send the rows that blocked each other across parts.
        return None if rest is None else len(changes) + rest

    def _make_durable(self) -> None:
        """Flush the live file and its write-ahead log to disk before its changes are sent.

        A program may commit without fsync. If a power failure then lost rows that the group already has, they would
        look deleted. This process must not have the file open in SQLite, because closing a file releases its locks.
        """
        for path in (self._path.with_name(self._path.name + "-wal"), self._path):
            with suppress(FileNotFoundError):
                make_durable(path)

    def _submit_changes(self, agreed: BaseCopy, changes: bytes) -> bool:
        return self._submit(agreed, Kind.CHANGESET, tagged(flagged(changes, agreed.brought_back), agreed.send_tag))

    def _submit(self, agreed: BaseCopy, kind: Kind, payload: bytes) -> bool:
        index, previous = agreed.head
        agreed.remember_sent(index + 1, sha256(payload))
        entry = self._group.submit(index + 1, previous, kind, payload)
        if entry is None or read_statement(entry.statement).key not in agreed.keys:
            return False
        self._check(Head(agreed.group, index, previous, agreed.keys), [entry], index, previous)
        agreed.append([entry if kind is not Kind.SNAPSHOT else replace(entry, payload=b"")])
        return True

    def _make_snapshot_if_due(self, agreed: BaseCopy) -> None:
        """Submit a snapshot for new devices if one is due. If another entry comes first, the next sender creates it."""
        entries, size = agreed.since_snapshot()
        if entries < SNAPSHOT_ENTRIES and size < SNAPSHOT_BYTES:
            return
        agreed.remember_snapshot_tried()
        if agreed.rows_bytes() <= MAX_PAYLOAD_BYTES and len(snapshot := snapshot_of(agreed)) <= MAX_PAYLOAD_BYTES:
            # The changes are already sent, so a missing permission or a network failure is not fatal here.
            with suppress(SyncError):
                self._submit(agreed, Kind.SNAPSHOT, snapshot)


@contextmanager
def _alone(path: Path) -> Iterator[None]:
    """Lock the file's directory, so that only one sync runs in it at a time."""
    descriptor = os.open(path.absolute().parent, os.O_RDONLY)
    try:
        until = time.monotonic() + _WAIT_SECONDS
        while True:
            try:
                fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
                break
            except BlockingIOError:
                if time.monotonic() > until:
                    raise SyncError(f"another sync in {path.absolute().parent} has not ended for a minute") from None
                time.sleep(0.05)
        yield
    except NotShareable as error:
        raise SyncError(str(error)) from error
    except apsw.BusyError as error:
        raise SyncError(f"{path} is locked: a program has been writing for half a minute; try again") from error
    finally:
        os.close(descriptor)
