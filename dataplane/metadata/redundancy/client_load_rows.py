"""Stores whether any node of the region is serving clients, as the expiry time of a lease that nobody holds."""

from __future__ import annotations

from dataplane.metadata.database.pool import MetadataPool
from dataplane.metadata.database.tables import LEASE, statement

CLIENT_LOAD = "client-load"
HOLD_SECONDS = 10

# Most calls find a recent mark, and then neither lock nor write the row.
MARK_BUSY = statement(
    f"""
    INSERT INTO {LEASE} (name, holder, token, expires)
    SELECT '{CLIENT_LOAD}', '', 0, now() + interval '{HOLD_SECONDS} seconds'
    WHERE NOT EXISTS (
        SELECT FROM {LEASE} WHERE name = '{CLIENT_LOAD}' AND expires > now() + interval '{HOLD_SECONDS // 2} seconds'
    )
    ON CONFLICT (name) DO UPDATE SET expires = excluded.expires
    """
)

IS_BUSY = statement(f"SELECT true FROM {LEASE} WHERE name = '{CLIENT_LOAD}' AND expires > now()")


class ClientLoadRows:
    def __init__(self, pool: MetadataPool) -> None:
        self._pool = pool

    async def mark_busy(self) -> None:
        await self._pool.execute(MARK_BUSY, {})

    async def is_busy(self) -> bool:
        return bool(await self._pool.read(IS_BUSY, {}))
