"""Prevents nodes of older releases, which support only text index format 1, from running their indexers.

Those nodes index under the lease `FORMAT_1_LEASE`. Current nodes index under another lease, and hold `FORMAT_1_LEASE`
under a fixed holder name, which is called the fence. Any other holder means that an older indexer has run. It may have
skipped changes or deleted documents of format 2, so the index generations in that format are invalid.
"""

from __future__ import annotations

import asyncio
from typing import Final

from dataplane.metadata.database.pool import Connection, MetadataPool
from dataplane.metadata.database.tables import LEASE, TEXT_INDEX, statement
from dataplane.metadata.tasks.lease_guard import Lease, LeaseLostError, write_under_lease

FORMAT_1_LEASE: Final = "text-indexes"
HOLDER: Final = "text index format 2"
TTL_SECONDS: Final = 600
"""The lifetime of the fence. After a rollback, older nodes start to index again within this time."""
RENEW_EVERY_SECONDS: Final = TTL_SECONDS // 10

_OURS: Final = f"name = '{FORMAT_1_LEASE}' AND holder = '{HOLDER}'"
_EXPIRY: Final = f"clock_timestamp() + interval '{TTL_SECONDS} seconds'"
IS_FENCED: Final = f"EXISTS (SELECT FROM {LEASE} WHERE {_OURS})"
"""The SQL condition that the fence is in place. It also holds after expiry, until another holder takes the lease."""

IS_FRESH = statement(
    f"SELECT FROM {LEASE} WHERE {_OURS} AND expires > clock_timestamp() + interval '{TTL_SECONDS // 2} seconds'"
)

RENEW = statement(f"UPDATE {LEASE} SET expires = {_EXPIRY} WHERE {_OURS}")

TAKE = statement(
    f"""
    INSERT INTO {LEASE} AS l (name, holder, token, expires) VALUES ('{FORMAT_1_LEASE}', '{HOLDER}', 1, {_EXPIRY})
    ON CONFLICT (name) DO UPDATE SET holder = excluded.holder, token = l.token + 1, expires = excluded.expires
    WHERE l.expires <= clock_timestamp()
    """
)

REBUILD_ALL = statement(
    f"UPDATE {TEXT_INDEX} SET active = 0, building = greatest(generation, building) + 1, reached = '' WHERE true"
)


class FormatFence:
    def __init__(self, pool: MetadataPool) -> None:
        self._pool = pool

    async def is_fresh(self) -> bool:
        """Return whether current nodes hold `FORMAT_1_LEASE` and it needs no renewal yet."""
        return bool(await self._pool.read(IS_FRESH, {}))

    async def take(self, lease: Lease) -> bool:
        """Renew `FORMAT_1_LEASE`, or acquire it and start to rebuild all indexes.

        Return False while an older indexer holds that lease.
        """

        async def renew_or_take(connection: Connection) -> bool:
            if (await connection.execute(RENEW)).rowcount:
                return True
            if not (await connection.execute(TAKE)).rowcount:
                return False
            await connection.execute(REBUILD_ALL)
            return True

        return await self.is_fresh() or await write_under_lease(
            self._pool, lease, renew_or_take, what="the text indexes"
        )

    async def keep(self) -> None:
        """Renew the fence until cancelled. Raises `LeaseLostError` if an older indexer has taken over."""
        while True:
            await asyncio.sleep(RENEW_EVERY_SECONDS)
            if not await self._pool.execute(RENEW, {}):
                raise LeaseLostError(f"a node of an older version has taken the lease {FORMAT_1_LEASE!r}")
