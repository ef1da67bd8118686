"""Keeps the rows from which each bucket's bytes by storage class are summed."""

from __future__ import annotations

from dataplane.metadata.database.arrays import Int8Array, TextArray
from dataplane.metadata.database.pool import Connection, MetadataPool
from dataplane.metadata.database.tables import CLASS_CHANGE, OBJECT_VERSION, USAGE_LEDGER, statement
from dataplane.metadata.journal.usage_recount import read_slowly
from dataplane.metadata.tasks.lease_guard import Lease, write_under_lease

COMPACT = statement(
    f"""
    WITH gone AS (
        DELETE FROM {CLASS_CHANGE} WHERE (bucket_id, storage_class) IN (
            SELECT bucket_id, storage_class FROM {CLASS_CHANGE} GROUP BY 1, 2 HAVING count(*) > 1
        )
        RETURNING bucket_id, storage_class, bytes
    )
    INSERT INTO {CLASS_CHANGE} (bucket_id, storage_class, bytes)
    SELECT bucket_id, storage_class, sum(bytes) FROM gone GROUP BY 1, 2 HAVING sum(bytes) <> 0
    """
)

IS_UNCHECKED = statement(f"SELECT FROM {USAGE_LEDGER} WHERE NOT has_classes")

# Concurrent writes are on both sides of the difference or on neither, so it can be added later.
DIFFERENCE = statement(
    f"""
    SELECT bucket_id, storage_class, sum(bytes)::bigint FROM (
        SELECT bucket_id, storage_class, size AS bytes FROM {OBJECT_VERSION} WHERE storage_class IS NOT NULL
        UNION ALL SELECT bucket_id, storage_class, -bytes FROM {CLASS_CHANGE}
    ) difference
    GROUP BY 1, 2 HAVING sum(bytes) <> 0
    """
)

CORRECT = statement(
    f"""
    WITH checked AS (UPDATE {USAGE_LEDGER} SET has_classes = true WHERE NOT has_classes RETURNING id)
    INSERT INTO {CLASS_CHANGE} (bucket_id, storage_class, bytes)
    SELECT given.* FROM checked, unnest(%(bucket_ids)s::bigint[], %(classes)s::text[], %(bytes)s::bigint[]) AS given
    """
)


class ClassRecount:
    """Counts the versions that were written before the triggers existed, or loaded without them."""

    def __init__(self, pool: MetadataPool) -> None:
        self._pool = pool

    async def is_due(self) -> bool:
        return bool(await self._pool.read(IS_UNCHECKED, {}))

    async def run(self, lease: Lease) -> None:
        rows = await read_slowly(self._pool, DIFFERENCE, {})
        parameters = {
            "bucket_ids": Int8Array([row[0] for row in rows]),
            "classes": TextArray([row[1] for row in rows]),
            "bytes": Int8Array([row[2] for row in rows]),
        }

        async def correct(connection: Connection) -> None:
            await connection.execute(CORRECT, parameters)

        await write_under_lease(self._pool, lease, correct, what="the usage of storage classes")
