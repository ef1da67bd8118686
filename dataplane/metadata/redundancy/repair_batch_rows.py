"""Claims and completes the repair tasks of many small blobs with one statement each."""

from __future__ import annotations

from collections.abc import Sequence
from uuid import UUID

from dataplane.contracts.storage import BlobRecord, RepairReason
from dataplane.metadata.database.arrays import TextArray, UuidArray
from dataplane.metadata.database.pool import MetadataPool
from dataplane.metadata.database.tables import BLOB, TASK, columns, statement
from dataplane.metadata.models import BlobRow
from dataplane.metadata.records.rows import BLOB_FIELDS, read_blob
from dataplane.metadata.tasks.kinds import TaskKind
from dataplane.metadata.tasks.task_rows import ClaimedTask, TaskRows

MAX_TASKS = 256
MIN_TASKS = 16
"""The size below which no batch is formed. Isolated damage gets the closer inspection of an individual repair."""
LEASE_SECONDS = 60.0

# Each batch follows an individual repair, so a task that batches leave undone is eventually run on its own.
CLAIM = statement(
    f"""
    WITH ready AS (
        SELECT id, payload FROM {TASK}
        WHERE kind = '{TaskKind.REPAIR_BLOB}' AND NOT dead AND due <= now() AND priority = (
            SELECT priority FROM {TASK} WHERE kind = '{TaskKind.REPAIR_BLOB}' AND key = %(key)s::text AND NOT dead
        )
        ORDER BY due LIMIT {MAX_TASKS} FOR UPDATE SKIP LOCKED
    ), small AS (
        SELECT ready.id AS task_id, b.*, sum(b.size) OVER (ORDER BY b.id) AS total, count(*) OVER () AS tasks
        FROM ready, LATERAL (SELECT * FROM {BLOB} WHERE id = (ready.payload ->> 'blob_id')::uuid LIMIT 1) b
        WHERE b.refs > 0 AND b.size BETWEEN 1 AND b.segment_bytes AND cardinality(b.stores) > 0
            AND NOT ready.payload @? '$.shards.* ? (@ == "{RepairReason.CORRUPT}" || @ == "{RepairReason.OWED}")'
    )
    UPDATE {TASK} t
    SET attempts = t.attempts + 1, holder = %(holder)s::text, due = now() + make_interval(secs => {LEASE_SECONDS})
    FROM small
    WHERE t.id = ANY (ARRAY(SELECT task_id FROM small)) AND t.id = small.task_id
        AND small.total <= %(max_bytes)s::bigint AND small.tasks >= {MIN_TASKS}
    RETURNING t.id, t.attempts, t.changed, {columns(BlobRow, *BLOB_FIELDS, prefix="small.")}
    """
)

# This skips locked rows, because waiting for one while holding others could deadlock.
MOVE_SHARDS = statement(
    f"""
    UPDATE {BLOB} b SET stores = item.after::smallint[]
    FROM unnest(%(ids)s::uuid[], %(shards_ids)s::uuid[], %(before)s::text[], %(after)s::text[])
        AS item (id, shards_id, before, after)
    WHERE b.id = ANY (ARRAY(SELECT id FROM {BLOB} WHERE id = ANY (%(ids)s::uuid[]) FOR NO KEY UPDATE SKIP LOCKED))
        AND b.id = item.id AND b.stores = item.before::smallint[] AND b.refs > 0
        AND coalesce(b.coded_as, b.id) = item.shards_id
    RETURNING b.id
    """
)


class RepairBatchRows:
    def __init__(self, pool: MetadataPool, holder: str) -> None:
        self._pool = pool
        self._holder = holder
        self._tasks = TaskRows(pool, holder)

    async def claim_beside(self, blob_id: UUID, max_bytes: int) -> list[tuple[ClaimedTask, BlobRecord]]:
        """Claim repairs of small blobs that are as urgent as that of `blob_id`, in the order of their directories."""
        rows = await self._pool.fetch(CLAIM, {"key": str(blob_id), "holder": self._holder, "max_bytes": max_bytes})
        claimed = [
            (ClaimedTask(row[0], TaskKind.REPAIR_BLOB, {}, row[1], changed=row[2]), read_blob(row[3:])) for row in rows
        ]
        return sorted(claimed, key=lambda pair: pair[1].shards_id)

    async def move_shards(self, moves: Sequence[tuple[BlobRecord, Sequence[int]]]) -> set[UUID]:
        """Record the new stores of each blob unless its row has changed, and return the IDs of the updated rows."""
        if not moves:
            return set()
        parameters = {
            "ids": UuidArray([blob.id for blob, _ in moves]),
            "shards_ids": UuidArray([blob.shards_id for blob, _ in moves]),
            "before": TextArray([_array_literal(blob.stores) for blob, _ in moves]),
            "after": TextArray([_array_literal(stores) for _, stores in moves]),
        }
        return {row[0] for row in await self._pool.fetch(MOVE_SHARDS, parameters)}

    async def finish(self, claimed: Sequence[ClaimedTask], done: Sequence[ClaimedTask]) -> int:
        """Delete the `done` tasks, return all others to the queue, and return the number deleted."""
        deleted = await self._tasks.complete_many(done)
        for task in claimed:
            if task.id not in deleted:
                await self._tasks.release(task)
        return len(deleted)


def _array_literal(numbers: Sequence[int]) -> str:
    return "{" + ",".join(map(str, numbers)) + "}"
