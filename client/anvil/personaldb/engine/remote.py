"""Defines the requests that the sync engine sends to a node, independent of the transport."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Protocol

from anvil.personaldb.format.entries import EntryKind, EntryStatement


@dataclass(frozen=True, slots=True)
class RemoteHead:
    group: str
    index: int
    hash: str
    keys: Mapping[str, bytes]
    """The public keys by name."""
    revoked: frozenset[str] = frozenset()
    snapshot: int | None = None
    """The number of the newest snapshot entry."""


@dataclass(frozen=True, slots=True)
class ReceivedEntry:
    """An entry as the node sent it, not yet verified."""

    statement: str
    signature: bytes
    payload: bytes
    """The entry's payload. It is empty for snapshots, which only new devices need."""


class RemoteGroup(Protocol):
    """The interface to a group on a node. Every method raises `SyncError` if its request is rejected or fails."""

    name: str
    """The name of the group, as `BUCKET/GROUP`."""

    def create(self, schema: bytes) -> RemoteHead:
        """Create the group with its first schema."""

    def head(self) -> RemoteHead:
        """Return the state of the group's log."""

    def entries(self, after: int) -> tuple[RemoteHead, list[ReceivedEntry]]:
        """Return the head and a batch of the entries that follow. The batch is empty beyond the head."""

    def submit(self, index: int, previous: str, kind: EntryKind, payload: bytes) -> ReceivedEntry | None:
        """Append an entry. Return None if another device appended one first."""

    def upload(self, kind: EntryKind, payload: bytes) -> None:
        """Store a payload as an object."""

    def object_statements(self) -> Iterator[EntryStatement]:
        """Yield the statements of all entries whose payload is an object."""

    def payload(self, statement: EntryStatement) -> bytes:
        """Download the object of an entry. Raises `DamagedPayloadError`."""
