"""Defines the operations on a PersonalDB group that the S3 API and the native API offer to an authorized caller.

`s3gateway/operations/extensions/personaldb.py` implements them.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple, Protocol

from anvil.personaldb.format.entries import EntryKind
from dataplane.personaldb.heads import HeadPoller
from dataplane.personaldb.postgres.group_rows import PersonalDbGroup, StoredEntry
from dataplane.personaldb.postgres.key_rows import StoredSigningKey


class GroupHead(NamedTuple):
    """The current state of a group, and the keys that verify its entries."""

    group: PersonalDbGroup
    keys: Sequence[StoredSigningKey]


class SharedGroup(Protocol):
    """The operations on one group. Those that need an existing group raise `NoSuchKey` if there is none."""

    @property
    def heads(self) -> HeadPoller: ...

    async def create(self, schema: bytes) -> GroupHead:
        """Create the group. A retry with the same schema succeeds. Raises `AlreadyExists` or `InvalidArgument`."""
        ...

    async def head(self) -> GroupHead: ...

    async def read(self, after: int) -> tuple[GroupHead, Sequence[StoredEntry]]:
        """Return the head and a page of the entries that follow `after`. The page is empty beyond the head."""
        ...

    async def submit(
        self, index: int, previous: str, kind: EntryKind, payload: bytes, payload_hash: str
    ) -> StoredEntry:
        """Append an entry. `payload_hash` identifies the object that holds the payload, or is "" if it is inline.

        Raises `PreconditionFailed` if the head has moved, `AccessDenied` or `InvalidArgument`.
        """
        ...

    async def delete(self) -> None: ...
