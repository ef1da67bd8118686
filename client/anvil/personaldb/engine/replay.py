"""Reconstructs the rows of a group from its entries, verifying each entry before it is applied."""

from __future__ import annotations

from collections.abc import Mapping

import apsw

from anvil.personaldb.engine.remote import ReceivedEntry
from anvil.personaldb.format.entries import (
    GENESIS,
    BadEntry,
    EntryKind,
    EntryStatement,
    check_entry,
    check_payload,
    read_statement,
    sha256,
)
from anvil.personaldb.format.history import apply_entry
from anvil.personaldb.format.schema import SqliteSchema


class Replay:
    def __init__(self, database: apsw.Connection, group: str, keys: Mapping[str, bytes]) -> None:
        """Start a replay into `database`, which must be empty."""
        self.database = database
        self.schema = SqliteSchema((), 0, 0)
        self.index, self._previous = 0, GENESIS
        self._group = group
        self._keys = keys

    def add(self, number: int, entry: ReceivedEntry) -> EntryStatement:
        """Verify and apply the next entry, and return its statement. Raises `BadEntry` if it is invalid."""
        if not self.index and number > 1:  # A device's history may start with a snapshot.
            first = read_statement(entry.statement)
            if first.kind is EntryKind.SNAPSHOT:
                self.index, self._previous = number - 1, first.previous
        if number != self.index + 1:
            raise BadEntry(f"entry {self.index + 1}: it is missing")
        found = check_entry(
            entry.statement, entry.signature, self._keys, group=self._group, index=number, previous=self._previous
        )
        if entry.payload or found.kind is not EntryKind.SNAPSHOT:
            check_payload(found, entry.payload)
            self.schema = apply_entry(self.database, self.schema, found.kind, entry.payload)
        self.index, self._previous = number, sha256(entry.statement)
        return found
