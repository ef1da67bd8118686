"""Loads the entries from which a sandboxed process rebuilds a group's rows."""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable
from dataclasses import dataclass

from anvil.personaldb.format.entries import EntryKind, EntryStatement, object_name, read_statement
from dataplane.personaldb.postgres.group_rows import GroupRows, PersonalDbGroup

ReadPayload = Callable[[str], AsyncIterator[bytes | memoryview]]
"""Yields the content of an object, given its name below the group's."""


@dataclass(frozen=True, slots=True)
class StoredHistory:
    entries: list[tuple[EntryStatement, bytes | None]]
    """The statement and payload of each entry. The payload is None if it is stored as an object."""

    @property
    def parts(self) -> list[tuple[str, int, str]]:
        """The kind, size and hash of each payload."""
        return [(statement.kind.value, statement.size, statement.payload_hash) for statement, _ in self.entries]

    @property
    def size(self) -> int:
        return sum(statement.size for statement, _ in self.entries)

    async def pieces(self, read: ReadPayload) -> AsyncIterator[bytes | memoryview]:
        """Yield the bytes of all payloads in order.

        A damaged payload object is truncated or padded to its recorded size, and later fails the hash check.
        """
        for statement, payload in self.entries:
            if payload is not None:
                yield payload
                continue
            missing = statement.size
            async for piece in read(object_name(statement.kind, statement.payload_hash)):
                yield piece[:missing]
                missing = max(missing - len(piece), 0)
            yield bytes(missing)


async def load_history(rows: GroupRows, group: PersonalDbGroup, max_bytes: float = float("inf")) -> StoredHistory:
    """Return the entries from the newest snapshot to the group's head. Stop early once they exceed `max_bytes`."""
    entries: list[tuple[EntryStatement, bytes | None]] = []
    after, size = (group.snapshot_index or 1) - 1, 0
    while after < group.head_index and size <= max_bytes:
        if not (page := (await rows.page(group, after))[: group.head_index - after]):
            break  # The group is being deleted.
        for entry in page:
            statement = read_statement(entry.statement)
            if statement.kind is not EntryKind.SNAPSHOT or not entries:
                entries.append((statement, entry.payload))
                size += statement.size
        after += len(page)
    return StoredHistory(entries)
