"""Defines the operations on a PersonalDB group that the S3 API and the native API offer to an authorized caller.

`s3gateway/operations/extensions/personaldb.py` implements them.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple, Protocol

from anvil.personaldb.format.entries import Kind
from dataplane.personaldb.heads import Heads
from dataplane.personaldb.postgres.group_rows import Group, StoredEntry
from dataplane.personaldb.postgres.key_rows import StoredKey


class Head(NamedTuple):
    """The current state of a group, and the keys that verify its entries."""

    group: Group
    keys: Sequence[StoredKey]


class SharedGroup(Protocol):
    """The operations on one group. Those that need an existing group raise `NoSuchKey` if there is none."""

    @property
    def heads(self) -> Heads: ...

    async def create(self, schema: bytes) -> Head:
        """Create the group. A retry with the same schema succeeds. Raises `AlreadyExists` or `InvalidArgument`."""
        ...

    async def head(self) -> Head: ...

    async def read(self, after: int) -> tuple[Head, Sequence[StoredEntry]]:
        """Return the head and a page of the entries that follow `after`. The page is empty beyond the head."""
        ...

    async def submit(self, index: int, previous: str, kind: Kind, payload: bytes, payload_hash: str) -> StoredEntry:
        """Append an entry. `payload_hash` identifies the object that holds the payload, or is "" if it is inline.

        Raises `PreconditionFailed` if the head has moved, `AccessDenied` or `InvalidArgument`.
        """
        ...

    async def delete(self) -> None: ...
