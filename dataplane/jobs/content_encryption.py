"""Encrypts the content that features have stored in the database in plain text. Text indexes are rebuilt instead."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence
from typing import Final, Protocol

from dataplane.crypto.content_keys import ContentCipher, ContentKeys, key_parameters, stored_key
from dataplane.metadata.database.pool import MetadataPool
from dataplane.metadata.database.tables import statement
from dataplane.tasks.lease_state import HeldLease
from dataplane.tasks.leased import LeaseManager
from dataplane.tasks.registry import LONG_IDLE_INTERVAL_SECONDS, PeriodicJob

NAME: Final = "content-encryption"
INTERVAL_SECONDS: Final = 30.0


class PlainContent(Protocol):
    """The unencrypted rows of one feature."""

    owner_table: str
    """The table of the indexes or groups that the rows belong to, which holds their keys."""

    async def next_owner(self, after: int) -> int | None:
        """Return the lowest ID above `after` of an owner that has unencrypted rows."""
        ...

    async def encrypt_page(self, owner_id: int, cipher: ContentCipher) -> bool:
        """Encrypt some of the owner's rows, and return whether there were any."""
        ...


class ContentEncryptionJob:
    def __init__(
        self,
        pool: MetadataPool,
        keys: ContentKeys,
        contents: Sequence[PlainContent],
        is_database_full: Callable[[], Awaitable[bool]],
    ) -> None:
        self._pool = pool
        self._keys = keys
        self._contents = contents
        self._is_database_full = is_database_full

    def periodic_job(self, keeper: LeaseManager) -> PeriodicJob:
        return keeper.periodic(
            NAME, self.run, INTERVAL_SECONDS, is_due=self.is_due, rest_seconds=LONG_IDLE_INTERVAL_SECONDS
        )

    async def is_due(self) -> bool:
        return any([await content.next_owner(0) is not None for content in self._contents])

    async def run(self, _lease: HeldLease) -> None:
        for content in self._contents:
            owner_id = await content.next_owner(0)
            while owner_id is not None:
                if (new_key := await self._keys.create()) is None:
                    return
                parameters = {"id": owner_id, **key_parameters(new_key)}
                for row in await self._pool.fetch(_ensure_key(content.owner_table), parameters):
                    if (key := stored_key(*row)) is not None and self._keys.can_open(key):
                        cipher = self._keys.cipher(key)
                        while not await self._is_database_full() and await content.encrypt_page(owner_id, cipher):
                            pass
                owner_id = await content.next_owner(owner_id)


def _ensure_key(table: str) -> bytes:
    return statement(
        f"""
        UPDATE {table} SET encryption_key_id = coalesce(encryption_key_id, %(key_id)s::text),
            wrapped_key = coalesce(wrapped_key, %(wrapped_key)s::bytea)
        WHERE id = %(id)s::bigint RETURNING encryption_key_id, wrapped_key
        """  # noqa: S608 - the table is a constant
    )
