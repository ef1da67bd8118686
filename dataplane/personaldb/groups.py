"""Maintains the single chain of entries of each group that shares a SQLite file.

Each change is validated in a separate process, signed, and appended if it is based on the group's current head.
"""

from __future__ import annotations

import json
import time
import uuid
from collections.abc import AsyncIterator, Callable, Sequence
from dataclasses import dataclass, replace
from importlib.util import find_spec
from typing import Any, Final, Protocol

from anvil.personaldb.format.entries import GENESIS, ROWS, TRIAL, Kind, Statement, read_statement, sha256
from anvil.personaldb.format.row_names import MAX_NAME_BYTES, MAX_ROWS
from dataplane.crypto.keys import KeyRing
from dataplane.errors import AlreadyExists, InvalidArgument, PreconditionFailed
from dataplane.metadata.database.pool import MetadataPool
from dataplane.personaldb.heads import Heads
from dataplane.personaldb.postgres.group_rows import Group, GroupRows, PayloadObject, StoredEntry
from dataplane.personaldb.postgres.head_rows import HeadRows
from dataplane.personaldb.postgres.key_rows import KeyRows
from dataplane.personaldb.signing import SigningKeys
from dataplane.personaldb.stored_history import Read, load_history
from dataplane.runtime.sandbox.fork_server import Nursery
from dataplane.runtime.sandbox.task_protocol import Limits, ask

_NODE: Final = "node"
"""The author name of renewal entries."""
_MOST_ANSWERED: Final = 2 * MAX_ROWS * MAX_NAME_BYTES
_LIMITS: Final = Limits(memory_bytes=1 << 30, cpu_seconds=30)
_MAX_TRIAL_BYTES: Final = 256 << 20
"""The maximum size of the newest snapshot and later entries that are replayed to check a schema or snapshot."""
_TRIAL_LIMITS: Final = Limits(memory_bytes=2 << 30, cpu_seconds=120)

Pieces = Callable[[], AsyncIterator[bytes | memoryview]]


class Rights(Protocol):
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


class NotAllowed(Exception):
    """The author may not make a change. The message names the change and the permission that it needs."""


@dataclass(frozen=True, slots=True)
class Payload:
    """The content of an entry: a changeset, a schema or a snapshot."""

    hash: str
    size: int
    pieces: Pieces
    inline: bytes | None
    """The content, or None if it is stored as an object."""
    stored: PayloadObject | None = None


def payload_of(data: bytes) -> Payload:
    async def pieces() -> AsyncIterator[bytes]:
        yield data

    return Payload(sha256(data), len(data), pieces, data)


@dataclass(frozen=True, slots=True)
class Proposal:
    """An entry that has been submitted but not yet appended."""

    index: int
    previous: str
    """The hash of the preceding entry."""
    kind: Kind
    payload: Payload
    author: str


class PersonalDbs:
    """Creates PersonalDB groups and appends their entries. Each worker has one instance."""

    def __init__(self, pool: MetadataPool, ring: KeyRing) -> None:
        self.rows = GroupRows(pool)
        self.keys = SigningKeys(KeyRows(pool), ring)
        self.heads = Heads(HeadRows(pool))
        self._nursery = Nursery("dataplane.personaldb.decoding")

    async def close(self) -> None:
        self.heads.close()
        await self._nursery.close()

    async def create(self, bucket_id: int, name: str, schema: bytes, author: str) -> tuple[Group, bool]:
        """Create a group, and return it and whether it is new.

        A retry with the same schema and author returns the existing group until that has a second entry. Raises
        `AlreadyExists` otherwise, or `InvalidArgument` for an invalid schema.
        """
        wanted = Proposal(1, GENESIS, Kind.SCHEMA, payload_of(schema), author)
        tables = await self._decoded(wanted)
        group = str(uuid.uuid4())
        entry = await self._certified(group, wanted)
        if not await self.rows.create(bucket_id, name, group, tables, entry):
            found = await self.rows.find(bucket_id, name)
            if found.head_index != 1 or not _is_same(await self.rows.page(found, 0, 1), wanted):
                raise AlreadyExists("PersonalDB group", name)
            return found, False
        return await self.rows.find(bucket_id, name), True

    async def submit(self, group: Group, wanted: Proposal, rights: Rights, read: Read) -> StoredEntry:
        """Validate, sign and append an entry. A retry of the same proposal returns the same entry.

        `read` gives access to the payloads that are objects. Raises `PreconditionFailed` if the head has moved,
        `InvalidArgument` or `NotAllowed`.
        """
        if (group.head_index + 1, group.head_hash) != (wanted.index, wanted.previous):
            return await self._former(group, wanted)
        found = await self._decoded(wanted, group.tables)
        if not await rights.has_all():
            await self._judge(wanted, sorted(found), rights)
        affected = found if wanted.kind is Kind.CHANGESET else {**group.tables, **found}
        if guarded := rights.guarded(sorted(affected)):
            await self._check_denials(wanted, guarded, rights)
        if wanted.kind is not Kind.CHANGESET:
            await self._try_on_rows(group, wanted, read)
        entry = await self._certified(group.uid, wanted)
        if not await self._append(group, wanted, entry, found if wanted.kind is Kind.SCHEMA else None):
            return await self._former(group, wanted)
        return entry

    async def renewed(self, group: Group) -> Group:
        """Append a renewal entry if the last entry's key has been revoked, and return the updated group."""
        revoked = {key.name for key in await self.keys.all() if key.revoked is not None}
        if not revoked:
            return group
        for last in await self.rows.page(group, group.head_index - 1, 1):
            if read_statement(last.statement).key in revoked:
                wanted = Proposal(group.head_index + 1, group.head_hash, Kind.RENEWAL, payload_of(b""), _NODE)
                entry = await self._certified(group.uid, wanted)
                if await self._append(group, wanted, entry):
                    return replace(group, head_index=wanted.index, head_hash=entry.hash)
        return group

    async def _try_on_rows(self, group: Group, wanted: Proposal, read: Read) -> None:
        """Rebuild the group's rows, and raise `InvalidArgument` unless the schema or snapshot fits them.

        A group that is too large is not tried: its devices skip a schema that does not fit. A snapshot is also accepted
        if the history is damaged, because that is how a damaged snapshot is replaced.
        """
        history = await load_history(self.rows, group, _MAX_TRIAL_BYTES)
        if history.size > _MAX_TRIAL_BYTES:
            return

        async def pieces() -> AsyncIterator[bytes | memoryview]:
            async for piece in history.pieces(read):
                yield piece
            async for piece in wanted.payload.pieces():
                yield piece

        task = {"kind": TRIAL, "proposed": wanted.kind, "parts": history.parts}
        size = history.size + wanted.payload.size
        try:
            answer = await ask(self._nursery, task, size, pieces(), limits=_TRIAL_LIMITS, most=_MOST_ANSWERED)
        except UnreadablePayloadError as error:
            answer = b"D" + str(error).encode()
        if answer[:1] == b"Y" or (answer[:1] == b"D" and wanted.kind is Kind.SNAPSHOT):
            return
        reason = answer[1:].decode(errors="replace") or f"to apply it takes more than {_TRIAL_LIMITS}"
        if answer[:1] == b"D":
            reason += ". Run `anvil personaldb repair` first"
        raise InvalidArgument("body", f"{wanted.payload.size} bytes", reason)

    async def _judge(self, wanted: Proposal, tables: Sequence[str], rights: Rights) -> None:
        """Raise `NotAllowed` unless the author may change each affected table, or else each of its affected rows."""
        if wanted.kind is not Kind.CHANGESET:
            raise NotAllowed("you may not change the schema")
        if not (tables := await rights.refused(tables)):
            return
        rows = await self._asked({"kind": ROWS, "tables": tables}, wanted.payload)
        if len(rows) > MAX_ROWS:
            raise NotAllowed(
                f"you may not change the table {tables[0]!r}, and more than {MAX_ROWS:,} single rows take that"
            )
        if refused := await rights.refused(list(rows)):
            others = f" and {len(refused) - 1:,} more" if refused[1:] else ""
            raise NotAllowed(
                f"you may not change the table {rows[refused[0]]!r}, nor its row {refused[0]!r}{others}. Nothing was "
                "accepted: undo that in your file, or get the right to write it"
            )

    async def _check_denials(self, wanted: Proposal, tables: Sequence[str], rights: Rights) -> None:
        """Raise `NotAllowed` if a Deny applies to a changed table or row, whatever the author may do to the group.

        A schema or a snapshot can change any row, so a Deny that may apply to one is enough to refuse it.
        """
        cause = f"a Deny statement may apply to rows of the table {tables[0]!r}"
        if wanted.kind is not Kind.CHANGESET:
            raise NotAllowed(f"you may not change the schema, because {cause}")
        if (denied := await rights.first_denied(tables)) is None:
            rows = await self._asked({"kind": ROWS, "tables": tables}, wanted.payload)
            if len(rows) > MAX_ROWS:
                raise NotAllowed(f"you may change at most {MAX_ROWS:,} rows at once, because {cause}")
            denied = await rights.first_denied(list(rows))
        if denied is not None:
            raise NotAllowed(f"a policy denies changes to {denied!r}. Nothing was accepted: undo them in your file")

    async def _append(
        self, group: Group, wanted: Proposal, entry: StoredEntry, tables: dict[str, Any] | None = None
    ) -> bool:
        return await self.rows.add(
            group,
            wanted.index,
            wanted.previous,
            entry,
            tables=tables,
            is_snapshot=wanted.kind is Kind.SNAPSHOT,
            payload_object=wanted.payload.stored,
        )

    async def _former(self, group: Group, wanted: Proposal) -> StoredEntry:
        """Return the stored entry if the proposal is a retry of it. Otherwise raise `PreconditionFailed`."""
        found = await self.rows.page(group, wanted.index - 1, 1)
        if not _is_same(found, wanted):
            raise PreconditionFailed("previous")
        return found[0]

    async def _certified(self, group: str, wanted: Proposal) -> StoredEntry:
        name, key = await self.keys.current()
        payload, moment = wanted.payload, time.time_ns() // 1_000
        text = Statement(
            group,
            wanted.index,
            wanted.previous,
            wanted.kind,
            payload.hash,
            payload.size,
            wanted.author,
            moment,
            name,
        ).text()
        return StoredEntry(text, key.sign(text.encode()), payload.inline)

    async def _decoded(self, wanted: Proposal, tables: dict[str, Any] | None = None) -> dict[str, Any]:
        """Validate a payload, and return a schema's tables or a changeset's counts. Raises `InvalidArgument`."""
        return await self._asked({"kind": wanted.kind, "tables": tables}, wanted.payload)

    async def _asked(self, task: dict[str, Any], payload: Payload) -> dict[str, Any]:
        answer = await ask(self._nursery, task, payload.size, payload.pieces(), limits=_LIMITS, most=_MOST_ANSWERED)
        if answer[:1] != b"Y":
            reason = answer[1:].decode(errors="replace") or f"to read it takes more than {_LIMITS}"
            raise InvalidArgument("body", f"{payload.size} bytes", reason)
        return dict(json.loads(answer[1:]))


def _is_same(found: list[StoredEntry], wanted: Proposal) -> bool:
    if not found:
        return False
    former = read_statement(found[0].statement)
    return (former.previous, former.payload_hash, former.author) == (
        wanted.previous,
        wanted.payload.hash,
        wanted.author,
    )


def installed() -> bool:
    """Return whether the `personaldb` extra is installed."""
    return find_spec("apsw") is not None
