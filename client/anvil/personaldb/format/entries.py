"""Defines and verifies the signed, hash-chained entries of a group's history. Both nodes and clients use it.

A statement is one line of JSON, `["anvil-personaldb-1", group, index, previous, kind, payload hash, bytes, author,
microseconds since 1970, key]`. Its SHA-256 is the next statement's `previous`, and its bytes are signed with Ed25519,
so it is stored and sent verbatim. Entry 1 is the schema.
"""

from __future__ import annotations

import enum
import hashlib
import json
from collections.abc import Mapping
from dataclasses import dataclass
from functools import lru_cache
from typing import Final

from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PublicKey

FORMAT: Final = "anvil-personaldb-1"
GENESIS: Final = "0" * 64
"""The `previous` hash of the first entry."""

MAX_INLINE_BYTES: Final = 1 << 20
"""The maximum size of a payload in the database. A larger one is stored as an object, like GROUP/changeset-SHA256."""
MAX_PAYLOAD_BYTES: Final = 256 << 20


PROJECTION: Final = "projection"
"""The decoder operation that derives a file from entries. It is not a kind of entry."""
READER: Final = "$reader"
"""The projection condition that selects the rows a given user may read.

Releases without this feature treat it as an unknown column, and write nothing.
"""
TRIAL: Final = "trial"
"""The decoder operation that tries a schema or a snapshot against a group's rows. It is not a kind of entry."""
WHOLE_FILE: Final = "file"
"""The decoder operation that rebuilds a group's SQLite file. It is not a kind of entry."""
ROWS: Final = "rows"
"""The decoder operation that lists the names of the rows that a changeset affects. It is not a kind of entry."""


class EntryKind(enum.StrEnum):
    SCHEMA = "schema"
    CHANGESET = "changeset"
    SNAPSHOT = "snapshot"
    """A copy of all rows as of the previous entry, from which new devices start. It is always stored as an object."""
    RENEWAL = "renewal"
    """An entry without changes, with which a new key vouches for the entries that a revoked key has signed."""


class BadEntry(ValueError):
    """An entry is malformed or fails verification. The message names the entry and the reason."""


@dataclass(frozen=True, slots=True)
class EntryStatement:
    group: str
    index: int
    previous: str
    kind: EntryKind
    payload_hash: str
    size: int
    author: str
    time: int
    key: str
    """The name of the signing key."""

    def text(self) -> str:
        fields = [
            FORMAT, self.group, self.index, self.previous, self.kind.value, self.payload_hash, self.size, self.author,
            self.time, self.key,
        ]  # fmt: skip
        return json.dumps(fields, ensure_ascii=False, separators=(",", ":"))


def sha256(data: bytes | str) -> str:
    return hashlib.sha256(data.encode() if isinstance(data, str) else data).hexdigest()


def key_name(public_key: bytes) -> str:
    return sha256(public_key)[:16]


@lru_cache(maxsize=2048)  # A device that catches up parses each statement several times.
def read_statement(text: str) -> EntryStatement:
    """Parse a statement. Raises `BadEntry` if it is malformed or has an unknown format."""
    try:
        name, group, index, previous, kind, payload_hash, size, author, time, key = json.loads(text)
        if name != FORMAT:
            raise BadEntry(f"an entry has the format {name!r}, and this version knows {FORMAT!r}: update Anvil")
        return EntryStatement(
            group, int(index), previous, EntryKind(kind), payload_hash, int(size), author, int(time), key
        )
    except BadEntry:
        raise
    except (TypeError, ValueError) as error:
        raise BadEntry(f"an entry cannot be read: {text[:80]!r}") from error


def check_entry(
    text: str, signature: bytes, keys: Mapping[str, bytes], *, group: str, index: int, previous: str
) -> EntryStatement:
    """Parse and verify a statement. Raises `BadEntry` unless it follows `previous` and a known key has signed it."""
    try:
        found = read_statement(text)
    except BadEntry as error:
        raise BadEntry(f"entry {index}: {error}") from error
    if (found.group, found.index) != (group, index):
        raise BadEntry(f"entry {index}: another one stands in its place, {found.index} of the group {found.group}")
    if found.previous != previous:
        raise BadEntry(f"entry {index}: it does not follow entry {index - 1}, which was changed or replaced")
    if found.key not in keys:
        raise BadEntry(f"entry {index}: it is signed by the key {found.key}, which is unknown")
    if not is_signed(text, signature, keys[found.key]):
        raise BadEntry(f"entry {index}: the signature does not fit: it was changed after it was agreed")
    return found


def is_signed(text: str, signature: bytes, public_key: bytes) -> bool:
    try:
        Ed25519PublicKey.from_public_bytes(public_key).verify(signature, text.encode())
    except InvalidSignature:
        return False
    return True


def object_name(kind: EntryKind, payload_hash: str) -> str:
    """Return the key of a payload object, relative to the group's prefix."""
    return f"{kind.value}-{payload_hash}"


def check_payload(statement: EntryStatement, payload: bytes) -> None:
    """Raise `BadEntry` unless the payload matches the hash in the statement."""
    if sha256(payload) != statement.payload_hash:
        raise BadEntry(f"entry {statement.index}: its changes are not those that were agreed")
