"""Maintains the log of each PersonalDB group, which is a SQLite database that several devices share.

The log is a single chain of entries, and its last entry is the head. Each change is validated in a separate process,
signed, and appended if it is based on the group's current head.
"""

from __future__ import annotations

import json
import time
import uuid
from collections.abc import AsyncIterator, Callable, Sequence
from dataclasses import dataclass, replace
from importlib.util import find_spec
from typing import Any, Final, Protocol

from anvil.personaldb.format.entries import GENESIS, ROWS, TRIAL, EntryKind, EntryStatement, read_statement, sha256
from anvil.personaldb.format.row_names import MAX_NAME_BYTES, MAX_ROWS
from dataplane.crypto.content_keys import ContentKeys
from dataplane.crypto.keys import KeyRing
from dataplane.errors import AlreadyExists, InvalidArgument, PreconditionFailed
from dataplane.metadata.database.pool import MetadataPool
from dataplane.personaldb.heads import HeadPoller
from dataplane.personaldb.postgres.group_rows import GroupRows, PayloadObject, PersonalDbGroup, StoredEntry
from dataplane.personaldb.postgres.head_rows import HeadRows
from dataplane.personaldb.postgres.key_rows import SigningKeyRows
from dataplane.personaldb.signing import SigningKeys
from dataplane.personaldb.stored_history import ReadPayload, load_history
from dataplane.runtime.fairness.requester import current_requester
from dataplane.runtime.sandbox.fork_server import ForkServer
from dataplane.runtime.sandbox.task_protocol import TaskLimits, run_task
from dataplane.runtime.tenant_slots import TenantSlots

_NODE: Final = "node"
"""The author name of renewal entries."""
_MAX_RESPONSE_BYTES: Final = 2 * MAX_ROWS * MAX_NAME_BYTES
PARALLEL_CHECKS: Final = 3
"""The number of processes that check one tenant's entries at a time. One more can run for another tenant."""
MAX_WAITING_CHECKS: Final = 1024
_LIMITS: Final = TaskLimits(memory_bytes=1 << 30, cpu_seconds=30)
_MAX_TRIAL_BYTES: Final = 256 << 20
"""The maximum size of the newest snapshot and later entries that are replayed to check a schema or snapshot."""
_TRIAL_LIMITS: Final = TaskLimits(memory_bytes=2 << 30, cpu_seconds=120)

Pieces = Callable[[], AsyncIterator[bytes | memoryview]]


class AuthorPermissions(Protocol):
    """The write permissions of an entry's author."""

    async def has_all(self) -> bool:
        """Return whether the author may change all tables and the schema."""
        ...

    async def refused(self, names: Sequence[str]) -> list[str]:
        """Return the tables or rows that the author may not change. Names are relative to the group."""
        ...

    def guarded(self, tables: Sequence[str]) -> list[str]:
        """Return the tables to which, or to whose rows, a Deny statement may apply."""
        ...

    async def first_denied(self, names: Sequence[str]) -> str | None:
        """Return the first of these tables or rows that a Deny statement applies to."""
        ...


class UnreadablePayloadError(Exception):
    """The object of an earlier entry is missing, archived, or encrypted with a customer's key."""


class ChangeDeniedError(Exception):
    """The author may not make a change. The message names the change and the permission that it needs."""


@dataclass(frozen=True, slots=True)
class EntryPayload:
    """The content of an entry: a changeset, a schema or a snapshot."""

    hash: str
    size: int
    pieces: Pieces
    inline: bytes | None
    """The content, or None if it is stored as an object."""
    stored: PayloadObject | None = None


def payload_of(data: bytes) -> EntryPayload:
    async def pieces() -> AsyncIterator[bytes]:
        yield data

    return EntryPayload(sha256(data), len(data), pieces, data)


@dataclass(frozen=True, slots=True)
class ProposedEntry:
    """An entry that has been submitted but not yet appended."""

    index: int
    previous: str
    """The hash of the preceding entry."""
    kind: EntryKind
    payload: EntryPayload
    author: str


class PersonalDbStore:
    """Creates PersonalDB groups and appends their entries. Each worker has one instance."""

    def __init__(self, pool: MetadataPool, ring: KeyRing, content_keys: ContentKeys) -> None:
        self.rows = GroupRows(pool, content_keys)
        self.keys = SigningKeys(SigningKeyRows(pool), ring)
        self.heads = HeadPoller(HeadRows(pool))
        self._fork_server = ForkServer("dataplane.personaldb.decoding")
        self._slots = TenantSlots("PersonalDB checks", PARALLEL_CHECKS, max_waiting=MAX_WAITING_CHECKS)

    async def close(self) -> None:
        self.heads.close()
        await self._fork_server.close()

    async def create(self, bucket_id: int, name: str, schema: bytes, author: str) -> tuple[PersonalDbGroup, bool]:
        """Create a group, and return it and whether it is new.

        A retry with the same schema and author returns the existing group until that has a second entry. Raises
        `AlreadyExists` otherwise, or `InvalidArgument` for an invalid schema.
        """
        proposal = ProposedEntry(1, GENESIS, EntryKind.SCHEMA, payload_of(schema), author)
        tables = await self._validate(proposal)
        group = str(uuid.uuid4())
        entry = await self._sign(group, proposal)
        if not await self.rows.create(bucket_id, name, group, tables, entry):
            found = await self.rows.find(bucket_id, name)
            if found.head_index != 1 or not _is_retry(await self.rows.page(found, 0, 1), proposal):
                raise AlreadyExists("PersonalDB group", name)
            return found, False
        return await self.rows.find(bucket_id, name), True

    async def submit(
        self, group: PersonalDbGroup, wanted: ProposedEntry, rights: AuthorPermissions, read: ReadPayload
    ) -> StoredEntry:
        """Validate, sign and append an entry. A retry of the same proposal returns the same entry.

        `read` loads the payloads that are stored as objects instead of inline. Raises `PreconditionFailed` if the head
        has moved, `InvalidArgument` or `ChangeDeniedError`.
        """
        if (group.head_index + 1, group.head_hash) != (wanted.index, wanted.previous):
            return await self._existing_entry(group, wanted)
        found = await self._validate(wanted, group.tables)
        if not await rights.has_all():
            await self._authorize(wanted, sorted(found), rights)
        affected = found if wanted.kind is EntryKind.CHANGESET else {**group.tables, **found}
        if guarded := rights.guarded(sorted(affected)):
            await self._check_denials(wanted, guarded, rights)
        if wanted.kind is not EntryKind.CHANGESET:
            await self._check_against_rows(group, wanted, read)
        entry = await self._sign(group.uid, wanted)
        if not await self._append(group, wanted, entry, found if wanted.kind is EntryKind.SCHEMA else None):
            return await self._existing_entry(group, wanted)
        return entry

    async def renewed(self, group: PersonalDbGroup) -> PersonalDbGroup:
        """Append a renewal entry if the key that signed the last entry has been revoked, and return the updated group.

        A renewal entry is empty, and only gives the log a signature by the current key.
        """
        revoked = {key.name for key in await self.keys.all() if key.revoked is not None}
        if not revoked:
            return group
        for last in await self.rows.page(group, group.head_index - 1, 1):
            if read_statement(last.statement).key in revoked:
                proposal = ProposedEntry(
                    group.head_index + 1, group.head_hash, EntryKind.RENEWAL, payload_of(b""), _NODE
                )
                entry = await self._sign(group.uid, proposal)
                if await self._append(group, proposal, entry):
                    return replace(group, head_index=proposal.index, head_hash=entry.hash)
        return group

    async def _check_against_rows(self, group: PersonalDbGroup, proposal: ProposedEntry, read: ReadPayload) -> None:
        """Rebuild the group's rows, and raise `InvalidArgument` unless the proposed schema or snapshot fits them.

        The check is omitted if the history exceeds `_MAX_TRIAL_BYTES`. Devices then skip a schema that does not fit. A
        snapshot is also accepted if the history is damaged, because that is how a damaged snapshot is replaced.
        """
        history = await load_history(self.rows, group, _MAX_TRIAL_BYTES)
        if history.size > _MAX_TRIAL_BYTES:
            return

        async def pieces() -> AsyncIterator[bytes | memoryview]:
            async for piece in history.pieces(read):
                yield piece
            async for piece in proposal.payload.pieces():
                yield piece

        task = {"kind": TRIAL, "proposed": proposal.kind, "parts": history.parts}
        size = history.size + proposal.payload.size
        try:
            response = await self._run_sandboxed(task, size, pieces(), _TRIAL_LIMITS)
        except UnreadablePayloadError as error:
            response = b"D" + str(error).encode()
        if response[:1] == b"Y" or (response[:1] == b"D" and proposal.kind is EntryKind.SNAPSHOT):
            return
        reason = response[1:].decode(errors="replace") or f"to apply it takes more than {_TRIAL_LIMITS}"
        if response[:1] == b"D":
            reason += ". Run `anvil personaldb repair` first"
        raise InvalidArgument("body", f"{proposal.payload.size} bytes", reason)

    async def _authorize(self, proposal: ProposedEntry, tables: Sequence[str], rights: AuthorPermissions) -> None:
        """Raise `ChangeDeniedError` unless the author may change each affected table, or else each of its affected
        rows.
        """
        if proposal.kind is not EntryKind.CHANGESET:
            raise ChangeDeniedError("you may not change the schema")
        if not (tables := await rights.refused(tables)):
            return
        rows = await self._run_task({"kind": ROWS, "tables": tables}, proposal.payload)
        if len(rows) > MAX_ROWS:
            raise ChangeDeniedError(
                f"you may not change the table {tables[0]!r}, and more than {MAX_ROWS:,} single rows take that"
            )
        if refused := await rights.refused(list(rows)):
            others = f" and {len(refused) - 1:,} more" if refused[1:] else ""
            raise ChangeDeniedError(
                f"you may not change the table {rows[refused[0]]!r}, nor its row {refused[0]!r}{others}. Nothing was "
                "accepted: undo that in your file, or get the right to write it"
            )

    async def _check_denials(self, proposal: ProposedEntry, tables: Sequence[str], rights: AuthorPermissions) -> None:
        """Raise `ChangeDeniedError` if a Deny applies to a changed table or row, whatever the author may do to the
        group.

        A schema or a snapshot can change any row, so a Deny that may apply to one is enough to refuse it.
        """
        cause = f"a Deny statement may apply to rows of the table {tables[0]!r}"
        if proposal.kind is not EntryKind.CHANGESET:
            raise ChangeDeniedError(f"you may not change the schema, because {cause}")
        if (denied := await rights.first_denied(tables)) is None:
            rows = await self._run_task({"kind": ROWS, "tables": tables}, proposal.payload)
            if len(rows) > MAX_ROWS:
                raise ChangeDeniedError(f"you may change at most {MAX_ROWS:,} rows at once, because {cause}")
            denied = await rights.first_denied(list(rows))
        if denied is not None:
            raise ChangeDeniedError(
                f"a policy denies changes to {denied!r}. Nothing was accepted: undo them in your file"
            )

    async def _append(
        self, group: PersonalDbGroup, proposal: ProposedEntry, entry: StoredEntry, tables: dict[str, Any] | None = None
    ) -> bool:
        return await self.rows.add(
            group,
            proposal.index,
            proposal.previous,
            entry,
            tables=tables,
            is_snapshot=proposal.kind is EntryKind.SNAPSHOT,
            payload_object=proposal.payload.stored,
        )

    async def _existing_entry(self, group: PersonalDbGroup, proposal: ProposedEntry) -> StoredEntry:
        """Return the stored entry if the proposal is a retry of it. Otherwise raise `PreconditionFailed`."""
        found = await self.rows.page(group, proposal.index - 1, 1)
        if not _is_retry(found, proposal):
            raise PreconditionFailed("previous")
        return found[0]

    async def _sign(self, group: str, proposal: ProposedEntry) -> StoredEntry:
        name, key = await self.keys.current()
        payload, moment = proposal.payload, time.time_ns() // 1_000
        text = EntryStatement(
            group,
            proposal.index,
            proposal.previous,
            proposal.kind,
            payload.hash,
            payload.size,
            proposal.author,
            moment,
            name,
        ).text()
        return StoredEntry(text, key.sign(text.encode()), payload.inline)

    async def _validate(self, proposal: ProposedEntry, tables: dict[str, Any] | None = None) -> dict[str, Any]:
        """Validate a payload, and return a schema's tables or a changeset's counts. Raises `InvalidArgument`."""
        return await self._run_task({"kind": proposal.kind, "tables": tables}, proposal.payload)

    async def _run_task(self, task: dict[str, Any], payload: EntryPayload) -> dict[str, Any]:
        response = await self._run_sandboxed(task, payload.size, payload.pieces(), _LIMITS)
        if response[:1] != b"Y":
            reason = response[1:].decode(errors="replace") or f"to read it takes more than {_LIMITS}"
            raise InvalidArgument("body", f"{payload.size} bytes", reason)
        return dict(json.loads(response[1:]))

    async def _run_sandboxed(
        self, task: dict[str, Any], size: int, pieces: AsyncIterator[bytes | memoryview], limits: TaskLimits
    ) -> bytes:
        async with self._slots.hold(current_requester.get().flow[0]):
            return await run_task(self._fork_server, task, size, pieces, limits=limits, most=_MAX_RESPONSE_BYTES)


def _is_retry(found: list[StoredEntry], proposal: ProposedEntry) -> bool:
    if not found:
        return False
    former = read_statement(found[0].statement)
    return (former.previous, former.payload_hash, former.author) == (
        proposal.previous,
        proposal.payload.hash,
        proposal.author,
    )


def installed() -> bool:
    """Return whether the `personaldb` extra is installed."""
    return find_spec("apsw") is not None
