"""Queries for shard repair: looking up blobs, recording new shard locations and queuing repair tasks."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Protocol
from uuid import UUID

from dataplane.contracts.storage import BlobRecord, RepairReason
from dataplane.metadata.database.arrays import Int8Array
from dataplane.metadata.database.pool import MetadataPool
from dataplane.metadata.database.tables import BLOB, TASK, columns, statement
from dataplane.metadata.models import BlobRow
from dataplane.metadata.records.rows import BLOB_FIELDS, read_blob
from dataplane.metadata.tasks.kinds import TaskKind
from dataplane.metadata.tasks.task_enqueue import NewTask, enqueue

LIVE_BLOB = statement(f"SELECT {columns(BlobRow, *BLOB_FIELDS)} FROM {BLOB} WHERE id = %(blob_id)s::uuid AND refs > 0")

# This does nothing if the blob was moved, re-encoded or released in the meantime.
MOVE_SHARDS = statement(
    f"""
    UPDATE {BLOB} SET stores = %(new)s::bigint[]::smallint[]
    WHERE id = %(blob_id)s::uuid AND stores = %(old)s::bigint[]::smallint[] AND refs > 0
        AND coalesce(coded_as, id) = %(shards_id)s::uuid
    """
)

WAITING_SHARDS = statement(
    f"""
    SELECT shard.reason, count(*)
    FROM {TASK} t, jsonb_each_text(
        CASE jsonb_typeof(t.payload -> 'shards') WHEN 'object' THEN t.payload -> 'shards' ELSE '{{}}' END
    ) AS shard (index, reason)
    WHERE t.kind = '{TaskKind.REPAIR_BLOB}' AND NOT t.dead
    GROUP BY 1
    """
)


class RepairRequestLike(Protocol):
    """The interface of `dataplane.jobs.redundancy.repair_queue.RepairRequest`."""

    @property
    def blob_id(self) -> UUID: ...

    @property
    def shards(self) -> Mapping[int, RepairReason]: ...

    @property
    def priority(self) -> int: ...


class RepairRows:
    """Reads and updates blob rows for repair. Each process has one instance."""

    def __init__(self, pool: MetadataPool) -> None:
        self._pool = pool

    async def live_blob(self, blob_id: UUID) -> BlobRecord | None:
        """Return a blob's record, or None if its row is gone or it has no references or no shards."""
        rows = await self._pool.read(LIVE_BLOB, {"blob_id": blob_id})
        return blob if rows and not (blob := read_blob(rows[0])).is_remote else None

    async def move_shards(self, blob: BlobRecord, stores: Sequence[int]) -> bool:
        """Record new stores for a blob's shards. Return False if the row has changed or is unreferenced."""
        parameters = {
            "blob_id": blob.id,
            "shards_id": blob.shards_id,
            "old": Int8Array(blob.stores),
            "new": Int8Array(stores),
        }
        return await self._pool.execute(MOVE_SHARDS, parameters) > 0

    async def request_repairs(self, requests: Sequence[RepairRequestLike]) -> None:
        """Enqueue one RepairBlob task per blob, merging it with any that is already queued."""
        tasks = [
            NewTask(
                TaskKind.REPAIR_BLOB.value,
                {
                    "blob_id": str(each.blob_id),
                    "shards": {str(index): reason.value for index, reason in each.shards.items()},
                },
                key=str(each.blob_id),
                priority=each.priority,
            )
            for each in requests
        ]
        if tasks:
            await self._pool.transaction(lambda connection: enqueue(connection, tasks), what="repairs")

    async def waiting_shards(self) -> dict[RepairReason, int]:
        """Return the number of shards in queued repair tasks, by reason."""
        rows = await self._pool.read(WAITING_SHARDS, {})
        return {RepairReason(reason): int(count) for reason, count in rows if reason in set(RepairReason)}
