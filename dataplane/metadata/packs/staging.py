"""Reads the queue of versions that wait to be packed, and adds those that predate packing."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime

from dataplane.contracts.packs import (
    MAX_PACKED_BYTES,
    MAX_STAGED_BODIES,
    MAX_UNPACKED_BYTES,
    PACK_BYTES,
    PACK_WEIGHT_SQL,
)
from dataplane.metadata.database.arrays import Int8Array
from dataplane.metadata.database.pool import MetadataPool
from dataplane.metadata.database.tables import OBJECT_VERSION, PACK_STATE, STAGED_VERSION, statement
from dataplane.metadata.records.rows import STANDARD

BACKFILL_ROWS = 2000

STATE = statement(
    f"SELECT extract(epoch FROM now() - started)::float8, backfill_below > 0 FROM {PACK_STATE} WHERE id = 1"
)
START = statement(f"INSERT INTO {PACK_STATE} (id) VALUES (1) ON CONFLICT DO NOTHING")
STOP = statement(f"DELETE FROM {PACK_STATE} WHERE id = 1")

SLOWED_BUCKETS = statement(f"SELECT slowed_buckets FROM {PACK_STATE} WHERE id = 1")
SLOW_BUCKETS = statement(
    f"""
    UPDATE {PACK_STATE} SET slowed_buckets = to_jsonb(%(bucket_ids)s::bigint[])
    WHERE id = 1 AND coalesce(slowed_buckets, '[]') <> to_jsonb(%(bucket_ids)s::bigint[])
    """
)

GROUPS = statement(
    f"""
    SELECT bucket_id, storage_class, is_inline, count(*), sum(size), extract(epoch FROM now() - min(since))::float8,
        max(since)
    FROM (
        SELECT * FROM {STAGED_VERSION} WHERE is_inline = %(is_inline)s::bool AND since <= now()
        ORDER BY since LIMIT {MAX_STAGED_BODIES}
    ) oldest
    GROUP BY bucket_id, storage_class, is_inline ORDER BY min(since)
    """
)

OLDEST_OF_GROUP = statement(
    f"""
    SELECT version_row_id, size FROM {STAGED_VERSION}
    WHERE is_inline = %(is_inline)s::bool AND since <= %(newest)s::timestamptz
        AND bucket_id = %(bucket_id)s::bigint AND storage_class = %(storage_class)s::text
    ORDER BY since LIMIT %(limit)s::bigint
    """
)

_UNLOCKED = f"""
    version_row_id = ANY (ARRAY(
        SELECT version_row_id FROM {STAGED_VERSION}
        WHERE version_row_id = ANY (%(row_ids)s::bigint[]) AND since <= %(newest)s::timestamptz
        FOR UPDATE SKIP LOCKED
    ))
    """
POSTPONE = statement(
    f"UPDATE {STAGED_VERSION} SET since = now() + make_interval(secs => %(seconds)s::float8) WHERE {_UNLOCKED}"
)
REMOVE = statement(f"DELETE FROM {STAGED_VERSION} WHERE {_UNLOCKED}")

_IS_PACKABLE = f"""
    size > {MAX_UNPACKED_BYTES} AND size <= {MAX_PACKED_BYTES} AND (body IS NOT NULL OR blob_id IS NOT NULL)
    """
# Waiting for a locked row could deadlock with a client. The cursor stays above such a row instead.
BACKFILL = statement(
    f"""
    WITH state AS MATERIALIZED (SELECT * FROM {PACK_STATE} WHERE id = 1 FOR UPDATE SKIP LOCKED)
    , page AS MATERIALIZED (
        SELECT id, {_IS_PACKABLE} AS is_packable FROM {OBJECT_VERSION}
        WHERE id < (SELECT backfill_below FROM state) ORDER BY id DESC LIMIT {BACKFILL_ROWS}
    )
    , locked AS MATERIALIZED (
        SELECT id, bucket_id, {PACK_WEIGHT_SQL}, body IS NOT NULL AS is_inline, coalesce(storage_class, '{STANDARD}')
        FROM {OBJECT_VERSION} WHERE id = ANY (ARRAY(SELECT id FROM page WHERE is_packable)) AND {_IS_PACKABLE}
        FOR SHARE SKIP LOCKED
    )
    , staged AS (
        INSERT INTO {STAGED_VERSION} (version_row_id, bucket_id, size, is_inline, storage_class, since)
        SELECT *, (SELECT started FROM state) FROM locked ON CONFLICT DO NOTHING
    )
    UPDATE {PACK_STATE} SET backfill_below = coalesce(
        (SELECT max(id) + 1 FROM (SELECT id FROM page WHERE is_packable EXCEPT SELECT id FROM locked) skipped),
        (SELECT min(id) FROM page),
        0
    )
    WHERE id = (SELECT id FROM state)
    RETURNING backfill_below < (SELECT backfill_below FROM state)
    """
)


@dataclass(frozen=True, slots=True)
class PackingState:
    running_seconds: float
    needs_backfill: bool


@dataclass(frozen=True, slots=True)
class StagedGroup:
    """Waiting versions that can share a pack."""

    bucket_id: int
    storage_class: str
    is_inline: bool
    count: int
    size: int
    waited_seconds: float
    newest: datetime


class StagingRows:
    def __init__(self, pool: MetadataPool) -> None:
        self._pool = pool

    async def state(self) -> PackingState | None:
        """Return the state of packing, or None if it is off."""
        rows = await self._pool.read(STATE, {})
        return PackingState(*rows[0]) if rows else None

    async def start(self) -> None:
        await self._pool.execute(START, {})

    async def stop(self) -> None:
        await self._pool.execute(STOP, {})

    async def backfill(self) -> bool:
        """Stage the next page of versions that predate packing. Return whether the scan advanced."""
        return any(advanced for (advanced,) in await self._pool.fetch(BACKFILL, {}))

    async def groups(self, *, is_inline: bool) -> list[StagedGroup]:
        """Group the oldest `MAX_STAGED_BODIES` versions whose bodies are in their rows, or else in their own blobs."""
        return [StagedGroup(*row) for row in await self._pool.read(GROUPS, {"is_inline": is_inline})]

    async def oldest(self, group: StagedGroup) -> list[tuple[int, int]]:
        """Return the row IDs and sizes of the group's oldest versions, typically enough for a pack."""
        parameters = {
            "bucket_id": group.bucket_id,
            "storage_class": group.storage_class,
            "is_inline": group.is_inline,
            "newest": group.newest,
            "limit": 2 * PACK_BYTES * group.count // group.size,
        }
        return [(row_id, size) for row_id, size in await self._pool.read(OLDEST_OF_GROUP, parameters)]

    async def postpone(self, group: StagedGroup, row_ids: Sequence[int], seconds: float) -> None:
        if row_ids:
            parameters = {"row_ids": Int8Array(row_ids), "newest": group.newest, "seconds": seconds}
            await self._pool.execute(POSTPONE, parameters)

    async def remove(self, group: StagedGroup, row_ids: Sequence[int]) -> None:
        """Leave versions unpacked, unless they were overwritten after the group was read."""
        if row_ids:
            await self._pool.execute(REMOVE, {"row_ids": Int8Array(row_ids), "newest": group.newest})

    async def slow_buckets(self, bucket_ids: Sequence[int]) -> None:
        await self._pool.execute(SLOW_BUCKETS, {"bucket_ids": Int8Array(bucket_ids)})

    async def slowed_buckets(self) -> frozenset[int]:
        rows = await self._pool.read(SLOWED_BUCKETS, {})
        return frozenset(bucket_id for (bucket_ids,) in rows for bucket_id in bucket_ids or ())
