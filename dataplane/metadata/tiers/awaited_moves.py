"""Writes the events of transitions and restores once a version's data has moved.

A waiting ReportMove task stands for each event that is due. The transaction that writes the event deletes the task,
or empties it if it is running, so the event is written once. Normally the PlaceBlob task that moved the last blob does
that. The ReportMove task is needed only if a version has nothing to move or is gone, or an older release has moved it.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, Final
from uuid import UUID

from dataplane.metadata.database.arrays import Int8Array, TextArray
from dataplane.metadata.database.key_locks import LOCK_KEYS
from dataplane.metadata.database.pool import Connection, MetadataPool
from dataplane.metadata.database.tables import (
    BLOB_USER,
    JOURNAL,
    JOURNAL_SEQUENCE,
    OBJECT_VERSION,
    TASK,
    TIER,
    statement,
)
from dataplane.metadata.tasks.kinds import JournalKind, TaskKind
from dataplane.metadata.tasks.task_enqueue import NewTask, enqueue
from dataplane.metadata.tiers.lookups import IS_REMOTE, has_blob_with

RECHECK_SECONDS: Final = 3600.0
_VERSIONS_PER_TRANSACTION: Final = 100

_TIER_ID = f"(SELECT id FROM {TIER} WHERE name = v.storage_class)"
_IS_ON_TIER = (
    f"v.size <= 1024 OR (v.body IS NULL AND NOT {has_blob_with(f'size > 0 AND tier_id IS DISTINCT FROM {_TIER_ID}')})"
)
_EVENTS = f"(VALUES ({JournalKind.STORAGE_CLASS:d}), ({JournalKind.RESTORED:d})) AS e (kind)"
_IS_TRANSITION = f"e.kind = {JournalKind.STORAGE_CLASS:d}"
_IS_UNDER_WAY = f"CASE WHEN {_IS_TRANSITION} THEN {_TIER_ID} IS NOT NULL ELSE v.restored_until > now() END"
_HAS_MOVED = f"CASE WHEN {_IS_TRANSITION} THEN {_IS_ON_TIER} ELSE NOT {IS_REMOTE} END"
_TASK = f"t.kind = '{TaskKind.REPORT_MOVE}' AND t.key = v.id || '/' || e.kind AND t.key IS NOT NULL AND NOT t.dead"

AWAITED_IN_BLOB = statement(
    f"""
    SELECT v.id, v.bucket_id, v.key FROM (
        SELECT version_row_id AS id FROM {BLOB_USER} WHERE blob_id = %(blob_id)s::uuid
        UNION SELECT id FROM {OBJECT_VERSION} WHERE pack_id = %(blob_id)s::uuid
    ) users, LATERAL (SELECT id, bucket_id, key FROM {OBJECT_VERSION} WHERE id = users.id LIMIT 1) v
    WHERE EXISTS (SELECT FROM {_EVENTS}, LATERAL (SELECT FROM {TASK} t WHERE {_TASK} LIMIT 1) t)
    """
)
AWAITED_VERSION = statement(
    f"""
    SELECT v.id, v.bucket_id, v.key FROM {OBJECT_VERSION} v, {_EVENTS}
    WHERE v.id = %(row_id)s::bigint AND e.kind = %(event)s::bigint AND {_IS_UNDER_WAY}
    """
)
REPORT_MOVES = statement(
    f"""
    WITH moved AS MATERIALIZED (
        SELECT t.id AS task_id, e.kind, v.bucket_id, v.key, v.version_id, v.size, v.etag
        FROM unnest(%(row_ids)s::bigint[], %(key)s::text[]) AS i (id, key),
            LATERAL (SELECT * FROM {OBJECT_VERSION} WHERE id = i.id LIMIT 1) v, {_EVENTS},
            LATERAL (SELECT id FROM {TASK} t WHERE {_TASK} LIMIT 1) t
        WHERE v.key = i.key AND {_IS_UNDER_WAY} AND {_HAS_MOVED}
    ), deleted AS (
        DELETE FROM {TASK} WHERE id = ANY (ARRAY(SELECT task_id FROM moved)) AND holder IS NULL RETURNING id
    ), emptied AS (
        UPDATE {TASK} SET key = NULL, payload = '{{}}'
        WHERE id = ANY (ARRAY(SELECT task_id FROM moved)) AND holder IS NOT NULL RETURNING id
    )
    INSERT INTO {JOURNAL} (id, bucket_id, size, bytes_delta, versions_delta, kind, key, version_id, etag)
    SELECT nextval('{JOURNAL_SEQUENCE}'), bucket_id, size, 0, 0, kind, key, version_id, etag
    FROM moved WHERE task_id IN (SELECT id FROM deleted UNION ALL SELECT id FROM emptied)
    RETURNING kind
    """
)


async def await_restore(connection: Connection, row_id: int) -> None:
    """Queue the event of a restore that has begun. A trigger does the same for transitions."""
    payload, key = {"row_id": row_id, "event": JournalKind.RESTORED}, f"{row_id}/{JournalKind.RESTORED:d}"
    await enqueue(connection, [NewTask(TaskKind.REPORT_MOVE, payload, key, delay_seconds=RECHECK_SECONDS)])


class AwaitedMoves:
    def __init__(self, pool: MetadataPool) -> None:
        self._pool = pool

    async def report_blob(self, blob_id: UUID) -> None:
        """Write the events of the versions that have waited only for this blob."""
        versions = await self._pool.read(AWAITED_IN_BLOB, {"blob_id": blob_id})
        for start in range(0, len(versions), _VERSIONS_PER_TRANSACTION):
            await self._report(versions[start : start + _VERSIONS_PER_TRANSACTION])

    async def report_version(self, row_id: int, event: int) -> bool:
        """Write a version's event if its data has moved. Return False if the move is still under way."""
        versions = await self._pool.read(AWAITED_VERSION, {"row_id": row_id, "event": event})
        return not versions or event in await self._report(versions)

    async def _report(self, versions: Sequence[Sequence[Any]]) -> set[int]:
        """Return the kinds of the written events. The keys are locked, so that each key's events stay in order."""
        row_ids, bucket_ids, keys = zip(*versions, strict=True)
        parameters = {"row_ids": Int8Array(row_ids), "bucket_id": Int8Array(bucket_ids), "key": TextArray(keys)}

        async def work(connection: Connection) -> set[int]:
            await connection.execute(LOCK_KEYS, parameters)
            return {kind for (kind,) in await (await connection.execute(REPORT_MOVES, parameters)).fetchall()}

        return await self._pool.transaction(work, what="the events of moved objects")
