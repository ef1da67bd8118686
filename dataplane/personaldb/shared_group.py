"""What a caller who was let in may do with a group: S3's operations and the native API have the same.

`s3gateway/operations/personaldb.py` implements it.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple, Protocol

from anvil.personaldb.format.entries import Kind
from dataplane.metadata.personaldb.group_rows import Group, StoredEntry
from dataplane.metadata.personaldb.key_rows import StoredKey
from dataplane.personaldb.heads import Heads


class Head(NamedTuple):
    """How far a group is, and the keys that its entries are checked with."""

    group: Group
    keys: Sequence[StoredKey]


class SharedGroup(Protocol):
    """All raise `NoSuchKey` where there is no such group."""

    @property
    def heads(self) -> Heads: ...

    async def create(self, schema: bytes) -> Head:
        """Again with the same schema it answers the same. Raises `AlreadyExists`, `InvalidArgument`."""
        ...

    async def head(self) -> Head: ...

    async def read(self, after: int) -> tuple[Head, Sequence[StoredEntry]]:
        """Some of the entries that follow; none, beyond the head."""
        ...

    async def submit(self, index: int, previous: str, kind: Kind, payload: bytes, payload_hash: str) -> StoredEntry:
        """`payload_hash`: of the object that has the payload instead; "" where there is none.

        Raises `PreconditionFailed` where the group has moved on, `AccessDenied`, `InvalidArgument`.
        """
        ...

    async def delete(self) -> None: ...
