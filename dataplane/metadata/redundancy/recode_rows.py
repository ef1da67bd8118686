"""Switches a blob's row to re-encoded shards and releases the old shards in the same transaction.

The row retains its id, so all references to it, including copies, stay valid. The old shards are recorded in a second,
unreferenced row. A DeleteObject task removes it after the grace period, once all its stores have responded.

The second row uses the id of the new shards as its primary key. An orphan scan that treats the new shards as garbage
inserts a row with the same key. The switch then fails, so a blob never points to shards that the scan deletes.
"""

from __future__ import annotations

from functools import partial

from dataplane.contracts.storage import BlobRecord
from dataplane.metadata.database.arrays import Int8Array
from dataplane.metadata.database.pool import Connection, MetadataPool
from dataplane.metadata.database.tables import BLOB, TASK, statement
from dataplane.metadata.tasks.kinds import TaskKind
from dataplane.metadata.tasks.lease_guard import Lease, write_under_lease

HELD_PRIORITY = 1
"""The priority of the DeleteObject tasks that wait for newer metadata snapshots."""

IS_REFERENCED = statement(f"SELECT 1 FROM {BLOB} WHERE id = %(blob_id)s::uuid AND refs > 0")

CHANGE_SHARDS = statement(
    f"""
    UPDATE {BLOB}
    SET coded_as = %(new_id)s::uuid, k = %(new_k)s::bigint, m = %(new_m)s::bigint,
        stores = %(new_stores)s::bigint[]::smallint[]
    WHERE id = %(blob_id)s::uuid AND refs > 0 AND coalesce(coded_as, id) = %(old_id)s::uuid
        AND stores = %(old_stores)s::bigint[]::smallint[]
        AND NOT EXISTS (SELECT FROM {BLOB} WHERE id = %(new_id)s::uuid)
    """
)

# If the id was barred after the previous statement checked it, the conflict rolls back both statements.
RELEASE_OLD_SHARDS = statement(
    f"""
    WITH old AS (
        INSERT INTO {BLOB} (id, size, segment_bytes, refs, k, m, stores, coded_as)
        VALUES (%(new_id)s::uuid, %(size)s::bigint, %(segment_bytes)s::bigint, 0, %(old_k)s::bigint, %(old_m)s::bigint,
            %(old_stores)s::bigint[]::smallint[], %(old_id)s::uuid)
        RETURNING id
    )
    INSERT INTO {TASK} (kind, payload, key, priority)
    SELECT '{TaskKind.DELETE_OBJECT}', jsonb_strip_nulls(jsonb_build_object('blob_id', id, 'in_use', (
        SELECT ARRAY[extract(epoch FROM created), extract(epoch FROM clock_timestamp())]
        FROM {BLOB} WHERE id = %(blob_id)s::uuid AND %(is_held)s::bool
    ))), id::text, CASE WHEN %(is_held)s::bool THEN {HELD_PRIORITY} ELSE 0 END
    FROM old
    """
)


class RecodeRows:
    """Commits the results of re-encoding blobs. Each process has one instance."""

    def __init__(self, pool: MetadataPool) -> None:
        self._pool = pool

    async def is_referenced(self, blob: BlobRecord) -> bool:
        return bool(await self._pool.read(IS_REFERENCED, {"blob_id": blob.id}))

    async def change_shards(self, lease: Lease | None, old: BlobRecord, new: BlobRecord) -> bool:
        """Point the row of `old` at the shards of `new`. Return False if the row has changed or is unreferenced.

        Raises `LeaseLostError`, or `OperationAborted` if a sweep treated the new shards as orphans.
        """
        change = partial(switch_shards, old=old, new=new)
        if lease is None:
            return await self._pool.transaction(change, what="a re-encoded blob")
        return await write_under_lease(self._pool, lease, change, what="a re-encoded blob")


async def switch_shards(connection: Connection, old: BlobRecord, new: BlobRecord) -> bool:
    """Perform `RecodeRows.change_shards` in the caller's transaction. A blob on a tier may have no shards.

    A recovery finds re-encoded shards by itself, but cannot follow a blob to or from a tier. The old location is then
    kept while a metadata snapshot refers to it.
    """
    assert new.id == old.id and new.coded_as is not None
    parameters = {
        "blob_id": old.id,
        "size": old.size,
        "segment_bytes": old.segment_bytes,
        "old_id": old.shards_id,
        "old_k": old.profile.k,
        "old_m": old.profile.m,
        "old_stores": Int8Array(old.stores),
        "new_id": new.coded_as,
        "new_k": new.profile.k,
        "new_m": new.profile.m,
        "new_stores": Int8Array(new.stores),
        "is_held": not (old.stores and new.stores),
    }
    if not (await connection.execute(CHANGE_SHARDS, parameters)).rowcount:
        return False
    await connection.execute(RELEASE_OLD_SHARDS, parameters)
    return True
