"""Reads and writes the rows of the keys that sign PersonalDB entries."""

from __future__ import annotations

from dataclasses import dataclass, field
from datetime import datetime

from dataplane.metadata.database.pool import MetadataPool
from dataplane.metadata.database.tables import PERSONALDB_KEY, statement

ADD = statement(
    f"""
    INSERT INTO {PERSONALDB_KEY} (name, public_key, server_key_id, sealed_key)
    VALUES (%(name)s::text, %(public_key)s::bytea, %(server_key_id)s::text, %(sealed_key)s::bytea)
    """
)
LIST = statement(f"SELECT name, public_key, server_key_id, sealed_key, revoked FROM {PERSONALDB_KEY} ORDER BY id")


@dataclass(frozen=True, slots=True)
class StoredSigningKey:
    name: str
    public_key: bytes
    server_key_id: str = field(repr=False)
    sealed_key: bytes = field(repr=False)
    revoked: datetime | None = None


class SigningKeyRows:
    def __init__(self, pool: MetadataPool) -> None:
        self._pool = pool

    async def add(self, key: StoredSigningKey) -> None:
        new = {
            "name": key.name,
            "public_key": key.public_key,
            "server_key_id": key.server_key_id,
            "sealed_key": key.sealed_key,
        }
        await self._pool.execute(ADD, new)

    async def all(self) -> list[StoredSigningKey]:
        """Return all keys, oldest first."""
        return [
            StoredSigningKey(name, bytes(public_key), server_key_id, bytes(sealed_key), revoked)
            for name, public_key, server_key_id, sealed_key, revoked in await self._pool.read(LIST, {})
        ]
