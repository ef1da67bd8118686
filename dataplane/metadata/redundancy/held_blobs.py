"""Finds the released blobs that wait for newer metadata snapshots, and ends their wait.

All times are Unix seconds by the database's clock.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from uuid import UUID

from dataplane.metadata.database.arrays import Int8Array, UuidArray
from dataplane.metadata.database.pool import MetadataPool
from dataplane.metadata.database.tables import BLOB, TASK, statement
from dataplane.metadata.redundancy.recode_rows import HELD_PRIORITY
from dataplane.metadata.tasks.kinds import TaskKind

_BATCH_TASKS = 10_000
_DELETIONS = f"kind = '{TaskKind.DELETE_OBJECT}' AND NOT dead"
_HELD = f"{_DELETIONS} AND priority = {HELD_PRIORITY}"
_BLOB_OF_TASK = f"LATERAL (SELECT size, k, stores FROM {BLOB} WHERE id = t.key::uuid AND refs = 0 LIMIT 1) b"

LIFETIMES = statement(
    f"""
    SELECT b.id, extract(epoch FROM b.created)::float8, extract(epoch FROM t.created)::float8
    FROM {BLOB} b, LATERAL (SELECT created FROM {TASK} WHERE {_DELETIONS} AND key = b.id::text LIMIT 1) t
    WHERE b.id = ANY (%(blob_ids)s::uuid[])
    """
)

HELD_BYTES = statement(
    f"""
    SELECT store, sum(b.size / b.k)::bigint
    FROM (SELECT key FROM {TASK} WHERE {_HELD} OFFSET 0) t, {_BLOB_OF_TASK}, unnest(b.stores) AS store
    GROUP BY store
    """
)


def _wake(condition: str) -> str:
    # The grace period follows, in which a download that is still running can postpone the deletion.
    return f"""
        UPDATE {TASK} SET due = now() WHERE id = ANY (ARRAY(
            SELECT id FROM {TASK} t WHERE {_HELD} AND holder IS NULL AND {condition}
            LIMIT {_BATCH_TASKS} FOR UPDATE SKIP LOCKED
        ))
        """


WAKE_LATER_THAN = statement(_wake("due > now() + make_interval(secs => %(seconds)s::float8)"))
WAKE_ON_STORES = statement(
    _wake(
        f"""
        due > now() AND NOT payload ? 'in_use'
        AND (SELECT stores && %(stores)s::bigint[]::smallint[] FROM {BLOB} WHERE id = (t.payload ->> 'blob_id')::uuid)
        """
    )
)


class HeldBlobRows:
    def __init__(self, pool: MetadataPool) -> None:
        self._pool = pool

    async def lifetimes(self, blob_ids: Sequence[UUID]) -> dict[UUID, tuple[float, float]]:
        """Return when each blob was created and when it was released. Blobs without a task are omitted."""
        rows = await self._pool.read(LIFETIMES, {"blob_ids": UuidArray(blob_ids)})
        return {blob_id: (created, released) for blob_id, created, released in rows}

    async def bytes_by_store(self) -> dict[int, int]:
        """Return the space that waiting blobs take, by store number. This reads all of them."""
        return dict(await self._pool.read(HELD_BYTES, {}))

    async def wake_later_than(self, seconds: float) -> None:
        """Make the deletions due that would wait for longer than this."""
        while await self._pool.execute(WAKE_LATER_THAN, {"seconds": seconds}) == _BATCH_TASKS:
            pass

    async def wake_on_stores(self, numbers: Collection[int]) -> None:
        """Make the deletions due that free space on one of these stores and may run early."""
        while await self._pool.execute(WAKE_ON_STORES, {"stores": Int8Array(sorted(numbers))}) == _BATCH_TASKS:
            pass
