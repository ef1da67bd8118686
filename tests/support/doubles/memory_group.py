"""An in-memory PersonalDB group that can simulate lost responses."""

from __future__ import annotations

import random
import uuid
from dataclasses import replace

from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey

from anvil.personaldb.engine.remote import ReceivedEntry, RemoteGroup, RemoteHead
from anvil.personaldb.format.entries import GENESIS, EntryKind, EntryStatement, key_name, read_statement, sha256


class AnswerLost(Exception):
    """The network is gone, before the request arrived or after."""


class MemoryGroup(RemoteGroup):
    def __init__(self, chance: random.Random, loss: float = 0.0) -> None:
        self.name = "team/notes"
        self.log: list[ReceivedEntry] = []
        self.loss = loss
        self._chance = chance
        self._late: list[tuple[int, str, EntryKind, bytes]] = []
        """Requests that seem lost, and arrive with the next."""
        self._group = str(uuid.UUID(int=chance.getrandbits(128)))
        self._keys: dict[str, bytes] = {}
        self._revoked: frozenset[str] = frozenset()
        self._take_new_key()

    def _take_new_key(self) -> None:
        self._key = Ed25519PrivateKey.generate()
        public = self._key.public_key().public_bytes_raw()
        self._keys[key_name(public)] = public

    def revoke_key(self) -> None:
        """Until something is signed again, nobody vouches for what there is."""
        self._revoked = frozenset(self._keys)
        self._take_new_key()

    def renew(self) -> None:
        self._append(EntryKind.RENEWAL, b"")

    def create(self, schema: bytes) -> RemoteHead:
        if not self.log:
            self._append(EntryKind.SCHEMA, schema)
        return self._head()

    def head(self) -> RemoteHead:
        return self.entries(len(self.log))[0]

    def entries(self, after: int) -> tuple[RemoteHead, list[ReceivedEntry]]:
        self._lose()
        found = self.log[after : after + self._chance.randint(1, 4)]
        kinds = [read_statement(entry.statement).kind for entry in found]
        return self._head(), [
            replace(entry, payload=b"") if kind is EntryKind.SNAPSHOT else entry
            for entry, kind in zip(found, kinds, strict=True)
        ]

    def payload(self, statement: EntryStatement) -> bytes:
        return self.log[statement.index - 1].payload

    def submit(self, index: int, previous: str, kind: EntryKind, payload: bytes) -> ReceivedEntry | None:
        while self._late:
            self._accept(*self._late.pop(0))
        if self._chance.random() < self.loss:
            self._late += [(index, previous, kind, payload)] * self._chance.randint(0, 1)
            raise AnswerLost
        self._accept(index, previous, kind, payload)
        if len(self.log) < index or self.log[index - 1].payload != payload:
            return None
        self._lose()
        return self.log[index - 1]

    def _accept(self, index: int, previous: str, kind: EntryKind, payload: bytes) -> None:
        if (index - 1, previous) == (len(self.log), self._hash()):
            self._append(kind, payload)

    def _lose(self) -> None:
        if self._chance.random() < self.loss:
            raise AnswerLost

    def _hash(self) -> str:
        return sha256(self.log[-1].statement) if self.log else GENESIS

    def _head(self) -> RemoteHead:
        snapshots = [
            number
            for number, entry in enumerate(self.log, 1)
            if read_statement(entry.statement).kind is EntryKind.SNAPSHOT
        ]
        newest = max(snapshots, default=None)
        return RemoteHead(self._group, len(self.log), self._hash(), dict(self._keys), self._revoked, newest)

    def _append(self, kind: EntryKind, payload: bytes) -> None:
        name = list(self._keys)[-1]
        text = EntryStatement(
            self._group, len(self.log) + 1, self._hash(), kind, sha256(payload), len(payload), "app:t/a", 0, name
        ).text()
        assert read_statement(text).text() == text
        self.log.append(ReceivedEntry(text, self._key.sign(text.encode()), payload))
